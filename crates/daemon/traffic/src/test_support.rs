//! Network namespaces and veth pairs for tests and measurements. Needs root, iproute2 and ethtool.
//!
//! Every function panics when its command fails, and prints what the command wrote: a test without its network has
//! nothing to test.

use std::fs::File;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::JoinHandle;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::sender::packet::PacketSender;

/// The end of a veth pair that is captured.
pub const NEAR: &str = "near0";
/// The end of a veth pair that frames are sent into.
pub const FAR: &str = "far0";

/// A network namespace, deleted on drop.
#[derive(Debug)]
pub struct NetworkNamespace {
    name: String,
}

impl NetworkNamespace {
    /// Creates a namespace without IPv6, so that the kernel sends no frames of its own.
    ///
    /// # Panics
    /// Without root, and when `ip` fails.
    #[must_use]
    pub fn new() -> Self {
        assert!(
            rustix::process::geteuid().is_root(),
            "this test needs root and network namespaces: run dev/test kernel"
        );
        let name = unused_namespace_name();
        run(&["ip", "netns", "add", &name]);
        let namespace = Self { name };
        namespace.shell("echo 1 > /proc/sys/net/ipv6/conf/default/disable_ipv6");
        namespace
    }

    /// The name that `ip netns` knows it by.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Opens the namespace, for `setns` or to pass it on.
    ///
    /// # Panics
    /// When the namespace was deleted.
    #[must_use]
    pub fn open(&self) -> File {
        File::open(format!("/run/netns/{}", self.name)).expect("the network namespace exists")
    }

    /// Moves the calling thread into the namespace; threads that it starts from now on begin there.
    ///
    /// # Panics
    /// When the kernel refuses.
    pub fn enter(&self) {
        enter(&self.open());
    }

    /// Runs `work` on a new thread in the namespace.
    ///
    /// # Panics
    /// When the namespace cannot be opened.
    pub fn spawn<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
        let namespace = self.open();
        std::thread::spawn(move || {
            enter(&namespace);
            work()
        })
    }

    /// Adds a veth pair and sets both ends up. Each end is a name and further arguments of `ip link add`.
    ///
    /// # Panics
    /// When `ip` or `ethtool` fails.
    pub fn add_veth(&self, near: &[&str], far: &[&str]) {
        let pair = [&["link", "add"][..], near, &["type", "veth", "peer", "name"], far];
        self.ip(&pair.concat());
        // Keeps VLAN tags in the bytes, as on a real wire.
        self.shell(&format!(
            "ethtool -K {} txvlan off tx-vlan-stag-hw-insert off >/dev/null",
            far[0]
        ));
        for end in [near[0], far[0]] {
            self.ip(&["link", "set", end, "up"]);
        }
    }

    /// Runs `ip` with these arguments in the namespace.
    ///
    /// # Panics
    /// When it fails.
    pub fn ip(&self, arguments: &[&str]) {
        run(&[&["ip", "-n", &self.name][..], arguments].concat());
    }

    /// Runs a shell script in the namespace and returns its standard output.
    ///
    /// # Panics
    /// When it fails.
    pub fn shell(&self, script: &str) -> String {
        run(&["ip", "netns", "exec", &self.name, "sh", "-ec", script])
    }

    /// A command that runs `program` in the namespace.
    #[must_use]
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.name, program]);
        command
    }

    /// Opens an interface of the namespace for sending.
    ///
    /// # Panics
    /// When it cannot be opened.
    #[must_use]
    pub fn sender(&self, interface: &str) -> PacketSender {
        let interface = interface.to_owned();
        let opened = self.spawn(move || PacketSender::open(&interface, false));
        opened
            .join()
            .expect("the thread ends")
            .expect("the interface can be opened for sending")
    }
}

impl Default for NetworkNamespace {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for NetworkNamespace {
    fn drop(&mut self) {
        let _ = Command::new("ip").args(["netns", "del", &self.name]).status();
    }
}

/// A name that no network namespace has, not even one that a killed run has left under the same pid.
#[must_use]
pub fn unused_namespace_name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("trawl-{}-{number}", std::process::id());
        if !Path::new("/run/netns").join(&name).exists() {
            return name;
        }
    }
}

fn enter(namespace: &File) {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .expect("this process may enter the network namespace");
}

/// Runs a command and returns its standard output.
///
/// # Panics
/// When it fails.
pub fn run(command: &[&str]) -> String {
    let output = Command::new(command[0])
        .args(&command[1..])
        .output()
        .unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

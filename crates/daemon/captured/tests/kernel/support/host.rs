//! A network namespace with a veth pair, in which tests run captured and other programs.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use trawl_control::Client;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;
use trawl_traffic::sender::packet::PacketSender;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use super::frame_of_flow;

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_trawl-captured");

/// A host with the interfaces [`NEAR`] and [`FAR`], which are connected, and a directory for its files.
pub struct TestHost {
    pub namespace: NetworkNamespace,
    pub dir: tempfile::TempDir,
    /// Shared by all hosts; see [`Self::alone`].
    lock: File,
}

impl TestHost {
    pub fn new() -> Self {
        let host = Self::without_link();
        host.add_link();
        host
    }

    /// A host beside which no other exists, for a test that takes all CPUs and would stall the others for seconds.
    pub fn alone() -> Self {
        Self::new().exclusively()
    }

    /// Waits until no other host exists, in any process. New hosts overtake this wait, so the test runner should start
    /// no other test meanwhile.
    pub fn exclusively(self) -> Self {
        self.lock.lock().unwrap();
        self
    }

    fn without_link() -> Self {
        let lock = File::open(PROGRAM).unwrap();
        lock.lock_shared().unwrap();
        Self {
            namespace: NetworkNamespace::new(),
            dir: tempfile::tempdir().unwrap(),
            lock,
        }
    }

    /// A host whose link has this many queues in each direction, and this MTU.
    pub fn with_queues(queues: u32, mtu: usize) -> Self {
        let host = Self::without_link();
        host.add_link_with_queues((NEAR, FAR), queues, mtu);
        host
    }

    /// A host whose link has four queues in each direction, of which so many are in use.
    pub fn with_spare_queues(in_use: u32) -> Self {
        let host = Self::with_queues(4, 1500);
        host.use_queues(in_use);
        host
    }

    /// Sets how many queues of the link are in use, in each direction.
    pub fn use_queues(&self, count: u32) {
        self.shell(&format!(
            "ethtool -L {NEAR} rx {count} tx {count}; ethtool -L {FAR} rx {count} tx {count}"
        ));
    }

    /// Sends numbered frames of many flows from the far end. The kernel distributes them over all queues.
    pub fn send_flows(&self, count: u32) {
        let far = self.sender(FAR);
        (0..count).for_each(|number| far.send(&frame_of_flow(number)).unwrap());
    }

    pub fn add_link_with_queues(&self, (near, far): (&str, &str), queues: u32, mtu: usize) {
        let (queues, mtu) = (queues.to_string(), mtu.to_string());
        let end = |name| [name, "mtu", &mtu, "numrxqueues", &queues, "numtxqueues", &queues];
        self.namespace.add_veth(&end(near), &end(far));
    }

    /// Moves the near end into another namespace and back while the daemon is stopped: it is the same, and its rings are dead.
    pub fn move_link_unnoticed(&self, daemon: &Daemon) {
        let elsewhere = NetworkNamespace::new();
        daemon.signal(Signal::STOP);
        self.ip(&["link", "set", NEAR, "netns", elsewhere.name()]);
        elsewhere.ip(&["link", "set", NEAR, "netns", self.namespace.name()]);
        self.ip(&["link", "set", NEAR, "up"]);
        daemon.signal(Signal::CONT);
    }

    pub fn add_link(&self) {
        self.namespace.add_veth(&[NEAR], &[FAR]);
    }

    pub fn ip(&self, arguments: &[&str]) {
        self.namespace.ip(arguments);
    }

    pub fn shell(&self, script: &str) -> String {
        self.namespace.shell(script)
    }

    pub fn sender(&self, interface: &str) -> PacketSender {
        self.namespace.sender(interface)
    }

    /// A command in the namespace that is killed when the test ends, even by a panic.
    pub fn command(&self, program: &str) -> Command {
        self.for_test(self.namespace.command(program))
    }

    /// Also keeps the default archive key out of the machine's directories.
    fn for_test(&self, mut command: Command) -> Command {
        command.env("XDG_STATE_HOME", self.dir.path());
        killed_with_test(command)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn socket(&self) -> PathBuf {
        self.path("captured.sock")
    }

    pub fn client(&self) -> Client {
        Client::new(self.socket())
    }

    pub fn daemon(&self) -> Daemon {
        self.daemon_with(&[])
    }

    /// Starts a daemon with more arguments.
    pub fn daemon_with(&self, arguments: &[&str]) -> Daemon {
        self.start_daemon(self.daemon_command(arguments))
    }

    /// The command that starts a daemon with more arguments.
    pub fn daemon_command(&self, arguments: &[&str]) -> Command {
        // Unlike `ip netns exec`, this keeps `/sys` with the cgroups, as a pod has it.
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.namespace.name()))
            .args([PROGRAM, "serve"])
            .arg("--socket")
            .arg(self.socket())
            .args(["--socket-group", "0"])
            .args(arguments);
        self.for_test(command)
    }

    /// Starts a daemon and waits until it listens.
    pub fn start_daemon(&self, mut command: Command) -> Daemon {
        let log = File::create(self.path("daemon.log")).unwrap();
        let mut daemon = Daemon(command.stderr(log).spawn().unwrap());
        blocking::until_true("the daemon listens", || {
            if let Some(status) = daemon.0.try_wait().unwrap() {
                let log = std::fs::read_to_string(self.path("daemon.log")).unwrap();
                panic!("the daemon ended with {status}: {log}");
            }
            UnixStream::connect(self.socket()).is_ok()
        });
        daemon
    }

    /// Starts tcpdump on an interface and waits until it captures.
    pub fn tcpdump(&self, interface: &str, file: &Path) -> Tcpdump {
        let mut command = self.command("tcpdump");
        command
            .args(["-i", interface, "-U", "--immediate-mode", "-Z", "root"])
            // In immediate mode each slot of the ring holds a whole snaplen: with the default there are only 256.
            .args(["-s", "4096", "-B", "65536", "-w"])
            .arg(file);
        let mut child = KillOnDrop::spawn(command.stderr(Stdio::piped()));
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let first = lines
            .by_ref()
            .map(Result::unwrap)
            .find(|line| !line.contains("data link type"))
            .unwrap();
        assert!(first.contains("listening on"), "{first}");
        std::thread::spawn(move || lines.for_each(drop));
        Tcpdump(child, file.to_owned())
    }
}

/// A line of the status of a process that is in kB, as bytes.
pub fn status_bytes(process: u32, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    let kib: u64 = line.trim_matches([':', ' ', '\t', 'k', 'B']).parse().unwrap();
    kib * 1024
}

/// A line of the status of each receive thread of a daemon.
pub fn receive_thread_status(daemon: &Daemon, name: &str) -> Vec<String> {
    let tasks = format!("/proc/{}/task", daemon.0.id());
    let read = |path: PathBuf| std::fs::read_to_string(path).unwrap_or_default();
    let mut statuses: Vec<String> = vec![];
    // A thread has its name some time after its start.
    blocking::until_true("a receive thread runs", || {
        let all = std::fs::read_dir(&tasks).unwrap();
        let all = all.map(|task| task.unwrap().path());
        let receivers = all.filter(|task| read(task.join("comm")).starts_with("trawl-rx-"));
        statuses = receivers.map(|task| read(task.join("status"))).collect();
        !statuses.is_empty()
    });
    let value = |status: &String| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        line.trim_matches([':', ' ', '\t']).to_owned()
    };
    statuses.iter().map(value).collect()
}

/// How often the receive threads of a daemon have slept.
pub fn receive_thread_sleeps(daemon: &Daemon) -> u64 {
    let each = receive_thread_status(daemon, "voluntary_ctxt_switches");
    each.iter().map(|count| count.parse::<u64>().unwrap()).sum()
}

/// Makes the kernel kill the process of a command when the test ends, even by a panic.
fn killed_with_test(mut command: Command) -> Command {
    let parent = rustix::process::getpid();
    // SAFETY: only system calls that are safe between fork and exec.
    unsafe {
        command.pre_exec(move || {
            rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
            if rustix::process::getppid() == Some(parent) {
                Ok(())
            } else {
                Err(std::io::ErrorKind::Other.into())
            }
        })
    };
    command
}

/// Number of XDP programs on the near end.
pub fn xdp_programs(host: &TestHost) -> usize {
    host.shell(&format!("ip link show {NEAR}"))
        .matches("prog/xdp")
        .count()
}

/// Whether an AF_PACKET socket receives in the network namespace of a process.
pub fn has_packet_ring(process: u32) -> bool {
    let sockets = std::fs::read_to_string(format!("/proc/{process}/net/packet")).unwrap_or_default();
    // The fourth column is the protocol. A socket that only sends has none.
    let mut protocols = sockets.lines().filter_map(|line| line.split_whitespace().nth(3));
    protocols.any(|protocol| protocol == "0003")
}

/// Id of the XDP program on an interface.
pub fn program_of(host: &TestHost, interface: &str) -> u32 {
    let id = host.shell(&format!("ip -j -d link show {interface} | jq '.[0].xdp.prog.id'"));
    id.trim().parse().unwrap()
}

/// Detaches the XDP program of captured from the near end, and runs more commands at once.
pub fn detach_program(host: &TestHost, more: &str) {
    let link = format!(
        "bpftool -j link list | jq '.[] | select(.type == \"xdp\" and .prog_id == {}) | .id'",
        program_of(host, NEAR)
    );
    host.shell(&format!("bpftool link detach id $({link}); {more}"));
}

/// A running daemon, killed on drop.
pub struct Daemon(pub Child);

impl Daemon {
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub struct Tcpdump(KillOnDrop, PathBuf);

impl Tcpdump {
    /// Returns its packets once it has `count` of them.
    pub fn finish(mut self, count: usize) -> Vec<Vec<u8>> {
        let read = |path: &Path| -> Vec<Vec<u8>> {
            let Ok(reader) = File::open(path).map(pcap_file::pcap::PcapReader::new) else {
                return vec![];
            };
            let Ok(mut reader) = reader else { return vec![] };
            let mut packets = Vec::new();
            while let Some(Ok(packet)) = reader.next_packet() {
                packets.push(packet.data().to_vec());
            }
            packets
        };
        blocking::until_true("tcpdump has all packets", || read(&self.1).len() >= count);
        kill_process(Pid::from_child(&self.0), Signal::INT).unwrap();
        self.0.wait().unwrap();
        read(&self.1)
    }
}

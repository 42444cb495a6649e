//! `trawl-captured record` as a child process.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::{Pid, Signal, kill_process};
use trawl_fixtures::wait::blocking;
use trawl_traffic::test_support::NEAR;

use super::{PROGRAM, TestHost};

pub struct Recording {
    pub child: Child,
    log: PathBuf,
}

impl Recording {
    /// Records the near end with more arguments.
    pub fn start(host: &TestHost, arguments: &[&str]) -> Self {
        let mut command = host.command(PROGRAM);
        command.args(["record", "--interface", NEAR]).args(arguments);
        command.args(["--socket", host.socket().to_str().unwrap()]);
        Self::spawn(host, command)
    }

    /// Runs a command in the directory of the host.
    pub fn spawn(host: &TestHost, mut command: Command) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let log = host.path(&format!("record-{}.log", NEXT.fetch_add(1, Ordering::Relaxed)));
        command.current_dir(host.dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(&log).unwrap());
        Self {
            child: command.spawn().unwrap(),
            log,
        }
    }

    /// Waits until its standard error contains this text.
    pub fn wait_for(&self, text: &str) {
        blocking::until_true(&format!("it prints {text:?}"), || {
            std::fs::read_to_string(&self.log).unwrap().contains(text)
        });
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits for its end, and returns its exit code and everything that it printed.
    pub fn finish(mut self) -> (Option<i32>, String) {
        drop(self.child.stdin.take());
        let stdout = std::io::read_to_string(self.child.stdout.take().unwrap()).unwrap();
        let code = self.child.wait().unwrap().code();
        (code, stdout + &std::fs::read_to_string(&self.log).unwrap())
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

//! A real VictoriaLogs on the loopback interface, from `dev/tool victoria-logs`.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::wait;

const TOOL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../dev/tool");

/// Killed when it is dropped.
#[derive(Debug)]
pub struct VictoriaLogs {
    program: PathBuf,
    directory: PathBuf,
    address: SocketAddr,
    child: Option<Child>,
}

impl VictoriaLogs {
    /// Starts one that keeps its data in `directory`, and waits until it answers.
    pub fn start(directory: &Path, flags: &[&str]) -> Self {
        let found = Command::new(TOOL)
            .arg("victoria-logs")
            .stderr(Stdio::inherit())
            .output();
        let found = found.expect("dev/tool starts");
        assert!(found.status.success(), "dev/tool victoria-logs failed");
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let mut new = Self {
            program: String::from_utf8_lossy(&found.stdout).trim().into(),
            directory: directory.into(),
            address: free.expect("a free port"),
            child: None,
        };
        new.restart(flags);
        new
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("VictoriaLogs runs").id()
    }

    /// With SIGKILL, so that it loses what it has only in memory.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Sends a signal such as `STOP`.
    pub fn signal(&self, name: &str) {
        let kill = format!("kill -{name} {}", self.pid());
        assert!(
            Command::new("sh")
                .args(["-c", &kill])
                .status()
                .expect("sh starts")
                .success()
        );
    }

    /// Kills it, and starts it with the same address and data.
    pub fn restart(&mut self, flags: &[&str]) {
        self.kill();
        let child = Command::new(&self.program)
            .arg(format!("-httpListenAddr={}", self.address))
            .arg(format!("-storageDataPath={}", self.directory.display()))
            .arg("-loggerLevel=ERROR")
            .args(flags)
            .spawn();
        self.child = Some(child.expect("VictoriaLogs starts"));
        wait::blocking::until_true("VictoriaLogs answers", || {
            self.request("GET", "/health").is_some()
        });
    }

    /// Makes the rows that it has accepted searchable now, and not within a second.
    pub fn flush(&self) {
        self.request("POST", "/internal/force_flush")
            .expect("VictoriaLogs flushes");
    }

    /// The whole response, if its status is 200.
    pub fn request(&self, method: &str, path: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.address).ok()?;
        write!(stream, "{method} {path} HTTP/1.0\r\nContent-Length: 0\r\n\r\n").ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        (response.split(' ').nth(1) == Some("200")).then_some(response)
    }
}

impl Drop for VictoriaLogs {
    fn drop(&mut self) {
        self.kill();
    }
}

//! A program of the soak: its output, and what it uses.

use std::collections::VecDeque;
use std::fs;
use std::io::{BufRead, BufReader, PipeReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use trawl_traffic::test_support::NetworkNamespace;

use crate::growth::Usage;

/// The nice value of the sender and of the sessions of the programs.
pub const PRIORITY: i32 = -15;
/// The sensor says this several times a second.
const NO_API_SERVER: &str = "client error (Connect)";
const KEPT_LINES: usize = 100;
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The end of what a program has printed, apart from the lines that it prints all the time.
#[derive(Default)]
pub struct Output {
    pub last_lines: VecDeque<String>,
    /// Observations of alerts by the sensor, or decisions on them by trawl-standalone.
    pub alerts: u64,
    pub severe_alerts: u64,
}

impl Output {
    fn add(&mut self, line: &str) {
        if line.contains(r#""observation_type""#) {
            self.alerts += u64::from(line.contains("SOAK "));
            self.severe_alerts += u64::from(line.contains("SOAK severe"));
        } else if line.contains(r#""decision""#) {
            self.alerts += 1;
        } else if !line.contains(NO_API_SERVER) {
            if self.last_lines.len() == KEPT_LINES {
                self.last_lines.pop_front();
            }
            self.last_lines.push_back(line.chars().take(500).collect());
        }
    }
}

/// Ends the program when it is dropped.
pub struct Process {
    pub name: String,
    pub output: Arc<Mutex<Output>>,
    child: Child,
}

/// A command in the namespace, to which a program and its arguments are added.
///
/// The program gets a session of its own. Ctrl-C then does not end it before the counts are taken, and the session is
/// raised above other work while the threads in it keep the nice values that they have in production.
pub fn command(namespace: &NetworkNamespace) -> Command {
    let raise = format!(
        r#"grep -qs 1 /proc/sys/kernel/sched_autogroup_enabled && echo {PRIORITY} >/proc/self/autogroup ||
             renice {PRIORITY} $$ >/dev/null
           exec "$@""#
    );
    let mut command = namespace.command("setsid");
    command.args(["sh", "-c", &raise, "sh"]).env_remove("RUST_LOG");
    command
}

impl Process {
    pub fn start(name: &str, command: &mut Command) -> std::io::Result<Self> {
        let (pipe, writer) = std::io::pipe()?;
        trawl_feed::end_with_parent(command);
        let command = command.stdin(Stdio::null()).stdout(writer.try_clone()?);
        let child = command.stderr(writer).spawn()?;
        let output = Arc::<Mutex<Output>>::default();
        let collected = Arc::clone(&output);
        std::thread::spawn(move || collect(pipe, &collected));
        Ok(Self {
            name: name.into(),
            output,
            child,
        })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The process that it has started, if there is exactly one.
    pub fn only_child(&self) -> Option<u32> {
        let entries = fs::read_dir("/proc").ok()?.flatten();
        let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let is_child =
            |id: &u32| status(*id).and_then(|text| field(&text, "PPid:")) == Some(self.id().into());
        let children: Vec<u32> = ids.filter(is_child).collect();
        (children.len() == 1).then(|| children[0])
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let began = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) && began.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(Duration::from_millis(20));
        }
        let _ = self.child.kill();
    }
}

fn collect(pipe: PipeReader, output: &Mutex<Output>) {
    for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
        output.lock().add(&String::from_utf8_lossy(&line));
    }
}

fn status(id: u32) -> Option<String> {
    fs::read_to_string(format!("/proc/{id}/status")).ok()
}

fn field(status: &str, name: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

/// Their size and not their resident part, which grows whenever the reader of a ring falls further behind.
fn shared_mappings_kib(id: u32) -> Option<u64> {
    let bytes = |line: &str| {
        let (range, permissions) = line.split_once(' ')?;
        let (start, end) = range.split_once('-')?;
        let bytes = u64::from_str_radix(end, 16).ok()? - u64::from_str_radix(start, 16).ok()?;
        (permissions.get(3..4) == Some("s")).then_some(bytes)
    };
    let maps = fs::read_to_string(format!("/proc/{id}/maps")).ok()?;
    Some(maps.lines().filter_map(bytes).sum::<u64>() / 1024)
}

/// `None` when the process has ended.
pub fn usage(id: u32, second: u64) -> Option<Usage> {
    let (status, stat) = (status(id)?, fs::read_to_string(format!("/proc/{id}/stat")).ok()?);
    // User and system time, in hundredths of a second.
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    Some(Usage {
        second,
        anonymous_kib: field(&status, "RssAnon:")? + field(&status, "VmSwap:")?,
        flow_history_kib: 0,
        shared_kib: shared_mappings_kib(id)?,
        descriptors: fs::read_dir(format!("/proc/{id}/fd")).ok()?.count() as u64,
        cpu_ms: times.filter_map(|time| time.parse::<u64>().ok()).sum::<u64>() * 10,
    })
}

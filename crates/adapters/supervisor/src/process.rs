//! A child process in a process group of its own.

use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpgid};
use tokio::time::{Instant, sleep, timeout_at};

use crate::protocol::{Exit, Invocation, Output, ProcessState, ProcessStatus, STDOUT};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_LINE_BYTES: u64 = 16 << 10;
const MAX_ERRORS: usize = 8;

pub struct Process {
    pid: Pid,
    label: String,
    state: ProcessState,
    output: Arc<Mutex<Output>>,
    reader: JoinHandle<()>,
}

impl Process {
    pub fn spawn(
        invocation: &Invocation,
        directory: &Path,
        label: String,
        keeps_stdout: bool,
    ) -> Result<Self, String> {
        let (program, arguments) = invocation.words.split_first().ok_or("the command is empty")?;
        let spawn = || {
            let (pipe, writer) = io::pipe()?;
            let stdout: Stdio = if keeps_stdout {
                File::create(directory.join(STDOUT))?.into()
            } else {
                writer.try_clone()?.into()
            };
            let mut command = Command::new(program);
            command.args(arguments).current_dir(directory).process_group(0);
            let child = command
                .envs(invocation.environment.iter().cloned())
                .stdin(Stdio::null())
                .stdout(stdout)
                .stderr(writer)
                .spawn()?;
            io::Result::Ok((Pid::from_child(&child), pipe))
        };
        let (pid, pipe) = spawn().map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => format!("cannot find the program {program}"),
            _ => format!("cannot start {program}: {error}"),
        })?;
        let output = Arc::<Mutex<Output>>::default();
        let shared = output.clone();
        let reader = std::thread::spawn(move || forward_output(pipe, &shared));
        Ok(Self {
            pid,
            label,
            state: ProcessState::Running,
            output,
            reader,
        })
    }

    pub async fn status(&mut self) -> ProcessStatus {
        // The last lines say why it exited, and can still be in the pipe.
        for _ in 0..25 {
            if self.has_exited() && !self.reader.is_finished() {
                sleep(POLL_INTERVAL).await;
            } else {
                break;
            }
        }
        ProcessStatus {
            label: self.label.clone(),
            state: self.state,
            output: self.output.lock().clone(),
        }
    }

    /// Also reaps the orphans of the group, which process 1 inherits.
    fn has_exited(&mut self) -> bool {
        let changes = WaitOptions::NOHANG | WaitOptions::UNTRACED | WaitOptions::CONTINUED;
        while let Ok(Some((pid, status))) = waitpgid(self.pid, changes) {
            if pid != self.pid {
                continue;
            }
            self.state = match status
                .exit_status()
                .map(Exit::Code)
                .or(status.terminating_signal().map(Exit::Signal))
            {
                Some(exit) => {
                    self.signal(Signal::KILL);
                    ProcessState::Exited(exit)
                }
                None if status.stopped() => ProcessState::Stopped,
                None => ProcessState::Running,
            };
        }
        matches!(self.state, ProcessState::Exited(_))
    }

    pub async fn wait(&mut self) {
        while !self.has_exited() {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub fn ask_to_exit(&self) {
        self.signal(Signal::TERM);
        self.signal(Signal::CONT);
    }

    /// Waits for its exit. Returns whether it had to be killed.
    pub async fn kill_at(&mut self, deadline: Instant) -> bool {
        let is_late = timeout_at(deadline, self.wait()).await.is_err();
        if is_late {
            self.signal(Signal::KILL);
            self.wait().await;
        }
        is_late
    }

    fn signal(&self, signal: Signal) {
        if !matches!(self.state, ProcessState::Exited(_)) {
            // Fails only when the group is empty.
            let _ = kill_process_group(self.pid, signal);
        }
    }
}

/// Copies the output to standard error: standard output of a tap's pod is for observations alone.
fn forward_output(pipe: PipeReader, output: &Mutex<Output>) {
    let (mut pipe, mut bytes) = (BufReader::new(pipe), Vec::new());
    while (&mut pipe)
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut bytes)
        .is_ok_and(|length| length > 0)
    {
        let _ = io::stderr().write_all(&bytes);
        let line = String::from_utf8_lossy(&bytes).trim().to_owned();
        let mut output = output.lock();
        if line.starts_with("E: ") || line.to_ascii_lowercase().contains("error") {
            if output.errors.len() == MAX_ERRORS {
                output.errors.remove(0);
            }
            output.errors.push(line.clone());
        }
        if !line.is_empty() {
            output.last_line = line;
        }
        bytes.clear();
    }
}

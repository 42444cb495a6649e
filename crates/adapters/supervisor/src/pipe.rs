//! Runs a command between the two directions of a connection, and keeps it from disturbing the analyzer.

use std::io::{self, PipeReader, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, setpriority_process};
use tempfile::TempDir;

use crate::protocol::{Exit, Pipe, PipeEnd};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const HEAD_INTERVAL: Duration = Duration::from_millis(10);
const LOWEST_PRIORITY: i32 = 19;
/// Where a container sees its own limits.
const CGROUP: &str = "/sys/fs/cgroup";
/// The kernel would kill all processes of a container that reaches its limit.
const MAX_CONTAINER_PERCENT: u64 = 90;

/// Kills the process when it is dropped.
pub struct Running {
    child: Child,
    output: PipeReader,
    max_memory_bytes: u64,
    head_bytes: u64,
    _directory: TempDir,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Running {
    pub fn start(pipe: Pipe, scratch: &Path) -> io::Result<Self> {
        let directory = tempfile::tempdir_in(scratch)?;
        for (name, text) in pipe.files {
            fs::write(directory.path().join(name), text)?;
        }
        let words = pipe.command.words.split_first();
        let (program, arguments) = words.ok_or_else(|| io::Error::other("the command is empty"))?;
        let ((output, writer), mut command) = (io::pipe()?, Command::new(program));
        command.args(arguments).envs(pipe.command.environment);
        command.current_dir(directory.path()).stdin(Stdio::piped());
        command.stdout(writer.try_clone()?).stderr(writer);
        trawl_account::without_capabilities(&mut command);
        let child = command.spawn()?;
        // Its threads inherit this, because it starts them much later.
        let _ = setpriority_process(Some(Pid::from_child(&child)), LOWEST_PRIORITY);
        let _ = fs::write(format!("/proc/{}/oom_score_adj", child.id()), "1000");
        Ok(Self {
            child,
            output,
            max_memory_bytes: pipe.max_memory_bytes,
            head_bytes: pipe.head_bytes,
            _directory: directory,
        })
    }

    /// Returns when the process has ended.
    pub async fn serve(mut self, mut connection: UnixStream) -> io::Result<()> {
        connection.set_nonblocking(false)?;
        let (input, from_sensor, head_bytes) =
            (self.child.stdin.take(), connection.try_clone()?, self.head_bytes);
        thread::Builder::new().spawn(move || input.map(|input| feed(from_sensor, input, head_bytes)))?;
        let (mut output, mut to_sensor) = (self.output.try_clone()?, connection.try_clone()?);
        let copier = thread::Builder::new().spawn(move || copy(&mut output, &mut to_sensor))?;
        let end = self.watch(&connection).await;
        drop(self);
        // A thread of its own, because the sensor may have stopped reading.
        let finish = move || {
            let _ = copier.join();
            if let Some(end) = end {
                let _ = writeln!(connection, "\n{}", serde_json::json!(end));
            }
            connection.shutdown(Shutdown::Both)
        };
        thread::Builder::new().spawn(finish).map(drop)
    }

    /// `None` if the sensor has closed the connection.
    async fn watch(&mut self, connection: &UnixStream) -> Option<PipeEnd> {
        let read = |path: String| fs::read_to_string(path).unwrap_or_default();
        loop {
            if let Some(status) = self.child.try_wait().ok()? {
                let exit = status
                    .code()
                    .map(Exit::Code)
                    .or(status.signal().map(Exit::Signal));
                return exit.map(PipeEnd::Exited);
            }
            if has_hung_up(connection) {
                return None;
            }
            let status = read(format!("/proc/{}/status", self.child.id()));
            if number(&status, "RssAnon:").is_some_and(|kib| kib << 10 > self.max_memory_bytes) {
                return Some(PipeEnd::OwnMemory);
            }
            if is_nearly_full(&read(format!("{CGROUP}/memory.max")), || {
                read(format!("{CGROUP}/memory.stat"))
            }) {
                return Some(PipeEnd::ContainerMemory);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn feed(mut from: impl Read, mut pipe: impl Write + AsFd, head_bytes: u64) -> io::Result<()> {
    copy(&mut (&mut from).take(head_bytes), &mut pipe)?;
    while rustix::io::ioctl_fionread(&pipe)? > 0 && !has_hung_up(&pipe) {
        thread::sleep(HEAD_INTERVAL);
    }
    copy(&mut from, &mut pipe)
}

fn has_hung_up(file: &impl AsFd) -> bool {
    let mut polled = [PollFd::new(file, PollFlags::empty())];
    rustix::event::poll(&mut polled, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// `io::copy` would splice, and so hold the lock of the pipe while it waits for the socket.
fn copy(from: &mut impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => to.write_all(&buffer[..length])?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// The number after the first word of a line.
fn number(text: &str, key: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| {
        words
            .next()
            .filter(|word| *word == key)
            .and(words.next())?
            .parse()
            .ok()
    })
}

/// Counts only the memory that the kernel cannot free.
fn is_nearly_full(limit: &str, statistics: impl FnOnce() -> String) -> bool {
    limit.trim().parse::<u64>().is_ok_and(|limit| {
        let statistics = statistics();
        let used: u64 = ["anon", "shmem"]
            .iter()
            .filter_map(|key| number(&statistics, key))
            .sum();
        used > limit / 100 * MAX_CONTAINER_PERCENT
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_is_read_alone_and_a_command_that_ends_leaves_no_thread() {
        for reads in [true, false] {
            let (mut reader, writer) = io::pipe().unwrap();
            let feeder = thread::spawn(|| feed(&b"head and more"[..], writer, 4));
            thread::sleep(5 * HEAD_INTERVAL);
            if reads {
                assert_eq!(reader.read(&mut [0; 64]).unwrap(), 4);
                assert_eq!(io::read_to_string(&reader).unwrap(), " and more");
            }
            drop(reader);
            assert_eq!(feeder.join().unwrap().is_ok(), reads);
        }
    }

    #[test]
    fn container_is_full_only_of_memory_that_is_no_cache() {
        let is_full = |limit, shmem| {
            is_nearly_full(limit, || {
                format!("anon 800\nfile 900\nshmem {shmem}\nanon_thp 700\n")
            })
        };
        assert_eq!(
            [
                is_full("1000\n", 100),
                is_full("1000\n", 101),
                is_full("max\n", 101),
                is_full("", 101)
            ],
            [false, true, false, false]
        );
    }
}

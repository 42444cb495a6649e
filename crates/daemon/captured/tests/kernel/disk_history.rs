//! The history on disk: captures that begin in it, its faults, and the commands that read it.

mod commands;
mod events;
pub mod faults;
mod flows;
mod link_down;
mod windows;

use std::path::{Path, PathBuf};
use std::process::Command;

use trawl_control::{Capture, Client, DiskHistoryStatus, DiskPart, Ended, StopReason};
use trawl_dataplane::clock::realtime_ns;

use crate::support::*;

const MILLISECOND: u64 = 1_000_000;

/// A daemon whose ring has 64 MiB and whose memory 16, unless the arguments say otherwise.
fn daemon_command(host: &TestHost, directory: &Path, arguments: &[&str]) -> Command {
    let mut command = host.daemon_command(arguments);
    if !arguments.iter().any(|argument| argument.starts_with("--history")) {
        command.arg("--history=16Mi");
    }
    command.arg("--disk-history-dir").arg(directory);
    command.env("TRAWL_DISK_HISTORY", "64Mi");
    command
}

fn daemon(host: &TestHost, directory: &Path, arguments: &[&str]) -> Daemon {
    host.start_daemon(daemon_command(host, directory, arguments))
}

async fn wait_for_disk(
    client: &Client,
    what: &str,
    is_met: impl Fn(&DiskHistoryStatus) -> bool,
) -> DiskHistoryStatus {
    let status = wait_for(client, what, |status| {
        is_met(status.disk_history.as_ref().unwrap())
    })
    .await;
    status.disk_history.unwrap()
}

/// Waits until the frames of now are on disk and no longer in memory. Returns now.
async fn wait_until_recycled(client: &Client) -> u64 {
    let now = realtime_ns();
    wait_for(client, "the memory is recycled", |status| {
        status.history.is_some_and(|h| h.complete_from_ns > now)
    })
    .await;
    wait_until_written(client, now).await;
    now
}

async fn wait_until_written(client: &Client, ns: u64) -> DiskHistoryStatus {
    wait_for_disk(client, "the disk has it", |disk| {
        disk.recorded.is_some_and(|period| period.until_ns > ns)
    })
    .await
}

/// A capture of all that the history has, and of some time from now on.
fn from_the_start(filter: &str, duration_ms: u64) -> Capture {
    Capture {
        pre_trigger_ms: 24 * 3_600_000,
        max_size_bytes: 1 << 30,
        snaplen: 64,
        ..capture("t", filter, duration_ms)
    }
}

fn new_file(host: &TestHost) -> PathBuf {
    host.path(&format!("{}.pcapng", realtime_ns()))
}

async fn run_capture(host: &TestHost, request: Capture) -> (Ended, Vec<Packet>) {
    start(&host.client(), request, new_file(host))
        .await
        .unwrap()
        .ended()
        .await
}

/// A capture of everything from now on, which never reads the disk.
async fn start_live(host: &TestHost) -> Running {
    let request = Capture {
        pre_trigger_ms: 0,
        ..from_the_start("", 600_000)
    };
    start(&host.client(), request, new_file(host)).await.unwrap()
}

/// Ends a live capture, which must have lost nothing.
async fn finish_live(live: Running) -> Vec<Packet> {
    live.cancel.cancel().unwrap();
    let (ended, packets) = live.ended().await;
    let balance = ended.balance;
    assert_eq!((ended.stop_reason, ended.disk), (StopReason::Cancelled, None));
    assert_eq!(
        (balance.lost_history, balance.lost_writer, balance.lost_ring),
        (0, 0, Some(0))
    );
    packets
}

/// Frames that are missing between the first and the last of numbered packets, each of which must come once.
fn missing(packets: &[Packet]) -> u64 {
    let numbers: Vec<_> = packets.iter().map(number_of).collect();
    assert!(
        numbers.is_sorted_by(|a, b| a < b),
        "a packet came twice or out of order"
    );
    u64::from(numbers[numbers.len() - 1] - numbers[0]) + 1 - numbers.len() as u64
}

/// Runs `trawl-captured history`, and returns its exit code and what it printed.
fn history(host: &TestHost, directory: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = host.command(PROGRAM);
    command.arg("history").args(arguments).arg("--dir").arg(directory);
    Recording::spawn(host, command).finish()
}

/// What `history find` says of the disk, with these arguments.
fn disk_part(host: &TestHost, directory: &Path, arguments: &[&str]) -> DiskPart {
    let (code, printed) = history(host, directory, &[&["find", "--json"], arguments].concat());
    assert_eq!(code, Some(0), "{printed}");
    let mut values = serde_json::Deserializer::from_str(&printed).into_iter::<serde_json::Value>();
    serde_json::from_value(values.next().unwrap().unwrap()["disk"].take()).unwrap()
}

//! The real analyzers with the real daemon and supervisor, under an enforced memory limit. Each module has an area.

mod connections;
mod container;
mod cuts;
mod detection;
#[path = "../support/pod.rs"]
mod pod;
mod protocols;
mod rules;
mod suricata;
mod updates;
mod zeek;

use std::io::{BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use pod::Pod;
use trawl_api::AnalyzerStatus;
use trawl_control::AttachmentStatus;
use trawl_fixtures::wait::Wait;
use trawl_traffic::capture_file::PacketReader;
use trawl_traffic::test_support::FAR;

/// Loading 50,000 rules takes minutes.
const PATIENCE: Duration = Duration::from_secs(600);
/// So many frames fit into the rings of the daemon and of a feed.
const IN_FLIGHT: u64 = 8000;

fn suricata_8() -> String {
    std::env::var("TRAWL_SURICATA_8").expect("dev/test sets TRAWL_SURICATA_8")
}

/// Passes on the frames of real clients, which talk for at least so long.
fn converse(seconds: u32, pass_on: impl FnMut(&[u8])) {
    run_conversations(&format!("--seconds={seconds}"), &[], pass_on);
}

fn run_conversations(mode: &str, input: &[u8], mut pass_on: impl FnMut(&[u8])) {
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev/conversations"));
    let mut script = script
        .arg(mode)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    script.stdin.take().unwrap().write_all(input).unwrap();
    let mut frames = PacketReader::new(BufReader::new(script.stdout.take().unwrap())).unwrap();
    while let Some(frame) = frames.next_packet().unwrap() {
        pass_on(frame.bytes);
    }
    assert!(script.wait().unwrap().success());
}

impl Pod {
    async fn until(&self, what: &str, holds: impl Fn(&AnalyzerStatus) -> bool) -> AnalyzerStatus {
        let read = async || self.status();
        Wait::new(what).within(PATIENCE).until(read, holds).await.unwrap()
    }

    async fn until_healthy(&self) -> AnalyzerStatus {
        self.until("the analyzer is healthy", |status| status.healthy)
            .await
    }

    async fn tap(&self) -> AttachmentStatus {
        let tap = self
            .context
            .captured
            .status()
            .await
            .unwrap()
            .attachments
            .remove(0);
        assert_eq!(tap.counters.dropped_ring.unwrap_or(0), 0);
        tap
    }

    /// The frames that the daemon has received, without those that wait for the analyzer.
    async fn handled(&self) -> u64 {
        let tap = self.tap().await;
        let feed = &tap.feeds[0];
        let unread = feed.packets.saturating_sub(feed.rings.unwrap().read);
        tap.counters.packets.saturating_sub(unread)
    }

    async fn until_read(&self) {
        let oldest = async || self.tap().await.feeds[0].rings.unwrap().oldest_unread_ns;
        let wait = Wait::new("the analyzer has read all").every(Duration::from_millis(10));
        wait.until(oldest, Option::is_none).await.unwrap();
    }

    /// Sends as fast as the analyzer reads, and waits until it has read all.
    async fn send(&self, frames: impl IntoIterator<Item = Vec<u8>>) {
        let dropped = async || self.tap().await.feeds[0].dropped;
        let before = dropped().await;
        self.send_paced(frames, async || self.handled().await).await;
        self.until_read().await;
        assert_eq!(dropped().await, before);
    }

    /// Sends as fast as the count of `progress` follows, and waits until it includes all frames.
    async fn send_paced(&self, frames: impl IntoIterator<Item = Vec<u8>>, progress: impl AsyncFn() -> u64) {
        let (sender, mut sent) = (self.namespace.sender(FAR), self.tap().await.counters.packets);
        let until_reached = async |count| {
            let wait = Wait::new("the frames are taken").every(Duration::from_millis(10));
            wait.until(async || progress().await, |reached| *reached >= count)
                .await
                .unwrap();
        };
        for frame in frames {
            sender.send(&frame).unwrap();
            sent += 1;
            if sent.is_multiple_of(1000) {
                until_reached(sent.saturating_sub(IN_FLIGHT)).await;
            }
        }
        until_reached(sent).await;
    }
}

//! The real analyzers with the real daemon and supervisor, under an enforced memory limit. Each module has an area.

mod connections;
mod container;
mod cuts;
#[path = "../support/pod.rs"]
mod pod;
mod rules;
mod updates;
mod zeek;

use std::io::BufReader;
use std::process::{Command, Stdio};
use std::time::Duration;

use pod::Pod;
use trawl_api::AnalyzerStatus;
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
fn converse(seconds: u32, mut pass_on: impl FnMut(&[u8])) {
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev/conversations"));
    let mut script = script
        .arg(format!("--seconds={seconds}"))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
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

    /// The frames that the analyzer has read, or that were cut.
    async fn handled(&self) -> u64 {
        let status = self.context.captured.status().await.unwrap();
        let tap = &status.attachments[0];
        let feed = &tap.feeds[0];
        assert_eq!((tap.counters.dropped_ring.unwrap_or(0), feed.dropped), (0, 0));
        feed.rings.unwrap().read + feed.cut_off.unwrap_or(0) + feed.encrypted.unwrap_or(0)
    }

    /// Sends as fast as the analyzer reads, and waits until it has read all.
    async fn send(&self, frames: impl IntoIterator<Item = Vec<u8>>) {
        let (sender, mut sent) = (self.namespace.sender(FAR), self.handled().await);
        let until_handled = async |count| {
            let wait = Wait::new("the analyzer reads").every(Duration::from_millis(10));
            wait.until(async || self.handled().await, |handled| *handled >= count)
                .await
                .unwrap();
        };
        for frame in frames {
            sender.send(&frame).unwrap();
            sent += 1;
            if sent.is_multiple_of(1000) {
                until_handled(sent.saturating_sub(IN_FLIGHT)).await;
            }
        }
        until_handled(sent).await;
    }
}

//! Checks each capture against its manifest, and deletes it.

use std::fs;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_traffic::capture_file::PacketReader;
use trawl_traffic::frame::identify;

use crate::sender::{BULK_STREAM, MIX_FRAMES, SEVERE_STREAM};

/// What a capture says about itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    outcome: String,
    stop_reason: String,
    requested_from: Timestamp,
    covered_from: Timestamp,
    pub packet_count: u64,
    sha256: String,
    pub loss_balance: Balance,
    pub disk: Option<serde_json::Value>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Balance {
    seen: u64,
    written: u64,
    lost_writer: u64,
    lost_history: u64,
    lost_ring: Option<u64>,
    lost_nic: Option<u64>,
}

impl Balance {
    pub fn lost(&self) -> u64 {
        self.lost_writer + self.lost_history + self.lost_ring.unwrap_or(0) + self.lost_nic.unwrap_or(0)
    }
}

/// What `trawl-traffic verify` and [`count_mix`] have found in its file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    problems: Vec<String>,
    sha256: String,
    packets: u64,
    /// Frames of the mix that are missing between the numbered frames, and that are too many there.
    #[serde(default)]
    mix_missing: u64,
    #[serde(default)]
    mix_excess: u64,
    first_ns: Option<i64>,
    last_ns: Option<i64>,
    streams: Vec<Stream>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Stream {
    stream: u16,
    missing: u64,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Capture {
    pub manifest: Manifest,
    contents: Contents,
}

impl Capture {
    /// The policy has no filter, so the file must have every frame of its window that is not counted as lost.
    pub fn problems(&self, pre_trigger_seconds: u64) -> Vec<String> {
        let Self { manifest, contents } = self;
        let (balance, lost) = (manifest.loss_balance, manifest.loss_balance.lost());
        let has = |number| contents.streams.iter().any(|stream| stream.stream == number);
        let missing: u64 = contents.streams.iter().map(|stream| stream.missing).sum();
        let from_ns = manifest.requested_from.as_nanosecond() as i64;
        let alert_ns = from_ns + pre_trigger_seconds as i64 * 1_000_000_000;
        // Numbers show no gap at the edges of a file. Every second has frames, however slow the sender is.
        let has_edges = contents.first_ns.is_some_and(|ns| ns < from_ns + 1_000_000_000)
            && contents.last_ns >= Some(alert_ns);
        let rules = [
            (
                manifest.outcome == "Succeeded" && manifest.stop_reason == "Duration",
                "it has not run to its end",
            ),
            (
                manifest.covered_from <= manifest.requested_from,
                "it begins later than the policy asks",
            ),
            (
                contents.sha256 == manifest.sha256,
                "its hash is not that of the manifest",
            ),
            (
                contents.packets == manifest.packet_count && contents.packets == balance.written,
                "it has another number of packets than the manifest",
            ),
            (
                balance.seen == balance.written + balance.lost_writer + balance.lost_history,
                "its balance does not add up",
            ),
            (contents.mix_excess == 0, "it has packets that were not sent"),
            (has(BULK_STREAM), "it has none of the traffic"),
            (
                missing + contents.mix_missing <= lost,
                "more numbers are missing than it counts as lost",
            ),
            (
                lost > 0 || has(SEVERE_STREAM) && has_edges,
                "it lacks the packet of its alert or a part of its window, and counts no loss",
            ),
        ];
        let broken = rules.iter().filter(|(holds, _)| !holds);
        let broken = broken.map(|(_, problem)| (*problem).to_owned());
        broken.chain(contents.problems.iter().cloned()).collect()
    }
}

/// The captures that trawl-standalone has finished.
pub fn finished(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "pcapng"))
        .collect()
}

/// Reads a capture with `trawl-traffic`, and deletes it also when that fails.
pub fn take(file: &Path, traffic: &Path) -> anyhow::Result<Capture> {
    let read = || {
        let manifest = fs::read(file.with_extension("pcapng.manifest.json"))?;
        let manifest: Manifest = serde_json::from_slice(&manifest).context("its manifest")?;
        // In a session of its own, which has the ordinary priority.
        let mut verify = Command::new("setsid");
        verify.arg("--wait").arg(traffic).args(["verify", "--json"]);
        let lost = format!("--lost={}", manifest.loss_balance.lost());
        let output = verify.arg(lost).arg(file).output()?;
        let mut contents = serde_json::from_slice(&output.stdout)
            .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
        count_mix(file, &mut contents)?;
        anyhow::Ok(Capture { manifest, contents })
    };
    let capture = read();
    fs::remove_file(file)?;
    capture
}

/// Compares the frames between each two numbered frames with the count that was sent there.
fn count_mix(file: &Path, contents: &mut Contents) -> anyhow::Result<()> {
    let mut packets = PacketReader::new(BufReader::with_capacity(1 << 20, fs::File::open(file)?))?;
    let (mut previous, mut found) = (None, 0u64);
    while let Some(packet) = packets.next_packet()? {
        match identify(packet.bytes) {
            None => found += 1,
            Some(frame) if frame.stream == BULK_STREAM => {
                let sent = previous.map_or(found, |previous| {
                    frame.number.saturating_sub(previous) * MIX_FRAMES
                });
                contents.mix_missing += sent.saturating_sub(found);
                contents.mix_excess += found.saturating_sub(sent);
                (previous, found) = (Some(frame.number), 0);
            }
            Some(_) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problems of a good capture of 100 packets, from 5 s before its alert, after a change.
    fn problems(change: impl FnOnce(&mut Manifest, &mut Contents)) -> Vec<String> {
        let mut capture = Capture::default();
        let Capture { manifest, contents } = &mut capture;
        (manifest.outcome, manifest.stop_reason) = ("Succeeded".into(), "Duration".into());
        (manifest.packet_count, contents.packets) = (100, 100);
        (manifest.loss_balance.seen, manifest.loss_balance.written) = (100, 100);
        (contents.first_ns, contents.last_ns) = (Some(1000), Some(6_000_000_000));
        let streams = [BULK_STREAM, SEVERE_STREAM].map(|stream| Stream { stream, missing: 0 });
        contents.streams = streams.into();
        change(manifest, contents);
        capture.problems(5)
    }

    #[test]
    fn a_gap_needs_a_counted_loss() {
        let gap = |lost| {
            problems(|manifest, contents| {
                (contents.streams[0].missing, contents.streams[1].missing) = (2, 1);
                manifest.loss_balance.lost_ring = Some(lost);
            })
        };
        assert_eq!(gap(3), [""; 0]);
        assert_eq!(gap(2), ["more numbers are missing than it counts as lost"]);
    }

    #[test]
    fn each_difference_from_the_manifest_or_the_policy_is_a_problem() {
        assert_eq!(problems(|_, _| {}), [""; 0]);
        let changes: [fn(&mut Manifest, &mut Contents); 11] = [
            |_, contents| contents.mix_missing = 1,
            |manifest, _| manifest.stop_reason = "Size".into(),
            |manifest, _| manifest.covered_from = Timestamp::MAX,
            |manifest, _| manifest.loss_balance.seen += 1,
            |_, contents| contents.sha256 = "other".into(),
            |_, contents| contents.packets -= 1,
            |_, contents| contents.mix_excess = 1,
            |_, contents| contents.first_ns = Some(4_000_000_000),
            |_, contents| contents.streams.truncate(1),
            |_, contents| contents.streams[0].stream = 1,
            |_, contents| contents.problems.push("1 packets are duplicates".into()),
        ];
        for (number, change) in changes.into_iter().enumerate() {
            assert_eq!(problems(change).len(), 1, "change {number}");
        }
    }
}

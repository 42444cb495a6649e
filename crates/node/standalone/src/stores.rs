//! How far back the stores of an instance reach, and how far they will at the present rate.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use rustix::process::geteuid;
use serde::Serialize;
use trawl_control::{ArchiveStatus, AttachmentStatus, Client, DEFAULT_SOCKET, ExclusionStatus};
use trawl_coverage::storage::{cut_in_kernel, excluded_share};
use trawl_disk::{CaptureRoom, StoredCaptures, describe_expected_reach};
use trawl_local::SERVICE_OUTPUTS;

use crate::captured::find_attachment;
use crate::directory::ArchiveSource;
use crate::disk_budget::measure;
use crate::export::archive_status;

const DAEMON_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reach {
    pub from: Option<Timestamp>,
    expected_reach_seconds: Option<u64>,
    /// The time of the newest event whose flow has given way.
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_until: Option<Timestamp>,
}

/// A store is `None` if it is off or empty, or the daemon does not answer.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Stores {
    history: Option<Reach>,
    pub flow_history: Option<Reach>,
    archive: Option<Reach>,
    captures: Option<Reach>,
    /// What `--never-record` keeps out of all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    exclusion: Option<ExclusionStatus>,
    /// The packets that the kernel keeps out of all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    packets_cut_in_kernel: Option<u64>,
}

impl Stores {
    pub async fn read(output: &Path) -> Self {
        let (own, earlier) = daemon_status(output).await.unzip();
        let reserve = own.as_ref().and_then(|own| own.archive.as_ref()?.capture_reserve);
        let room = measure(output, reserve).ok();
        Self {
            captures: room.and_then(|room| of_captures(&capture_files(output), room, SystemTime::now())),
            ..own
                .map(|own| of_daemon(own, earlier.unwrap_or_default()))
                .unwrap_or_default()
        }
    }

    pub fn lines(&self) -> impl Iterator<Item = String> {
        let all = [
            ("history on disk", &self.history),
            ("flow history on disk", &self.flow_history),
            ("archive", &self.archive),
            ("captures", &self.captures),
        ];
        let excluded = self.exclusion.as_ref().map(|own| {
            let share = excluded_share(own.tested_packets, own.excluded_packets, own.undecoded_packets);
            format!("not recorded: {share}")
        });
        let cut = self
            .packets_cut_in_kernel
            .map(|packets| format!("cut: {}", cut_in_kernel(packets)));
        let reaches = all.into_iter().filter_map(|(name, reach)| {
            let reach = reach.as_ref()?;
            let lost = reach
                .lost_until
                .map(|time| format!(", nothing evicted or damaged since {time:.0}"));
            let expected = describe_expected_reach(reach.expected_reach_seconds);
            Some(format!(
                "{name}: back to {:.0}{}{expected}",
                reach.from?,
                lost.unwrap_or_default()
            ))
        });
        reaches.chain(excluded).chain(cut)
    }
}

/// The instance's attachment, and the archives of the interfaces that it had before.
async fn daemon_status(output: &Path) -> Option<(AttachmentStatus, Vec<ArchiveStatus>)> {
    let source = ArchiveSource::load(output).ok()?;
    // A service must not choose the socket to which root connects.
    let is_of_service =
        output.starts_with(SERVICE_OUTPUTS) && output.metadata().ok()?.uid() != geteuid().as_raw();
    let socket = if is_of_service {
        Path::new(DEFAULT_SOCKET)
    } else {
        &source.socket
    };
    let daemon = Client::new(socket).with_answer_timeout(DAEMON_TIMEOUT);
    let (own, mut earlier) = (find_attachment(&daemon, &source.tap).await?, Vec::new());
    for tap in &source.earlier_taps {
        earlier.extend(archive_status(&daemon, tap).await);
    }
    Some((own, earlier))
}

fn of_daemon(own: AttachmentStatus, earlier: Vec<ArchiveStatus>) -> Stores {
    let archives = Vec::from_iter(own.archive.into_iter().chain(earlier));
    let losses = archives.iter().flat_map(|archive| &archive.losses);
    let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).ok();
    let reach = |from_ns: Option<u64>, expected_reach_seconds| {
        Some(Reach {
            from: Some(time(from_ns?)?),
            expected_reach_seconds,
            lost_until: None,
        })
    };
    Stores {
        history: own.disk_history.and_then(|disk| {
            reach(
                disk.recorded.map(|period| period.from_ns),
                disk.expected_reach_seconds,
            )
        }),
        flow_history: own
            .flows_on_disk
            .and_then(|disk| reach(disk.from_ns, disk.expected_reach_seconds)),
        archive: reach(
            archives.iter().filter_map(|archive| archive.oldest_ns).min(),
            archives.iter().find_map(|archive| archive.expected_reach_seconds),
        )
        .map(|reach| Reach {
            lost_until: losses.map(|loss| loss.period.until_ns).max().and_then(time),
            ..reach
        }),
        captures: None,
        exclusion: own.exclusion,
        packets_cut_in_kernel: own.counters.cut_in_kernel,
    }
}

/// The time of the last change and the size of each.
fn capture_files(output: &Path) -> Vec<(SystemTime, u64)> {
    let entries = fs::read_dir(output).into_iter().flatten().flatten();
    let captures = entries.filter(|entry| {
        entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "pcapng")
    });
    let found = captures.filter_map(|entry| entry.metadata().ok());
    found
        .filter_map(|file| Some((file.modified().ok()?, file.len())))
        .collect()
}

fn of_captures(files: &[(SystemTime, u64)], room: CaptureRoom, now: SystemTime) -> Option<Reach> {
    let mut stored = StoredCaptures::default();
    for (time, bytes) in files {
        stored.add(now.duration_since(*time).unwrap_or_default(), *bytes);
    }
    let (oldest, expected) = (
        now - stored.max_age?,
        stored.reach(room.bytes(), trawl_api::limits::RETENTION.max),
    );
    Some(Reach {
        from: oldest.try_into().ok(),
        expected_reach_seconds: expected.map(|reach| reach.as_secs()),
        lost_until: None,
    })
}

#[cfg(test)]
mod tests {
    use trawl_disk::Space;

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn captures_reach_as_far_as_their_room_lasts_at_the_rate_of_the_last_day() {
        let now = SystemTime::UNIX_EPOCH + 10 * DAY;
        let room = CaptureRoom::new(
            Space {
                total_bytes: 1000,
                free_bytes: 400,
            },
            Some(100),
        );
        let captures = of_captures(&[(now - 9 * DAY, 200), (now - DAY / 2, 100)], room, now);
        let stores = Stores {
            captures,
            ..Stores::default()
        };
        assert_eq!(
            Vec::from_iter(stores.lines()),
            ["captures: back to 1970-01-02T00:00:00Z, and holds 6 days at the present rate"]
        );
        assert_eq!(of_captures(&[], room, now), None);
    }

    #[test]
    fn status_shows_the_cut_in_the_kernel() {
        let status = serde_json::json!({
            "tap": {"namespace": "n", "name": "t", "uid": "t"}, "ifindex": 1, "mode": "copy", "modeProved": true,
            "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}}, "modeRefusals": [],
            "linkUp": true, "attachedAtNs": 1, "activeCaptures": 0, "counters": {"packets": 9, "bytes": 900, "cutInKernel": 7},
        });
        let stores = of_daemon(serde_json::from_value(status).unwrap(), Vec::new());
        assert_eq!(
            Vec::from_iter(stores.lines()),
            ["cut: 7 packets of bulk that nothing wants, in the kernel"]
        );
        assert_eq!(serde_json::json!(stores)["packetsCutInKernel"], 7);
    }
}

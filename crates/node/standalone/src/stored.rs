//! The directories that earlier versions have left open whole. The files are in `testing/fixtures/stored`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_fixtures::stored::{self, assert_whole};

use super::*;
use trawl_api::CaptureJob;
use trawl_events::event::Event;
use trawl_policy::Outcome;

const VERSIONS: [&str; 4] = ["b9d0b08", "801334b0", "d7bf8c57", "0.4.0"];
/// A directory without jobs.
const STATE_0_5: &str = "0.5.0/standalone-state";

fn open_copy(fixture: &str) -> (TempDir, Directory) {
    let root = tempfile::tempdir().unwrap();
    stored::copy(fixture, root.path());
    let directory = Directory::open(root.path()).unwrap();
    (root, directory)
}

/// A copy of the directory, its finished job, and the job that `kill -9` has interrupted.
fn open(version: &str) -> (TempDir, Directory, [CaptureJob; 2]) {
    let (root, directory) = open_copy(&format!("{version}/standalone"));
    let mut jobs: Vec<_> = directory.jobs().unwrap().collect();
    jobs.sort_by_key(|job| job.status.is_none());
    (root, directory, jobs.try_into().unwrap())
}

/// The alerts that are read from the log after a restart.
fn unread_alerts(root: &TempDir, directory: &Directory) -> Vec<Event> {
    let origin = Origin::local("mirror0", "sensor-1");
    let mut log = EveLog::open(
        &root.path().join("eve.json"),
        false,
        directory.cursor_file(),
        origin,
    )
    .unwrap();
    let mut alerts = Vec::new();
    while log.read(std::time::Instant::now(), |(alert, _)| alerts.push(alert)) {}
    alerts
}

fn read_json(root: &TempDir, name: &str) -> Value {
    serde_json::from_slice(&fs::read(root.path().join(name)).unwrap()).unwrap()
}

#[test]
fn key_jobs_and_capture_are_read_whole() {
    for version in VERSIONS {
        let (root, _directory, jobs) = open(version);
        assert_eq!(
            fs::read_to_string(root.path().join("public-key")).unwrap().trim(),
            PUBLIC_KEY
        );
        for job in &jobs {
            assert_whole(
                &json!(job),
                &read_json(&root, &format!(".state/jobs/{}.json", directory::name(job))),
            );
        }
        let file = root.path().join(format!("{}.pcapng", directory::name(&jobs[0])));
        let manifest =
            Manifest::from_json(&fs::read(file.with_extension("pcapng.manifest.json")).unwrap()).unwrap();
        TrustedKeys::parse(&[PUBLIC_KEY])
            .unwrap()
            .check(&manifest)
            .unwrap();
        let mut verifier = trawl_artifact::Verifier::new();
        verifier.push(&fs::read(&file).unwrap());
        trawl_artifact::verify::compare(&manifest, verifier.measure()).unwrap();
        assert_eq!(
            trawl_testbed::capture_files::packets(&file).unwrap(),
            Vec::from_iter((0..10).map(stored::frame))
        );
    }
}

#[test]
fn log_is_continued_at_the_stored_cursor() {
    let fixtures = VERSIONS.map(|version| format!("{version}/standalone"));
    for fixture in fixtures.iter().map(String::as_str).chain([STATE_0_5]) {
        let (root, directory) = open_copy(fixture);
        let log = root.path().join("eve.json");
        let mut cursors = read_json(&root, ".state/cursor.json");
        let read: Vec<trawl_tail::Cursor> = serde_json::from_value(cursors.clone()).unwrap();
        assert_whole(&json!(read), &cursors);
        // A copy has another inode.
        for (cursor, name) in cursors
            .as_array_mut()
            .unwrap()
            .iter_mut()
            .zip(["eve.json", "eve.json.1"])
        {
            cursor["inode"] = json!(root.path().join(name).metadata().unwrap().ino());
        }
        fs::write(directory.cursor_file(), cursors.to_string()).unwrap();
        let text = fs::read_to_string(&log).unwrap();
        let new = text
            .lines()
            .next()
            .unwrap()
            .replace("\"src_port\": 4000", "\"src_port\": 4002");
        fs::write(&log, format!("{text}{new}\n")).unwrap();
        let flows = unread_alerts(&root, &directory)
            .into_iter()
            .map(|alert| alert.flow.unwrap().to_string());
        assert_eq!(Vec::from_iter(flows), ["udp 10.9.0.1:4002 -> 10.9.0.2:53"]);
    }
}

#[test]
fn stored_jobs_keep_their_cooldown() {
    for version in VERSIONS {
        let (root, directory, jobs) = open(version);
        let policy = root.path().join("policy.yaml");
        let (mut engine, _) = policies::load(&policy, &ResolvedTap::on_node("mirror0", "sensor-1")).unwrap();
        let now = jobs[1].metadata.creation_timestamp.as_ref().unwrap().0;
        jobs.iter().for_each(|job| engine.add_job(job, now));
        fs::write(directory.cursor_file(), "[]").unwrap();
        let alerts = unread_alerts(&root, &directory);
        assert_eq!(alerts.len(), jobs.len());
        for (alert, job) in alerts.iter().zip(&jobs) {
            let (_, outcome) = engine.evaluate_all(alert, now).unwrap().remove(0);
            assert!(
                matches!(&outcome, Outcome::Duplicate { job: name, .. } if name == directory::name(job)),
                "{outcome}"
            );
        }
    }
}

#[test]
fn captures_are_deleted_after_their_retention_and_not_before() {
    for version in VERSIONS {
        let (root, directory, jobs) = open(version);
        let files = || {
            let mut files = stored::files(root.path());
            files.retain(|file| !file.ends_with(trawl_clock::FILE));
            files
        };
        // With a saved clock, the first 29 days would be a jump.
        let _ = fs::remove_file(root.path().join(".state/clock.json"));
        let (before, created) = (files(), jobs[0].metadata.creation_timestamp.as_ref().unwrap().0);
        let after_days = |days: u64| {
            directory
                .delete_expired(created + Duration::from_secs(days * 86_400))
                .unwrap();
            files()
        };
        assert_eq!(after_days(29), before);
        assert_eq!(after_days(4000), before, "the clock has jumped");
        fs::remove_file(root.path().join(".state/clock.json")).unwrap();
        let kept = [
            ".state/cursor.json",
            ".state/private-key.pem",
            "eve.json",
            "policy.yaml",
            "public-key",
        ];
        // Not every version has these. The daemon expires the archive.
        let state = [
            ".state/archive",
            ".state/misses.json",
            ".state/problems.json",
            ".state/source.json",
        ];
        let mut kept = Vec::from(kept.map(std::path::PathBuf::from));
        kept.extend(
            before
                .into_iter()
                .filter(|file| state.iter().any(|name| file.starts_with(name))),
        );
        kept.sort();
        assert_eq!(after_days(31), kept);
    }
}

#[test]
fn saved_clock_is_read_whole() {
    let clock = trawl_clock::ClockFile::new(&stored::path("clock-v1")).read();
    assert_whole(
        &json!(clock),
        &stored::documents(&stored::text("clock-v1/clock.json"))[0],
    );
    assert_eq!(
        clock.skipped_since(std::time::UNIX_EPOCH),
        Duration::from_secs(86_400)
    );
}

#[test]
fn misses_problems_and_archive_source_are_read_whole() {
    let now = "2027-01-02T00:00:00Z".parse().unwrap();
    for fixture in [
        "d7bf8c57/standalone",
        "d7bf8c57/standalone-misses",
        "0.4.0/standalone",
        STATE_0_5,
    ] {
        let output = stored::path(fixture);
        for (name, read) in [
            ("misses", json!(misses::Misses::load(&output, now))),
            ("problems", json!(health::saved_problems(&output))),
            ("source", json!(ArchiveSource::load(&output).unwrap())),
        ] {
            assert_whole(&read, &stored::document(&format!("{fixture}/.state/{name}.json")));
        }
    }
}

#[test]
fn only_the_stored_ambiguous_filter_still_starts() {
    let starts = |filter| never_record::check(filter, &stored::path(STATE_0_5)).is_ok();
    assert_eq!(
        ["src net 10.8.0.0/24", "src net 10.7.0.0/24"].map(starts),
        [true, false]
    );
}

#[tokio::test]
async fn interrupted_capture_is_salvaged_with_its_packets() {
    for (version, excluded) in [("d7bf8c57", &[][..]), ("0.4.0", &["net 10.8.0.0/24"])] {
        let (root, _directory, [_, job]) = open(version);
        let tap = ArchiveSource::load(root.path()).unwrap().tap;
        let spec = trawl_lifecycle::capture::recording(&job, tap, CaptureDefaults::default());
        let part = root.path().join(format!("{}.pcapng.part", directory::name(&job)));
        let recording = trawl_recorder::Recording::salvage(&spec, &part).await.unwrap();
        assert_eq!(recording.manifest.packet_count, 10);
        assert_eq!(
            trawl_testbed::capture_files::packets(&part).unwrap(),
            Vec::from_iter((10..20).map(stored::frame))
        );
        let periods = recording.manifest.never_record.iter();
        assert_eq!(
            Vec::from_iter(periods.map(|period| period.filter.as_str())),
            excluded
        );
    }
}

#[test]
fn archived_alert_keeps_its_description_and_fingerprint() {
    for version in ["d7bf8c57", "0.4.0", "0.5.0"] {
        let released = stored::document(&format!("{version}/archived-alert.json"));
        let description = released["description"].as_str().unwrap();
        let alert: trawl_policy::archive::ArchivedEvent = serde_json::from_str(description).unwrap();
        let (mut read, written) = (json!(alert), stored::documents(description).remove(0));
        read["match"] =
            json!(serde_json::from_value::<Option<AlertMatch>>(written["match"].clone()).unwrap());
        assert_whole(&read, &written);
        assert_eq!(released["fingerprint"], trawl_policy::fingerprint(&alert.id));
    }
}

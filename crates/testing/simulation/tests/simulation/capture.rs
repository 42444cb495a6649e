//! Asks the sensor for reservations and captures as the recorder and the daemon do, and collects their files.

use std::fs::File;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde_json::{from_value, json};
use tempfile::TempDir;
use trawl_api::CaptureJob;
use trawl_config::pods::RecordingSpec;
use trawl_control::{CaptureMode, Ended, Started, StopReason};
use trawl_dataplane::{ReservationLimits, RunningCapture};

use crate::export::{ExportedFile, capture_spec, finished_file, snapshot};
use crate::scenario::{Capture, CaptureKind, MS, NOISE_HOST, RESERVATION_NS, Scenario};
use crate::sensor::{HISTORY_BYTES, Sensor, directory};

fn filter(scenario: &Scenario, capture: &Capture) -> Option<String> {
    let hosts = capture.conversations.as_ref()?.iter().map(|number| {
        let conversation = &scenario.conversations[*number];
        conversation.tunnel.unwrap_or(conversation.tuple).addresses[0]
    });
    let hosts = hosts.chain(capture.has_noise.then_some(NOISE_HOST.into()));
    Some(Vec::from_iter(hosts.map(|host| format!("host {host}"))).join(" or "))
}

fn recording(scenario: &Scenario, number: usize) -> RecordingSpec {
    let capture = &scenario.captures[number];
    let time = |ns: u64| format!("{}ms", ns / MS);
    let mut spec = json!({
        "tapRef": {"name": "test"}, "targetNode": "test", "filter": filter(scenario, capture),
        "duration": time(capture.duration_ns), "preTrigger": time(capture.pre_trigger_ns),
        "maxSize": format!("{}Ki", capture.max_size >> 10), "snaplen": capture.snaplen,
    });
    if let CaptureKind::Event {
        alert,
        others_pre_trigger_ns,
    } = capture.kind
    {
        spec["trigger"] = snapshot(scenario, alert);
        spec["otherFlowsPreTrigger"] = time(others_pre_trigger_ns).into();
    }
    let tap = json!({"namespace": "test", "name": "test", "uid": "test"});
    let job = CaptureJob::new(&format!("capture-{number}"), from_value(spec).unwrap());
    let mut recording =
        trawl_lifecycle::capture::recording(&job, from_value(tap).unwrap(), Default::default());
    recording.drop_duplicates = capture.drops_duplicates;
    match capture.kind {
        CaptureKind::Manual => recording.asked_ns = Some(capture.asked_ns),
        CaptureKind::Period { from_ns } => recording.trigger_ns = Some(from_ns),
        CaptureKind::Event { .. } => {}
    }
    recording
}

/// Returns whether the sensor has placed the reservation.
pub fn reserve(scenario: &Scenario, number: usize, sensor: &mut Sensor, now_ns: u64) -> bool {
    let spec = capture_spec(&recording(scenario, number), now_ns);
    let limits = ReservationLimits::new(Duration::from_nanos(RESERVATION_NS), HISTORY_BYTES as u64);
    sensor.request(move |engine| engine.reserve(&spec, limits).is_ok()) == Some(true)
}

pub struct PendingCapture {
    pub number: usize,
    /// Whether the capture continues a reservation.
    pub has_claimed: bool,
    /// What the stores had at the start, if the capture is to get all of that.
    pub stored: Vec<(u64, Vec<u8>)>,
    recording: RecordingSpec,
    running: RunningCapture,
    ends: Receiver<Ended>,
    ended: Option<Ended>,
    directory: TempDir,
}

impl PendingCapture {
    /// `None` while the daemon does not run.
    pub fn start(scenario: &Scenario, number: usize, sensor: &mut Sensor, now_ns: u64) -> Option<Self> {
        let (recording, directory) = (recording(scenario, number), directory());
        let spec = capture_spec(&recording, now_ns);
        let file = File::create_new(directory.path().join("capture.pcapng")).unwrap();
        let (end, ends) = channel();
        let (running, has_claimed) = sensor.request(move |engine| {
            let claimed = engine.reservation_status().claimed;
            let running = engine.capture(spec, file, Box::new(move |summary| drop(end.send(summary))));
            (running.unwrap(), engine.reservation_status().claimed > claimed)
        })?;
        let capture = &scenario.captures[number];
        let stored = match capture.kind {
            CaptureKind::Event { .. } => vec![],
            CaptureKind::Manual if capture.conversations.is_none() => vec![],
            _ => sensor.stored_frames(&(running.requested_from_ns..running.started_at_ns)),
        };
        Some(Self {
            number,
            has_claimed,
            stored,
            recording,
            running,
            ends,
            ended: None,
            directory,
        })
    }

    pub fn has_ended(&mut self) -> bool {
        self.ended = self.ended.take().or_else(|| self.ends.try_recv().ok());
        self.ended.is_some()
    }

    /// The file of a capture that must have ended. `None` when a stop of the daemon has left the file empty.
    pub fn finish(mut self) -> Option<ExportedFile> {
        assert!(self.has_ended(), "capture {} has not ended", self.number);
        let mut ended = self.ended?;
        if ended.stop_reason == StopReason::Error && ended.packets == 0 {
            return None;
        }
        ended.notes = self.running.notes();
        let started = Started {
            never_record: vec![],
            unauthenticated: false,
            interface: "test0".into(),
            mode: Some(CaptureMode::Copy),
            started_at_ns: self.running.started_at_ns,
            requested_from_ns: self.running.requested_from_ns,
            covered_from_ns: self.running.covered_from_ns,
            omissions: vec![],
            filter: None,
        };
        let path = self.directory.path().join("capture.pcapng");
        Some(finished_file(&self.recording, started, ended, &path))
    }
}

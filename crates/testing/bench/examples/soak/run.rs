//! The soak itself: sends, takes samples and checks captures. Only a signal or a failure of the sender ends it early.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use trawl_traffic::test_support::NetworkNamespace;

use crate::accounts::Counts;
use crate::captures::{self, Capture};
use crate::report::{Report, print};
use crate::sender::{self, MEAN_FRAME_BYTES, SEVERE_SECOND, Sender, Sent};
use crate::setup::{DAEMON, HISTORY_BYTES, Setup};
use crate::waiter::Waiter;
use crate::{Arguments, growth, process};

const SAMPLE_SECONDS: u64 = 5;
const TICK: Duration = Duration::from_millis(500);
/// How long the last capture may take to be written and checked.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(90);

struct Soak<'a> {
    setup: Setup,
    waiter: &'a mut Waiter,
    report: &'a mut Report,
    traffic: PathBuf,
    /// The most that the flow history has held.
    flow_history_kib: u64,
    /// Reads a capture, so that a slow disk delays no sample.
    reader: Option<JoinHandle<anyhow::Result<Capture>>>,
}

pub fn soak(
    arguments: &Arguments,
    namespace: &NetworkNamespace,
    waiter: &mut Waiter,
    report: &mut Report,
) -> anyhow::Result<()> {
    // A packet takes its length and 16 bytes.
    let history_packets = HISTORY_BYTES / (MEAN_FRAME_BYTES + 16);
    // Further back than memory reaches, so that each capture begins on disk.
    report.pre_trigger_seconds = (history_packets * 5 / 4)
        .div_ceil(report.rate)
        .min(SEVERE_SECOND - 1);
    report.warm_up_seconds = growth::warm_up_seconds(arguments.seconds, history_packets / report.rate);
    let mut soak = Soak {
        setup: Setup::start(arguments, namespace, report.pre_trigger_seconds)?,
        traffic: arguments.binaries.join("trawl-traffic"),
        flow_history_kib: 0,
        reader: None,
        waiter,
        report,
    };
    let result = soak.run(Duration::from_secs(arguments.seconds));
    soak.report.logs = soak.setup.logs();
    result
}

impl Soak<'_> {
    fn run(&mut self, time: Duration) -> anyhow::Result<()> {
        let mut processes = self.setup.wait_until_ready(self.waiter)?;
        print(&format!(
            "sending {} frames a second for {time:?}",
            self.report.rate
        ));
        let mix = sender::new_mix();
        let (began, sender) = (
            Instant::now(),
            Sender::start(mix, self.report.rate, time, Sent::default()),
        );
        let (mut next_sample, mut next_progress) = (0, 60);
        while !sender.has_ended() && !self.waiter.is_interrupted {
            self.report.seconds = began.elapsed().as_secs();
            if self.report.seconds >= next_sample {
                next_sample = self.report.seconds + SAMPLE_SECONDS;
                self.sample(&mut processes);
            }
            if self.report.seconds >= next_progress {
                next_progress += 60;
                self.progress(sender.sent());
            }
            self.check_captures();
            self.waiter.sleep(TICK);
        }
        self.report.seconds = began.elapsed().min(time).as_secs();
        if let Err(error) = sender.finish(&mut self.report.sent) {
            self.report.add_problem(error.to_string());
        }
        let counts = self
            .setup
            .settled_counts(self.report.sent, self.waiter, Counts::accounts)?;
        let (expected, ended) = (counts.observed_severe_alerts, Instant::now());
        self.report.accounts = counts.accounts();
        self.report.counts = Some(counts);
        while (self.report.captures.len() as u64) < expected && ended.elapsed() < CAPTURE_TIMEOUT {
            self.check_captures();
            self.waiter.sleep(TICK);
        }
        self.sample(&mut processes);
        ensure!(
            !self.waiter.is_interrupted,
            "interrupted after {} s",
            self.report.seconds
        );
        Ok(())
    }

    fn sample(&mut self, processes: &mut BTreeMap<String, u32>) {
        self.setup.zeek_statistics.follow();
        let held_kib = self.setup.flow_history_bytes(self.waiter).unwrap_or(0) / 1024;
        self.flow_history_kib = self.flow_history_kib.max(held_kib);
        let (second, report) = (self.report.seconds, &mut *self.report);
        processes.retain(|name, id| {
            let usage = process::usage(*id, second).map(|usage| growth::Usage {
                flow_history_kib: if name == DAEMON { self.flow_history_kib } else { 0 },
                ..usage
            });
            match usage {
                Some(usage) => report
                    .programs
                    .entry(name.clone())
                    .or_default()
                    .samples
                    .push(usage),
                None => report.add_problem(format!("{name} has ended, after {second} s")),
            }
            usage.is_some()
        });
    }

    /// Prints a line and saves the report, so that even SIGKILL costs only the last minute.
    fn progress(&mut self, sent: Sent) {
        self.report.sent = sent;
        self.report.logs = self.setup.logs();
        match self.setup.counts(sent, self.waiter) {
            Ok(counts) => self.report.add_minute(counts),
            Err(error) => print(&format!("no counts in this minute: {error:#}")),
        }
        if let Err(error) = self.report.save() {
            print(&format!("{error:#}; trying again in a minute"));
        }
    }

    fn check_captures(&mut self) {
        if let Some(reader) = self.reader.take_if(|reader| reader.is_finished()) {
            let capture = reader
                .join()
                .unwrap_or_else(|_| Err(anyhow!("its reader has panicked")));
            self.report.add_capture(capture);
        }
        if self.reader.is_none()
            && let Some(file) = captures::finished(&self.setup.captures()).pop()
        {
            let traffic = self.traffic.clone();
            let read = move || captures::take(&file, &traffic).context("it cannot be checked");
            self.reader = Some(std::thread::spawn(read));
        }
    }
}

//! A user's own Suricata through every fault, second by second.

use trawl_events::{Format, Normalized, Normalizer, Origin};

use super::*;

struct Fixture {
    monitor: ExternalMonitor,
    facts: ExternalFacts,
    statistics: Statistics,
    /// `None` writes no statistics.
    interval: Option<u64>,
    /// Packets a second.
    rate: u64,
}

impl Fixture {
    fn new(interval: Option<u64>) -> Self {
        let line =
            include_bytes!("../../../../formats/events/tests/data/eve/suricata8-stats.json").trim_ascii();
        let mut normalizer = Normalizer::new(Origin::local("t", "n"));
        let Ok(Normalized::Statistics(statistics)) =
            normalizer.normalize(&mut Format::Eve, line, jiff::Timestamp::now())
        else {
            panic!("no statistics");
        };
        let now = Instant::now();
        Self {
            monitor: ExternalMonitor::new(now, Duration::from_secs(300)),
            facts: ExternalFacts {
                now,
                has_log_open: Some(true),
                tap_packets: Some(7000),
                has_feed: false,
            },
            statistics,
            interval,
            rate: 100,
        }
    }

    fn healthy() -> Self {
        let mut f = Self::new(Some(8));
        f.run(40, analyze).stays_healthy(40);
        f
    }

    fn run(&mut self, seconds: u32, each_second: impl Fn(&mut Statistics, u64)) -> &mut Self {
        for _ in 0..seconds {
            self.facts.now += Duration::from_secs(1);
            add(&mut self.facts.tap_packets, self.rate);
            add(&mut self.statistics.uptime, 1);
            each_second(&mut self.statistics, self.rate);
            if self
                .interval
                .is_some_and(|interval| self.statistics.uptime.unwrap().is_multiple_of(interval))
            {
                self.monitor.add_statistics(&self.statistics, self.facts.now);
            }
            self.monitor.status(self.facts);
        }
        self
    }

    #[track_caller]
    fn expect(&mut self, state: AnalyzerState, words: &str) {
        let status = self.monitor.status(self.facts);
        assert_eq!(
            (status.healthy, status.state),
            (state == Running, Some(state)),
            "{status:?}"
        );
        assert!(
            status
                .reason
                .as_ref()
                .is_some_and(|reason| reason.contains(words)),
            "{words}: {status:?}"
        );
    }

    #[track_caller]
    fn stays_healthy(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.run(1, analyze);
            let status = self.monitor.status(self.facts);
            assert_eq!((status.healthy, status.reason), (true, None));
        }
    }
}

fn add(counter: &mut Option<u64>, count: u64) {
    *counter.get_or_insert(0) += count;
}

fn analyze(statistics: &mut Statistics, packets: u64) {
    add(&mut statistics.packets, packets);
}

#[test]
fn bursts_quiet_times_long_intervals_and_old_losses_are_no_problem() {
    for interval in [1, 8, 60] {
        let mut f = Fixture::new(Some(interval));
        (f.statistics.drops, f.statistics.blindness.flow_memcap) = (f.statistics.packets, Some(9));
        f.run(2 * interval as u32, analyze);
        for rate in [0, 100_000, 1, 0, 50] {
            f.rate = rate;
            f.stays_healthy(130);
        }
    }
}

#[test]
fn advice_for_losses_fits_how_suricata_gets_its_packets() {
    for (has_feed, advice) in [(false, "ring-size"), (true, "--threads")] {
        let mut f = Fixture::healthy();
        f.facts.has_feed = has_feed;
        f.run(60, |statistics, packets| {
            analyze(statistics, packets);
            add(&mut statistics.drops, 5);
        });
        let status = format!("{:?}", f.monitor.status(f.facts));
        assert!(status.contains(advice), "{status}");
    }
}

#[test]
fn each_fault_in_the_statistics_is_reported_until_a_restart_mends_it() {
    type Fault = fn(&mut Statistics);
    let faults: [(Fault, _, _); 10] = [
        (
            |s| {
                add(&mut s.blindness.tcp_packets, 100);
                add(&mut s.blindness.invalid_checksums, 50);
            },
            Degraded,
            "50 % of the TCP packets",
        ),
        (|s| s.rules_loaded = Some(0), ContentStale, "run suricata-update"),
        (|s| s.rules_failed = Some(3), ContentStale, "3 rules failed"),
        (|s| s.rules_loaded = None, Running, "whether it has rules"),
        (|s| add(&mut s.drops, 5), Degraded, "lost 5 %"),
        (|s| add(&mut s.blindness.flow_memcap, 1), Degraded, "flow.memcap"),
        (|s| add(&mut s.blindness.reassembly_gaps, 1), Degraded, "gaps"),
        (
            |s| add(&mut s.blindness.alert_queue_overflow, 1),
            Running,
            "packet-alert-max",
        ),
        (|s| s.packets = Some(0), Failed, "counts none"),
        (|s| s.packets = s.uptime, Running, "statistics lack"),
    ];
    for (fault, state, words) in faults {
        let mut f = Fixture::healthy();
        let mended = f.statistics;
        f.run(700, |statistics, packets| {
            analyze(statistics, packets);
            fault(statistics);
        });
        f.expect(state, words);
        f.statistics = mended;
        f.run(310, analyze).stays_healthy(10);
    }
}

#[test]
fn second_hang_is_found_as_soon_as_the_first() {
    let mut f = Fixture::healthy();
    for _ in 0..2 {
        f.interval = None;
        f.run(25, analyze).expect(Failed, "no statistics for over 24 s");
        f.run(600, analyze).interval = Some(8);
        f.run(8, analyze).stays_healthy(1);
    }
}

#[test]
fn closed_log_is_a_stop_unless_it_is_rotated() {
    let mut f = Fixture::healthy();
    f.facts.has_log_open = Some(false);
    f.stays_healthy(3);
    f.interval = None;
    f.run(6, analyze).expect(Failed, "log open");
    f.facts.has_log_open = Some(true);
    f.run(1, analyze).expect(Starting, "first statistics");
    f.run(300, analyze).expect(Failed, "no statistics");
}

/// As from another machine or PID namespace.
#[test]
fn hidden_writer_is_judged_by_its_statistics() {
    let mut f = Fixture::new(Some(8));
    f.facts.has_log_open = Some(false);
    f.run(40, analyze).stays_healthy(40);
    f.interval = None;
    f.run(25, analyze).expect(Failed, "no statistics");
}

#[test]
fn log_without_statistics_is_never_plainly_healthy() {
    let mut never = Fixture::new(None);
    never.expect(Starting, "first statistics");
    for mut f in [never, Fixture::healthy()] {
        f.interval = None;
        f.run(30, analyze);
        f.monitor.add_record(f.facts.now);
        f.expect(Running, "set stats.enabled");
    }
}

#[test]
fn silence_from_the_start_is_a_stop_if_the_log_has_had_statistics() {
    let mut f = Fixture::new(None);
    f.facts.has_log_open = None;
    f.monitor.expect_statistics();
    f.run(90, analyze).expect(Starting, "first statistics");
    f.run(1, analyze).expect(Failed, "no statistics");
}

#[test]
fn long_interval_is_no_stop_before_it_is_known() {
    Fixture::new(Some(50)).run(50, analyze).stays_healthy(100);
}

#[test]
fn quick_restart_is_a_warning() {
    let mut f = Fixture::healthy();
    (f.statistics.uptime, f.statistics.packets) = (Some(0), Some(0));
    f.run(8, analyze).expect(Running, "restarted");
}

#[test]
fn filtered_packets_are_a_warning_for_as_long_as_the_link_may_be_silent() {
    let mut f = Fixture::healthy();
    f.run(290, |_, _| {}).expect(Running, "counts none");
    f.run(30, |_, _| {}).expect(Failed, "counts none");

    let mut f = Fixture::healthy();
    f.monitor.max_link_silence = Duration::from_hours(72);
    f.run(900, |_, _| {}).expect(Running, "counts none");
    f.run(200, |_, _| {}).expect(Failed, "counts none");
}

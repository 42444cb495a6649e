//! An analyzer through every fault, second by second.

mod blindness;
mod rings;
mod traffic;

use trawl_api::AnalyzerState::{self, ContentStale, Degraded, Failed, Running, Starting};

use super::*;
use crate::timed_message::TimedMessage;

struct Fixture {
    monitor: Monitor,
    facts: Facts,
    starts: u32,
}

impl Fixture {
    /// Healthy after its first start.
    fn new() -> Self {
        let now = Instant::now();
        let feed = FeedStatus {
            interface: "suricata0".into(),
            ..FeedStatus::default()
        };
        let facts = Facts {
            now,
            process: Process::Absent,
            content: ContentState {
                current: Some(Default::default()),
                is_complete: true,
                ..Default::default()
            },
            choice: FeedChoice::Veth(String::new()),
            unread_rings: 0,
            no_home_traffic: None,
            polled_at: None,
            feed: FeedState::Open(jiff::Timestamp::UNIX_EPOCH),
            feed_status: Some(feed),
            tap_packets: Some(500),
            logs: LogState::default(),
            alerts: AlertState::default(),
        };
        let mut fixture = Self {
            monitor: Monitor::new(Analyzer::Suricata, 1, Platform::Cluster, Timing::default(), now),
            facts,
            starts: 0,
        };
        fixture.run(100, |_| {}).expect(false, Starting, "starting");
        fixture.run(1, analyze).expect(true, Running, "");
        fixture
    }

    fn run(&mut self, seconds: u32, mut each_second: impl FnMut(&mut Facts)) -> &mut Self {
        for _ in 0..seconds {
            self.facts.now += Duration::from_secs(1);
            self.facts.logs.caught_up_at = Some(self.facts.now);
            self.facts.polled_at = Some(self.facts.now);
            each_second(&mut self.facts);
            match self.monitor.decide(&self.facts) {
                Action::Start => {
                    (self.facts.process, self.starts) =
                        (Process::Running { is_current: true }, self.starts + 1);
                }
                Action::Terminate => self.facts.process = Process::Absent,
                Action::Wait | Action::Maintain => {}
            }
        }
        self
    }

    #[track_caller]
    fn expect(&mut self, healthy: bool, state: AnalyzerState, words: &str) {
        let health = self.monitor.health(&self.facts);
        assert_eq!((health.healthy, health.state), (healthy, state), "{health:?}");
        assert!(
            health
                .reason
                .as_ref()
                .map_or(words.is_empty(), |r| !words.is_empty() && r.contains(words)),
            "{health:?}"
        );
    }
}

fn report(f: &mut Facts) {
    f.logs.statistics_at = Some(f.now);
}

fn feed(f: &mut Facts) {
    *f.tap_packets.as_mut().unwrap() += 100;
    f.feed_status.as_mut().unwrap().packets += 100;
    report(f);
}

fn analyze(f: &mut Facts) {
    feed(f);
    *f.logs.statistics.packets.get_or_insert(0) += 100;
}

fn crash(f: &mut Facts) {
    if f.process != Process::Absent {
        f.process = Process::Failed("exited with code 1".into());
    }
}

#[test]
fn crashed_analyzer_is_restarted_and_its_missed_packets_counted() {
    let mut f = Fixture::new();
    f.run(1, crash)
        .run(1, feed)
        .expect(false, Failed, "restarting: it exited with code 1");
    f.run(1, analyze)
        .expect(true, Running, "restarted in the last 10 minutes");
    f.run(600, analyze).expect(true, Running, "");
    assert_eq!(
        (f.monitor.restarts(), f.monitor.losses().missed()),
        (1, Some(100))
    );
}

#[test]
fn packets_between_the_last_statistics_and_a_crash_are_missed() {
    let mut f = Fixture::new();
    f.run(3, feed).run(1, crash);
    assert_eq!(f.monitor.losses().missed(), Some(300));
}

#[test]
fn kill_before_the_open_connections_were_written_is_reported() {
    let mut f = Fixture::new();
    f.monitor.record_kill(f.facts.now);
    f.expect(true, Running, "killed before it had written its open connections");
}

#[test]
fn crash_loop_backs_off_and_is_unhealthy_until_stable() {
    let mut f = Fixture::new();
    f.run(120, crash).expect(false, Failed, "failed 8 times in a row");
    f.run(31, analyze).expect(false, Degraded, "in a row");
    f.run(60, analyze).expect(true, Running, "restarted");
}

#[test]
fn silent_analyzer_is_restarted_unless_the_reader_is_behind() {
    let mut f = Fixture::new();
    let stalled = f.facts.logs.caught_up_at;
    f.run(300, |f| f.logs.caught_up_at = stalled)
        .expect(false, Degraded, "behind");
    assert_eq!(f.starts, 1);
    f.run(1, report)
        .run(21, |_| {})
        .expect(false, Failed, "stopped writing statistics");
    f.run(21, |_| {}).expect(false, Failed, "no statistics for 40 s");
    assert_eq!(f.starts, 2);
}

#[test]
fn statistics_that_wait_behind_a_storm_are_no_fault_of_the_analyzer() {
    let mut f = Fixture::new();
    let stalled = f.run(5, |_| {}).facts.logs.caught_up_at;
    f.run(18, |f| f.logs.caught_up_at = stalled)
        .expect(true, Running, "");
    f.run(3, |f| f.logs.caught_up_at = stalled)
        .expect(false, Degraded, "the sensor is behind");
}

#[test]
fn deaf_analyzer_is_restarted_and_a_quiet_one_is_not() {
    let mut f = Fixture::new();
    // captured reports packets that the analyzer has counted already.
    f.run(1, feed).run(300, report).expect(true, Running, "");
    f.run(17, feed).expect(false, Failed, "received none");
    assert_eq!(f.monitor.losses().missed(), Some(1700));
}

#[test]
fn new_feed_or_configuration_restarts_without_a_failure() {
    let mut f = Fixture::new();
    let open = std::mem::replace(&mut f.facts.feed, FeedState::Closed("captured stopped".into()));
    f.run(5, |f| f.process = Process::Running { is_current: false })
        .expect(false, Failed, "no feed: captured stopped");
    f.facts.feed = open;
    f.run(3, analyze).expect(true, Running, "");
    assert_eq!((f.starts, f.monitor.restarts()), (2, 0));
}

#[test]
fn losses_degrade_for_a_minute() {
    type Change = fn(&mut Facts);
    let cases: [(Change, &str); 5] = [
        (|f| f.logs.skipped_at = Some(f.now), "skipped protocol records"),
        (|f| f.logs.statistics.drops = Some(500), "lost 50 %"),
        (|f| f.feed_status.as_mut().unwrap().dropped = 1000, "lost 50 %"),
        (|f| f.logs.volume_full_at = Some(f.now), "log volume was full"),
        (
            |f| f.alerts.last_loss = Some(TimedMessage::new(f.now, "the spool is full")),
            "the spool is full",
        ),
    ];
    for (loss, words) in cases {
        let mut f = Fixture::new();
        f.run(9, analyze).run(1, loss).expect(false, Degraded, words);
        f.run(61, analyze).expect(true, Running, "");
    }
}

#[test]
fn missing_content_is_unhealthy_and_old_content_a_warning() {
    let mut f = Fixture::new();
    f.facts.content.problem = Some("not found".into());
    f.expect(true, ContentStale, "last good content: not found");
    f.facts.logs.statistics.latest.rules_loaded = Some(0);
    f.run(1, analyze)
        .expect(false, ContentStale, "no rules are loaded");
    f.facts.content.is_complete = false;
    f.expect(false, ContentStale, "running with no content: not found");
}

#[test]
fn rules_of_a_config_map_count_as_content_while_upstream_is_missing() {
    let mut f = Fixture::new();
    let site = serde_json::json!({"source": "", "fetched_at": "2026-01-01T00:00:00Z", "fingerprint": "f"});
    f.facts.content.current.as_mut().unwrap().site = Some(serde_json::from_value(site).unwrap());
    f.facts.content.is_complete = false;
    f.facts.content.problem = Some("not found".into());
    f.expect(
        false,
        ContentStale,
        "running with only the tap's own settings and files: not found",
    );
}

#[test]
fn analyzer_that_counts_only_a_part_of_its_feed_is_degraded() {
    let three_threads_of_four = |f: &mut Facts| {
        feed(f);
        *f.logs.statistics.packets.as_mut().unwrap() += 75;
    };
    Fixture::new()
        .run(600, three_threads_of_four)
        .expect(false, Degraded, "statistics lack 22 %");
}

#[test]
fn rejected_record_is_mentioned_for_ten_minutes() {
    let mut f = Fixture::new();
    f.facts.logs.last_malformed = Some(TimedMessage::new(f.facts.now, "rule 7 needs a priority"));
    f.expect(true, Running, "rule 7 needs a priority");
    f.run(600, analyze).expect(true, Running, "");
}

#[test]
fn fragments_restart_no_suricata_with_several_threads() {
    let mut f = Fixture::new();
    f.monitor = Monitor::new(
        Analyzer::Suricata,
        2,
        Platform::Cluster,
        Timing::default(),
        f.facts.now,
    );
    f.run(60, feed).expect(false, Degraded, "statistics lack 100 %");
    assert_eq!(f.starts, 1);
}

#[test]
fn packets_just_before_a_new_feed_are_not_missed() {
    let mut f = Fixture::new();
    f.run(60, report)
        .run(1, feed)
        .run(1, |f| f.process = Process::Running { is_current: false });
    assert_eq!(f.monitor.losses().missed(), Some(0));
}

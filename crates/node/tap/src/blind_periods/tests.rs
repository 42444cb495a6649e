use std::collections::BTreeMap;
use std::ops::Range;

use trawl_coverage::Kind::{
    self, AnalyzerDown, AnalyzerStarting, FramesDoubled, LinkDown, NoInterface, NoRules, Silent,
};

use super::*;

const START: i64 = 1_800_000_000;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(START + second).unwrap()
}

fn link(kind: Kind) -> Problem {
    Problem::new(kind, "found")
}

fn zeek(kind: Kind) -> Problem {
    link(kind).about("Zeek")
}

struct Node {
    periods: Periods,
    rows: Vec<BlindPeriod>,
    missed: i64,
    has_room: bool,
}

impl Node {
    fn new() -> Self {
        Self {
            periods: Periods::new(None, None, at(0)),
            rows: Vec::new(),
            missed: 0,
            has_room: true,
        }
    }

    fn run(&mut self, seconds: Range<i64>, problems: &[Problem]) -> &mut Self {
        for second in seconds {
            self.periods
                .observe(problems, [("Zeek", self.missed)].into(), at(second));
            self.store();
        }
        self
    }

    fn store(&mut self) {
        self.periods.store(true, |due, _| {
            self.rows.extend(due.iter().filter(|_| self.has_room).cloned());
            self.has_room
        });
    }

    fn restart(&mut self, reported: Option<i64>, second: i64) -> &mut Self {
        self.periods = Periods::new(self.periods.checkpoint(), reported.map(at), at(second));
        self
    }

    /// The last row of each period.
    fn stored(&self) -> String {
        let last = BTreeMap::from_iter(self.rows.iter().map(|row| ((row.from, row.problem()), row)));
        let text = last.values().map(|row| {
            let [from, to] = [row.from, row.to].map(|time| time.as_second() - START);
            format!(
                "{} {from}..{to}{}",
                row.kind.as_str(),
                if row.ongoing { "+" } else { "" }
            )
        });
        Vec::from_iter(text).join(", ")
    }
}

#[test]
fn period_is_backdated_renewed_and_ended() {
    let mut node = Node::new();
    node.run(0..400, &[link(FramesDoubled)])
        .run(400..530, &[link(Silent).since(at(100))]);
    assert_eq!(node.stored(), "Silent 100..520+");
    assert_eq!(node.run(530..900, &[]).stored(), "Silent 100..530");
    assert!(node.rows.len() == 4 && !node.rows[3].intermittent);
}

#[test]
fn first_start_is_stored_only_when_it_fails() {
    let mut node = Node {
        missed: 900,
        ..Node::new()
    };
    node.run(0..2, &[link(NoInterface)])
        .restart(None, 9)
        .run(9..90, &[zeek(AnalyzerStarting)]);
    assert_eq!(node.run(90..900, &[]).stored(), "");
    assert_eq!(
        Node::new().run(0..310, &[zeek(NoRules)]).stored(),
        "NoRules 0..301+"
    );
}

#[test]
fn analyzer_restart_is_stored_only_with_missed_packets() {
    let mut node = Node::new();
    node.run(0..10, &[])
        .run(10..40, &[zeek(AnalyzerDown)])
        .run(40..50, &[]);
    node.run(50..80, &[zeek(AnalyzerDown)]).run(80..82, &[]);
    node.missed = 1;
    assert_eq!(node.run(82..200, &[]).stored(), "AnalyzerDown 50..80");
    node.run(200..210, &[zeek(AnalyzerDown)]).periods.stop(at(210));
    node.store();
    assert_eq!(node.stored(), "AnalyzerDown 50..80, AnalyzerDown 200..210");
}

#[test]
fn crash_ends_open_periods_and_adds_the_downtime() {
    for (reported, downtime) in [(None, "29..900"), (Some(40), "29..900"), (Some(800), "800..900")] {
        let mut node = Node::new();
        node.run(0..30, &[link(LinkDown)])
            .restart(reported, 900)
            .run(900..910, &[]);
        assert_eq!(node.stored(), format!("LinkDown 0..29, NoReport {downtime}"));
    }
}

#[test]
fn previous_report_replaces_a_lost_checkpoint() {
    assert_eq!(
        Node::new().restart(Some(-70), 0).run(0..9, &[]).stored(),
        "NoReport -70..0"
    );
    let mut node = Node::new();
    node.run(0..21, &[zeek(AnalyzerStarting)])
        .run(21..500, &[])
        .periods
        .add_late_report(at(-70));
    assert_eq!(node.run(500..501, &[]).stored(), "NoReport -70..20");
}

#[test]
fn flapping_makes_one_period_and_few_rows() {
    let mut node = Node::new();
    for second in (0..600).step_by(2) {
        node.run(second..second + 1, &[link(LinkDown)])
            .run(second + 1..second + 2, &[]);
    }
    assert_eq!(node.run(600..700, &[]).stored(), "LinkDown 0..599");
    assert!(node.rows.len() == 61 && node.rows[60].intermittent);
}

#[test]
fn full_spool_delays_periods_and_bounds_their_number() {
    let mut node = Node {
        has_room: false,
        ..Node::new()
    };
    for second in (0..10_000).step_by(100) {
        node.run(second..second + 1, &[link(LinkDown)])
            .run(second + 1..second + 100, &[]);
    }
    node.has_room = true;
    assert!(
        node.run(10_000..10_001, &[])
            .stored()
            .ends_with("LinkDown 6300..9901")
    );
    assert_eq!(node.rows.len(), 64);
}

#[test]
fn clock_steps_do_not_stretch_periods() {
    let mut node = Node::new();
    let down = |since| [link(LinkDown).since(at(since))];
    node.run(0..20, &down(0))
        .run(-9000..-8980, &down(-9000))
        .run(140..141, &down(-9000));
    assert_eq!(
        node.stored(),
        "LinkDown -9000..-8981, LinkDown 0..19, NoReport 19..140, LinkDown 140..140+"
    );
    // A node without a clock of its own boots in the past.
    let mut node = Node::new();
    node.run(0..10, &[])
        .restart(None, -9000)
        .run(-9000..-8990, &[])
        .run(500..501, &[]);
    assert_eq!(node.stored(), "NoReport 9..500");
}

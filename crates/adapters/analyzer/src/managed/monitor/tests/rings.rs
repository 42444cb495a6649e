//! An analyzer on a feed through shared memory.

use trawl_control::RingStatus;

use super::*;

fn on_rings() -> Fixture {
    let mut f = Fixture::new();
    f.facts.choice = FeedChoice::SharedMemory;
    f.facts.feed_status.as_mut().unwrap().rings = Some(RingStatus::default());
    f.run(2, read).expect(true, Running, "");
    f
}

fn rings(f: &mut Facts) -> &mut RingStatus {
    f.feed_status.as_mut().unwrap().rings.as_mut().unwrap()
}

/// Its own statistics stay as they are, as those of Suricata do after a burst.
fn read(f: &mut Facts) {
    feed(f);
    (rings(f).read, rings(f).oldest_unread_ns) = (f.feed_status.as_ref().unwrap().packets, None);
}

#[test]
fn thread_that_stops_reading_is_restarted_and_a_slow_one_is_not() {
    let mut f = on_rings();
    f.run(100, |f| {
        read(f);
        rings(f).oldest_unread_ns = Some(rings(f).read);
    });
    f.expect(true, Running, "");
    f.run(16, feed).expect(false, Failed, "stopped reading");
}

#[test]
fn daemon_that_does_not_answer_restarts_no_analyzer() {
    let mut f = on_rings();
    let polled_at = f.facts.polled_at;
    rings(&mut f.facts).oldest_unread_ns = Some(1);
    f.run(30, |f| {
        report(f);
        f.polled_at = polled_at;
    });
    assert_eq!(f.starts, 1);
}

#[test]
fn ring_without_a_reader_is_reported_on_a_quiet_link() {
    let mut f = on_rings();
    f.facts.unread_rings = 1;
    f.run(17, report)
        .expect(false, Degraded, "1 rings of its feed have no reader");
}

#[test]
fn restart_misses_only_what_the_ring_had_no_room_for() {
    let mut f = on_rings();
    f.run(1, crash).run(1, |f| {
        feed(f);
        *f.tap_packets.as_mut().unwrap() += 30;
        f.feed_status.as_mut().unwrap().dropped += 30;
    });
    f.run(2, read).expect(true, Running, "restarted");
    let losses = f.monitor.losses();
    assert_eq!(
        (losses.missed(), losses.feed_drops(), losses.read()),
        (Some(30), Some(0), Some(600))
    );
    f.run(1, |f| f.feed_status.as_mut().unwrap().dropped += 600)
        .expect(false, Degraded, "lost 50 %");
}

#[test]
fn packets_that_are_left_out_are_no_loss() {
    let mut f = on_rings();
    f.run(10, |f| {
        read(f);
        *f.tap_packets.as_mut().unwrap() += 900;
        *f.feed_status.as_mut().unwrap().filtered.get_or_insert(0) += 900;
    });
    f.expect(true, Running, "");
    let losses = f.monitor.losses();
    assert_eq!(
        (losses.missed(), losses.filtered(), losses.cut_off()),
        (Some(0), Some(9000), None)
    );
}

#[test]
fn encrypted_bulk_is_counted_apart_from_losses() {
    let mut f = on_rings();
    f.run(10, |f| {
        read(f);
        *f.tap_packets.as_mut().unwrap() += 900;
        *f.feed_status.as_mut().unwrap().encrypted.get_or_insert(0) += 900;
    });
    f.expect(true, Running, "");
    let losses = f.monitor.losses();
    assert_eq!(
        (losses.missed(), losses.encrypted(), losses.cut_off()),
        (Some(0), Some(9000), None)
    );
}

#[test]
fn wrong_checksums_are_counted_apart_from_losses() {
    let mut f = on_rings();
    f.run(10, |f| {
        read(f);
        *f.tap_packets.as_mut().unwrap() += 900;
        *f.feed_status.as_mut().unwrap().wrong_checksums.get_or_insert(0) += 900;
    });
    f.expect(true, Running, "");
    let losses = f.monitor.losses();
    assert_eq!((losses.missed(), losses.wrong_checksums()), (Some(0), Some(9000)));
}

#[test]
fn filter_in_the_content_that_discards_many_packets_degrades() {
    let mut f = on_rings();
    for (discarded, is_healthy, state, words) in
        [(5, true, Running, ""), (40, false, Degraded, "discarded 40 %")]
    {
        f.run(70, |f| {
            read(f);
            rings(f).discarded += discarded;
        });
        f.expect(is_healthy, state, words);
    }
    f.run(61, read).expect(true, Running, "");
}

#[test]
fn restart_for_new_content_that_outlasts_the_ring_is_reported() {
    let mut f = on_rings();
    f.run(1, |f| f.process = Process::Running { is_current: false });
    f.run(1, |f| f.feed_status.as_mut().unwrap().dropped += 30);
    f.run(2, read).expect(true, Running, "missed 30 packets");
    f.run(600, read).expect(true, Running, "");
}

/// A Zeek that has worked through half of the largest recorded burst, for a minute and without statistics.
fn zeek_in_a_burst() -> Fixture {
    let log = traffic::recorded("zeek/backlog/stats.log");
    let packets = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["pkts_proc"].as_u64();
    let burst = log.lines().filter_map(packets).max().unwrap();
    let mut f = on_rings();
    f.monitor.analyzer = Analyzer::Zeek;
    f.facts.feed_status.as_mut().unwrap().packets += burst;
    f.run(60, |f| {
        rings(f).read += burst / 120;
        rings(f).oldest_unread_ns = Some(rings(f).read);
    });
    f
}

#[test]
fn zeek_that_works_through_a_burst_is_behind_and_not_restarted() {
    let mut f = zeek_in_a_burst();
    f.expect(true, Running, "it is behind");
    f.run(1, read).expect(true, Running, "");
    assert_eq!(f.starts, 1);
}

#[test]
fn zeek_that_hangs_in_a_burst_is_restarted() {
    zeek_in_a_burst()
        .run(16, |_| {})
        .expect(false, Failed, "stopped reading");
}

#[test]
fn analyzer_that_keeps_up_without_statistics_is_restarted() {
    let mut f = on_rings();
    let reported = f.facts.logs.statistics_at;
    f.run(41, |f| {
        read(f);
        f.logs.statistics_at = reported;
    });
    f.expect(false, Failed, "wrote no statistics");
}

//! Each driver against a table of the counters that its source fills.

use proptest::prelude::*;
use trawl_fixtures::wait::blocking;

use super::drivers::{ANY_DRIVER, ROWS, Source, rows_of};
use super::tally::{Statistics, Tally};
use super::*;
use crate::sys::netlink::rtnetlink::LinkCounter::{self, Crc, Dropped, Fifo, Length, Missed};

const TICK: Duration = Duration::from_millis(200);

fn statistics(link: &[(LinkCounter, u64)], named: &[(&str, u64)]) -> Statistics {
    let mut fields = vec![0; 25];
    for (field, value) in link {
        fields[*field as usize] = *value;
    }
    Statistics {
        link: fields,
        carrier_changes: Some(1),
        names: named.iter().map(|(name, _)| (*name).to_owned()).collect(),
        values: named.iter().map(|(_, value)| *value).collect(),
        queue_overruns: None,
    }
}

fn start(driver: &str, first: &Statistics) -> Option<Tally> {
    rows_of(driver, true).find_map(|row| Tally::start(row, first))
}

/// What is measured on an interface with these counters of `ethtool -S`.
pub(crate) fn coverage_of(driver: &str, named: &[(&str, u64)]) -> Coverage {
    let first = statistics(&[], named);
    Coverage::new(&start(driver, &first).unwrap(), &first)
}

/// Total, full ring, oversize and CRC, after the counters have risen by these amounts from values of an earlier time.
fn counted(driver: &str, rise: &Statistics) -> [Option<u64>; 4] {
    let at = |share: u64| {
        let value = |rise: &u64| 1000 + share * rise;
        Statistics {
            link: rise.link.iter().map(value).collect(),
            values: rise.values.iter().map(value).collect(),
            queue_overruns: rise.queue_overruns.as_ref().map(value),
            ..rise.clone()
        }
    };
    let Some(mut tally) = start(driver, &at(0)) else {
        return [None; 4];
    };
    tally.add(&at(1), TICK);
    let NicReading {
        total,
        kinds,
        interruptions,
        ..
    } = tally.reading();
    assert_eq!(interruptions, 0);
    [total, kinds.full_ring, kinds.oversize, kinds.crc]
}

/// In the tables, 500 frames met a full ring and 100 a full port, 20 were too long, and 3 had a wrong CRC. The network
/// stack dropped 7000 that were captured.
const ALL: [Option<u64>; 4] = [Some(623), Some(600), Some(20), Some(3)];
const STACK: u64 = 7000;

#[test]
fn ice_counts_a_full_ring_as_dropped_and_does_not_measure_oversize() {
    let named = [
        ("rx_dropped", 500),
        ("rx_alloc_fail", 9),
        ("rx_oversize.nic", 20),
        ("rx_dropped.nic", 100),
        ("rx_crc_errors.nic", 3),
    ];
    let link = [(Dropped, 500 + STACK), (Crc, 3)];
    assert_eq!(
        counted("ice", &statistics(&link, &named)),
        [Some(623), Some(600), None, Some(3)]
    );
}

#[test]
fn i40e_is_counted_before_and_after_it_got_missed_errors() {
    let port = [("port.rx_crc_errors", 3), ("port.rx_oversize", 5)];
    let new = [
        ("rx_dropped", 15),
        ("rx_missed_errors", 500),
        ("veb.rx_discards", 9),
        ("port.rx_discards", 100),
    ];
    let link = [(Dropped, 15 + STACK), (Missed, 500), (Crc, 3)];
    assert_eq!(
        counted("i40e", &statistics(&link, &[&new[..], &port].concat())),
        ALL
    );
    let old = [("rx_dropped", 515), ("port.rx_dropped", 100)];
    let old = statistics(&[(Dropped, 515 + STACK)], &[&old[..], &port].concat());
    assert_eq!(counted("i40e", &old), [Some(623), None, None, Some(3)]);
}

#[test]
fn iavf_counts_only_a_full_ring() {
    let rise = statistics(
        &[(Dropped, 500 + STACK)],
        &[("rx_discards", 500), ("tx_discards", 9)],
    );
    assert_eq!(counted("iavf", &rise), [Some(500), Some(500), None, None]);
}

#[test]
fn ixgbe_counts_a_full_ring_only_by_name() {
    let named = [
        ("rx_dropped", STACK),
        ("rx_crc_errors", 3),
        ("rx_missed_errors", 100),
        ("rx_long_length_errors", 20),
        ("rx_no_dma_resources", 500),
    ];
    assert_eq!(
        counted("ixgbe", &statistics(&[(Missed, 100), (Crc, 3)], &named)),
        ALL
    );
}

#[test]
fn igb_and_igc_count_missed_frames_once() {
    let link = [
        (Dropped, STACK),
        (Fifo, 600),
        (Missed, 100),
        (Length, 20),
        (Crc, 3),
    ];
    for driver in ["igb", "igc"] {
        assert_eq!(counted(driver, &statistics(&link, &[])), ALL);
    }
}

#[test]
fn e1000e_and_tg3_count_in_the_link_statistics() {
    let link = [(Dropped, STACK), (Missed, 600), (Length, 20), (Crc, 3)];
    let named = [("rx_no_buffer_count", 9), ("rxbds_empty", 9)];
    for driver in ["e1000e", "tg3"] {
        assert_eq!(counted(driver, &statistics(&link, &named)), ALL);
    }
}

#[test]
fn mlx5_is_counted_alike_wherever_the_link_has_its_drops() {
    let named = [
        ("rx_oversize_pkts_sw_drop", 2),
        ("rx_xdp_drop", 9),
        ("rx_xsk_oversize_pkts_sw_drop", 3),
        ("rx_out_of_buffer", 500),
        ("rx_oversize_pkts_buffer", 5),
        ("rx_crc_errors_phy", 3),
        ("rx_oversize_pkts_phy", 10),
        ("rx_discards_phy", 100),
        ("rx_prio0_discards", 100),
        ("rx0_oversize_pkts_sw_drop", 2),
    ];
    for link in [
        &[(Dropped, 500)][..],
        &[(Missed, 500)],
        &[(Missed, 500), (Dropped, 100)],
    ] {
        assert_eq!(counted("mlx5_core", &statistics(link, &named)), ALL);
    }
}

#[test]
fn bnxt_without_port_counters_measures_only_a_full_ring() {
    let named = [
        ("[0]: rx_discards", 590),
        ("rx_total_oom_discards", 10),
        ("rx_fcs_err_frames", 3),
        ("rx_ovrsz_frames", 20),
    ];
    let link = [(Missed, 590), (Dropped, 10 + STACK)];
    assert_eq!(counted("bnxt_en", &statistics(&link, &named)), ALL);
    let function = counted("bnxt_en", &statistics(&link, &named[..2]));
    assert_eq!(function, [Some(600), Some(600), None, None]);
}

#[test]
fn r8169_is_counted_beyond_16_bits() {
    let at = |missed: u64| statistics(&[(Missed, missed % 65_536), (Length, 4), (Dropped, 4)], &[]);
    let mut tally = start("r8169", &at(0)).unwrap();
    (1..=10).for_each(|step| tally.add(&at(step * 30_000), TICK));
    let reading = tally.reading();
    assert_eq!((reading.total, reading.kinds.crc), (Some(300_000), None));
}

#[test]
fn ena_has_one_counter_for_all_causes() {
    let rise = statistics(&[(Dropped, 500)], &[]);
    assert_eq!(counted("ena", &rise), [Some(500), None, None, None]);
}

fn vmxnet3(out_of_buffers: &[u64]) -> Statistics {
    let queue = |lost: &u64| {
        [
            ("Rx Queue#", 0),
            ("  pkts rx OOB", *lost),
            ("     fcs", 1),
            ("     xdp drops", 9),
        ]
    };
    statistics(&[], &Vec::from_iter(out_of_buffers.iter().flat_map(queue)))
}

#[test]
fn vmxnet3_sums_counters_of_the_same_name() {
    let found = counted("vmxnet3", &vmxnet3(&[500, 0, 100]));
    assert_eq!(found, [Some(603), Some(600), None, Some(3)]);
}

#[test]
fn virtio_and_unknown_drivers_need_the_standard_queue_statistics() {
    for driver in ["virtio_net", "sfc", "bridge", ""] {
        let mut rise = statistics(&[(Dropped, STACK), (Missed, 5)], &[("rx_dropped", 5)]);
        assert_eq!(counted(driver, &rise), [None; 4]);
        rise.queue_overruns = Some(500);
        assert_eq!(counted(driver, &rise), [Some(500), Some(500), None, None]);
    }
}

#[test]
fn a_known_driver_without_its_counter_is_not_measured() {
    let rise = statistics(&[(Missed, 5)], &[("rx_missed_errors", 5)]);
    assert_eq!(counted("ixgbe", &rise), [None; 4]);
    assert!(start("igb", &Statistics::default()).is_none());
}

#[test]
fn veth_leaves_out_what_a_full_ring_refused() {
    let at = |dropped, refused| {
        let named = [
            ("rx_queue_0_drops", refused),
            ("rx_queue_0_xdp_drops", 2 * refused),
        ];
        statistics(&[(Dropped, dropped)], &named)
    };
    let mut tally = start("veth", &at(0, 0)).unwrap();
    // The second counter is read later than the first.
    for (dropped, refused, lost) in [(100, 104, 0), (220, 200, 20), (320, 309, 20), (330, 309, 21)] {
        tally.add(&at(dropped, refused), TICK);
        assert_eq!(tally.reading().total, Some(lost));
    }
}

#[test]
fn software_devices_of_a_node_lose_nothing_in_a_nic() {
    for driver in ["veth", "tun", "dummy", "loopback"] {
        let row = rows_of(driver, false).next().unwrap();
        let mut tally = Tally::start(row, &statistics(&[], &[])).unwrap();
        tally.add(&statistics(&[(Dropped, STACK)], &[]), TICK);
        assert_eq!((tally.reading().total, row.lag()), (Some(0), Duration::ZERO));
    }
}

#[test]
fn queues_that_come_and_go_change_no_total() {
    let mut tally = start("vmxnet3", &vmxnet3(&[10, 900])).unwrap();
    for (queues, total, interruptions) in [
        (&[15, 905][..], Some(10), 0),
        (&[15], Some(10), 1),
        (&[16], Some(11), 1),
        (&[16, 905, 4000], Some(11), 2),
        (&[], None, 3),
        (&[20], Some(11), 4),
        (&[21], Some(12), 4),
    ] {
        tally.add(&vmxnet3(queues), TICK);
        let reading = tally.reading();
        assert_eq!((reading.total, reading.interruptions), (total, interruptions));
    }
}

#[test]
fn a_reading_ages_until_it_is_not_measured() {
    let polled = Polled {
        reading: start("vmxnet3", &vmxnet3(&[1])).unwrap().reading(),
        at: Instant::now(),
        refresh: Duration::from_secs(2),
    };
    let fresh = polled.at(polled.at + Duration::from_secs(1));
    assert_eq!((fresh.total, fresh.age_ns), (Some(0), 3_000_000_000));
    assert_eq!(polled.at(polled.at + MAX_LOSS_LAG).total, None);
    assert!(ROWS.iter().all(|row| row.lag() + 5 * TICK < MAX_LOSS_LAG));
}

#[test]
fn the_thread_refreshes_the_reading_and_ends_with_its_owner() {
    const LOOPBACK_INDEX: u32 = 1;
    let reader = Reader::open(LOOPBACK_INDEX, false).unwrap();
    let mut losses = NicLosses::in_thread(reader, Duration::from_millis(5)).unwrap();
    let began = Instant::now();
    blocking::until_true("a later reading has come", || {
        let (elapsed, reading) = (began.elapsed(), losses.read());
        reading.total == Some(0) && u128::from(reading.age_ns) < elapsed.as_nanos()
    });
    drop(losses);
    blocking::until_true("the thread has ended", || {
        let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
        let mut names = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("comm")).ok());
        names.all(|name| name.trim() != "trawl-nic")
    });
}

#[test]
fn the_manual_has_each_row_with_its_counters() {
    let page = include_str!("../../../../../../docs/operate/nic-check.md");
    let table = page
        .lines()
        .skip_while(|line| !line.starts_with("| driver | kernels"));
    let lines = Vec::from_iter(table.skip(2).take_while(|line| line.starts_with('|')));
    assert_eq!(lines.len(), ROWS.len());
    for (line, row) in lines.iter().zip(ROWS) {
        let cells = Vec::from_iter(line.split('|').skip(1));
        let quoted = |cell: usize| Vec::from_iter(cells[cell].split('`').skip(1).step_by(2));
        assert_eq!(quoted(0).first().unwrap_or(&ANY_DRIVER), &row.driver);
        let lists = [&[row.full_ring, row.mixed].concat()[..], row.oversize, row.crc].map(<[_]>::to_vec);
        for (cell, counters) in (2..).zip(lists) {
            let names = Vec::from_iter(counters.iter().map(|counter| counter.source.name()));
            assert_eq!(quoted(cell), names, "{line}");
        }
        assert_eq!(
            cells[5].trim(),
            format!("{} s", row.lag().as_secs_f64()),
            "{line}"
        );
    }
}

fn any_statistics() -> impl Strategy<Value = Statistics> {
    let counters = ROWS.iter().flat_map(drivers::Row::counters);
    let named = counters.filter(|counter| matches!(counter.source, Source::Ethtool(_)));
    let names = Vec::from_iter(named.map(|counter| counter.source.name().replace('*', "0")));
    let value = || prop_oneof![0..100_u64, any::<u64>()];
    let named = prop::collection::vec((prop::sample::select(names), value()), 0..60);
    let link = prop::collection::vec(value(), 10..25);
    (link, named, prop::option::of(0..2_u32), prop::option::of(value())).prop_map(
        |(link, named, carrier_changes, queue_overruns)| Statistics {
            link,
            carrier_changes,
            names: named.iter().map(|(name, _)| name.clone()).collect(),
            values: named.iter().map(|(_, value)| *value).collect(),
            queue_overruns,
        },
    )
}

proptest! {
    #[test]
    fn totals_never_decrease_and_include_their_kinds(all in prop::collection::vec(any_statistics(), 2..6)) {
        for mut tally in ROWS.iter().filter_map(|row| Tally::start(row, &all[0])) {
            let mut before = 0;
            for statistics in &all[1..] {
                tally.add(statistics, TICK);
                let NicReading { total: Some(total), kinds, .. } = tally.reading() else { continue };
                let of_kinds: u64 = [kinds.full_ring, kinds.oversize, kinds.crc].into_iter().flatten().sum();
                prop_assert!(total >= before && total >= of_kinds);
                before = total;
            }
        }
    }

    #[test]
    fn counters_that_stand_still_or_vanish_are_no_loss(statistics in any_statistics()) {
        for mut tally in ROWS.iter().filter_map(|row| Tally::start(row, &statistics)) {
            for next in [&statistics, &Statistics::default(), &statistics, &statistics] {
                tally.add(next, TICK);
            }
            prop_assert_eq!(tally.reading().total, Some(0));
        }
    }
}

#[test]
fn only_a_driver_that_counts_xdp_drops_as_losses_forbids_the_cut() {
    let drivers = ["ena", "ice", "veth", "unknown"];
    assert_eq!(drivers.map(counts_xdp_drops), [true, false, false, false]);
}

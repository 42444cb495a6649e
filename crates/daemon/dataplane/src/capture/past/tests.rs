use proptest::prelude::*;

use super::*;

const ROOM: u64 = 100_000;

/// Whether it belongs to the event's flow, its size in the file, and its queue. Its stamp is its position, from 1.
type Packet = (bool, u64, usize);

fn frame(index: usize, is_of_flow: bool) -> Frame<'static> {
    Frame {
        bytes: if is_of_flow { &[1; 60] } else { &[0; 60] },
        wire_length: 60,
        stamp_ns: index as u64 + 1,
        unfinished_checksum: false,
    }
}

/// Which packets are kept when two queues survey those from `surveyed_from` on.
fn kept(packets: &[Packet], others_from_ns: u64, surveyed_from: usize) -> (Vec<bool>, Vec<Omission>) {
    let flow = trawl_filter::compile("ether[0] = 1").unwrap();
    let past = EventPast {
        flow,
        vlans: Vec::new(),
        others_from_ns,
        until_ns: u64::MAX,
    };
    let mut surveys = [(); 2].map(|()| Survey::new(&past, Budget::of(ROOM)));
    for (index, (is_of_flow, bytes, queue)) in packets.iter().enumerate().skip(surveyed_from) {
        surveys[*queue].add(&frame(index, *is_of_flow), *bytes);
    }
    let [mut survey, second] = surveys;
    survey.merge(second);
    let (plan, readers) = match surveyed_from {
        0 => (survey.plan(2, 0), 2),
        _ => (survey.plan_since(surveyed_from as u64 + 1), 1),
    };
    let omitted = Arc::<Omitted>::default();
    let mut filters = [(); 2].map(|()| PastFilter::new(&past, &plan, omitted.clone()));
    let kept = packets
        .iter()
        .enumerate()
        .map(|(index, (is_of_flow, bytes, queue))| {
            filters[queue % readers].keeps(&frame(index, *is_of_flow), *bytes)
        });
    (kept.collect(), omitted.list())
}

#[test]
fn oversized_flow_keeps_its_start_and_its_end() {
    let (kept, omissions) = kept(&[(true, 1000, 0); 200], 0, 0);
    assert_eq!(kept, [vec![true; 5], vec![false; 119], vec![true; 76]].concat());
    assert_eq!(
        (omissions[0].from_ns, omissions[0].until_ns, omissions[0].packets),
        (6, 125, Some(119))
    );
}

#[test]
fn reader_that_is_out_of_time_skips_to_the_surveyed_part() {
    let past = EventPast {
        flow: Filter::Everything,
        vlans: Vec::new(),
        others_from_ns: 90,
        until_ns: 100,
    };
    let omitted = Arc::<Omitted>::default();
    let mut filter = PastFilter::new(
        &past,
        &Survey::new(&past, Budget::of(ROOM)).plan_since(80),
        omitted.clone(),
    );
    assert!(filter.keeps(&frame(5, true), 100));
    filter.skip_to_newest(10);
    assert_eq!(
        [20, 85].map(|at| filter.keeps(&frame(at, true), 100)),
        [false, true]
    );
    let stated = omitted
        .list()
        .into_iter()
        .map(|omission| (omission.cause, omission.from_ns, omission.until_ns));
    assert_eq!(Vec::from_iter(stated), [(OmissionCause::ReadTimedOut, 10, 80)]);
}

#[test]
fn same_addresses_in_another_vlan_give_way_to_the_flow() {
    let past = EventPast {
        flow: Filter::Everything,
        vlans: vec![10],
        others_from_ns: 0,
        until_ns: u64::MAX,
    };
    let tagged = |id| [&[0; 12][..], &[0x81, 0, 0, id, 8, 0, 0x45], &[0; 45]].concat();
    let (own, other) = (tagged(10), tagged(20));
    let frames = Vec::from_iter((0..300).map(|index| Frame {
        bytes: if index == 100 { &own } else { &other },
        ..frame(index, true)
    }));
    let mut survey = Survey::new(&past, Budget::of(ROOM));
    frames.iter().for_each(|frame| survey.add(frame, 1000));
    let mut filter = PastFilter::new(&past, &survey.plan(1, 0), Arc::default());
    let kept = Vec::from_iter(frames.iter().map(|frame| filter.keeps(frame, 1000)));
    assert_eq!([0, 100, 299].map(|index| kept[index]), [false, true, true]);
}

proptest! {
    #[test]
    fn trigger_is_kept_and_every_omission_is_stated(
        mut packets in prop::collection::vec((any::<bool>(), 90..1600u64, 0..2usize), 1..400),
        others_from_ns in 0..200u64,
        surveyed_from in prop_oneof![Just(0), 1..400usize],
    ) {
        let surveyed_from = surveyed_from.min(packets.len());
        packets.push((true, 1500, 0));
        let (kept, omissions) = kept(&packets, others_from_ns, surveyed_from);
        let bytes = |counts: &dyn Fn(usize) -> bool| (0..packets.len()).filter(|at| counts(*at)).map(|at| packets[at].1).sum::<u64>();
        let is_wanted = |at: usize| packets[at].0 || at as u64 + 1 >= others_from_ns;
        prop_assert!(kept[packets.len() - 1]);
        prop_assert!(bytes(&|at| kept[at]) <= ROOM / 8 * 7);
        for (at, (is_of_flow, ..)) in packets.iter().enumerate() {
            let is_stated = omissions.iter().any(|omission| {
                (omission.cause == OmissionCause::NoRoomForEventFlow) == *is_of_flow
                    && (omission.from_ns..omission.until_ns).contains(&(at as u64 + 1))
            });
            prop_assert!(is_wanted(at) || !kept[at]);
            prop_assert!(!is_wanted(at) || kept[at] || is_stated);
        }
        if surveyed_from == 0 {
            prop_assert!(bytes(&is_wanted) > ROOM / 4 * 3 || omissions.is_empty());
            prop_assert!(bytes(&|at| packets[at].0) > ROOM / 8 * 7 || bytes(&|at| packets[at].0 && !kept[at]) == 0);
        }
    }
}

use super::*;

const TIME: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn at(seconds: i64) -> Timestamp {
    TIME + SignedDuration::from_secs(seconds)
}

fn group(kind: &str, peer: impl ToString, seconds: i64) -> Group {
    Group {
        first_id: String::new(),
        kind: kind.into(),
        name: String::new(),
        peer: peer.to_string(),
        count: 1,
        first: at(seconds),
        last: at(seconds),
        new_name: false,
        new_peer: false,
    }
}

#[test]
fn floods_displace_no_other_rule_peer_or_new_name() {
    let scan = (0..3000).map(|peer| group("signature 1", peer, 0));
    let crawl = (0..3000).map(|_| group("http", "busy", 0));
    let lookups = (0..3000).map(|name| Group {
        name: name.to_string(),
        ..group("dns", "resolver", 0)
    });
    let rare = [
        group("signature 2", "a", 590),
        group("http", "b", -590),
        Group {
            new_name: true,
            ..group("dns", "resolver", 500)
        },
    ];
    let chosen = choose(
        scan.chain(crawl).chain(lookups).chain(rare.clone()).collect(),
        TIME,
    );
    assert_eq!(chosen.len(), MAX_ENTRIES);
    assert!(rare.iter().all(|group| chosen.contains(group)));
}

#[test]
fn a_busy_host_gets_a_shorter_period() {
    let each_second = |count| Vec::from_iter((-600..600).map(|second| (at(second), count)));
    assert_eq!(reach(TIME, &each_second(40)), REACH);
    assert_eq!(reach(TIME, &each_second(1000)).as_secs(), 24);
    assert_eq!(reach(TIME, &each_second(u64::MAX)).as_secs(), 1);
}

use super::*;

const TIME: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn at(seconds: i64) -> Timestamp {
    TIME + SignedDuration::from_secs(seconds)
}

fn group(kind: &str, peer: impl ToString, seconds: i64) -> Group {
    Group {
        kind: kind.into(),
        peer: peer.to_string(),
        count: 1,
        first: at(seconds),
        last: at(seconds),
        ..Group::default()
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

fn probe(peer: u32, port: u16, seconds: i64) -> Group {
    Group {
        is_probe: true,
        service: Some(port),
        new_peer: true,
        ..group("connection  ", peer, seconds)
    }
}

#[test]
fn each_source_has_one_sweep_and_keeps_its_other_probes() {
    let block = (0..254).flat_map(|peer| [22, 445].map(|port| probe(peer, port, peer.into())));
    let inbound = (1..=100).map(|port| Group {
        source: Some([192, 0, 2, 9].into()),
        ..probe(900, port, -5)
    });
    let beacon = probe(999, 4444, 7);
    let folded = fold_sweeps(block.chain(inbound).chain([beacon.clone()]).collect(), 5000);
    let sweeps = folded[1..]
        .iter()
        .map(|row| (row.sweep.unwrap().to_string(), row.count, row.first, row.last));
    assert_eq!(folded[0], beacon);
    assert_eq!(
        Vec::from_iter(sweeps),
        [
            ("sweep of 254 addresses and 2 ports".into(), 508, at(0), at(253)),
            ("sweep of 100 ports".into(), 100, at(-5), at(-5))
        ]
    );
    let cut = fold_sweeps((0..50).map(|peer| probe(peer, 22, 0)).collect(), 50);
    assert_eq!(
        cut[0].sweep.unwrap().to_string(),
        "sweep of at least 50 addresses"
    );
}

#[test]
fn connections_with_data_go_before_new_probes() {
    let probes = (0..1000).map(|peer| probe(peer, peer as u16, 0));
    let uploads = (0..150).map(|peer| group("connection  ", peer, 590));
    let chosen = choose(probes.chain(uploads).collect(), TIME);
    assert_eq!(chosen.iter().filter(|group| !group.is_probe).count(), 150);
    assert_eq!(chosen.len(), MAX_ENTRIES);
}

#[test]
fn address_has_the_name_of_its_last_holder() {
    let lease = |fields| {
        let record = trawl_fixtures::observations::observation(
            1,
            TIME,
            serde_json::json!({"log": {"name": "dhcp", "fields": fields}}),
        );
        serde_json::from_value::<Observation>(record).unwrap()
    };
    let newest_first = serde_json::json!([
        {"dhcp": {"client_mac": "a", "assigned_ip": "192.0.2.1"}},
        {"dhcp": {"client_mac": "a", "assigned_ip": "0.0.0.0", "requested_ip": "192.0.2.1", "hostname": "Desk"}},
        {"dhcp": {"client_mac": "b", "assigned_ip": "192.0.2.2"}},
        {"dhcp": {"client_mac": "c", "assigned_ip": "192.0.2.2", "hostname": "gone"}},
        {"mac": "d", "assigned_addr": "192.0.2.3", "host_name": "printer"},
    ]);
    let mut names = names::Names::of(&[1, 2, 3].map(|host| [192, 0, 2, host].into()));
    names.add_leases(&Vec::from_iter(
        newest_first.as_array().unwrap().iter().map(lease),
    ));
    assert_eq!(
        serde_json::json!(names.finish()),
        serde_json::json!({
            "192.0.2.1": [{"name": "desk", "seen_in": ["dhcp"]}],
            "192.0.2.3": [{"name": "printer", "seen_in": ["dhcp"]}],
        })
    );
}

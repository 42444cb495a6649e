//! What a writer without the key can do to a flow.

use trawl_control::Authentication::{self, Authenticated, NotAuthenticated};

use super::*;

impl Node {
    fn authentication(&self, fingerprint: &str) -> Authentication {
        self.archive.flow_of(key(), fingerprint).unwrap().authentication
    }
}

#[test]
fn flow_from_before_the_key_opens_and_is_not_authenticated() {
    let mut node = Node::new();
    node.store_without_key(part(1, 60));
    node.store(SEVERE, 2..3, 60);
    for time in [Duration::ZERO, 2 * DAY] {
        node.pass(time);
        node.restart();
        assert_eq!(node.find(1).unwrap(), [part(1, 60)]);
        assert_eq!(node.authentication("1"), NotAuthenticated);
        assert_eq!(node.authentication("2"), Authenticated);
    }
}

#[test]
fn scan_has_flows_from_before_the_key_and_says_which() {
    let mut node = Node::new();
    node.store_without_key(part(1, 60));
    node.store(SEVERE, 2..3, 60);
    let (blocks, _) = node.archive.blocks_of(key(), &(0..9), HOUR, || true);
    let found = blocks.iter().map(|block| {
        (
            node.archive.parts_of(block).unwrap()[0].event_ns,
            block.is_authenticated(),
        )
    });
    let found = Vec::from_iter(found);
    assert_eq!(found, [(2, true), (1, false)]);
}

#[test]
fn packet_far_from_its_event_is_found_by_its_day() {
    const DAY_NS: u64 = 86_400_000_000_000;
    let (mut node, mut long) = (Node::new(), part(1, 60));
    long.records.push(&Packet {
        stamp_ns: 5 * DAY_NS + 7,
        wire_length: 1,
        queue: None,
        bytes: &[0],
    });
    node.store_without_key(long);
    let blocks = |day: u64| {
        node.archive
            .blocks_of(key(), &(day * DAY_NS..day * DAY_NS + 9), HOUR, || true)
            .0
            .len()
    };
    assert_eq!([4, 5, 6].map(blocks), [0, 1, 0]);
}

#[test]
fn claimed_flow_from_before_the_key_outlasts_eviction_and_stays_unauthenticated() {
    let (mut node, mut old) = (Node::new(), part(1, 50_000));
    old.add_claims([SEVERE, MINOR]);
    node.store_without_key(old.clone());
    node.store(MINOR, 2..3, 60);
    node.store(SEVERE, 100..400, 100_000);
    node.restart();
    assert!(!node.has(100) && !node.segments().iter().any(has_secret));
    assert_eq!(node.find(1).unwrap()[0].records, old.records);
    assert_eq!(
        ["1", "2"].map(|event| node.authentication(event)),
        [NotAuthenticated, Authenticated]
    );
}

#[test]
fn unauthenticated_source_marks_only_its_own_flow() {
    let mut node = Node::new();
    let marked = FlowPart {
        has_unauthenticated_source: true,
        ..part(2, 60)
    };
    node.store_parts(SEVERE, vec![part(1, 60), marked, part(3, 60)]);
    node.restart();
    assert_eq!(
        ["1", "2", "3"].map(|event| node.authentication(event)),
        [Authenticated, NotAuthenticated, Authenticated]
    );
}

#[test]
fn one_plain_part_or_event_beside_encrypted_ones_is_noticed() {
    let flow = part(1, 0).flow;
    for (added, fingerprint) in [
        (FlowPart { flow, ..part(2, 60) }, "1"),
        (FlowPart { flow, ..part(2, 60) }, "2"),
        (
            FlowPart {
                flow,
                period: 0..9,
                has_ended: true,
                ..FlowPart::default()
            },
            "1",
        ),
    ] {
        let mut node = Node::new();
        node.store(SEVERE, 1..2, 60);
        node.store_without_key(added);
        node.store_parts(SEVERE, vec![FlowPart { flow, ..part(3, 60) }]);
        assert_eq!(node.authentication(fingerprint), NotAuthenticated);
    }
}

#[test]
fn plain_replacement_is_noticed_under_any_name() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    fs::remove_file(&node.segments()[0]).unwrap();
    node.store_without_key(part(1, 66));
    assert_eq!(node.authentication("1"), NotAuthenticated);

    let plain = node.segments()[0].display().to_string();
    let with_key = format!("-{:016x}.segment", node.settings.key.current().unwrap().id());
    fs::rename(&plain, plain.replace(".segment", &with_key)).unwrap();
    node.restart();
    assert!(!node.has(1));
}

#[test]
fn segment_that_is_moved_to_another_tap_is_not_authenticated() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 60);
    let own = node.archive.state.lock().segments.values().next().unwrap().group;
    let other = group::Group {
        tap: TapKey(7),
        ..own
    };
    let [from, to] = [own, other].map(|group| node.settings.directory.join(group.to_string()));
    fs::rename(from, to).unwrap();
    node.restart();
    let moved = node.archive.flow_of(other.tap, "1").unwrap();
    assert_eq!(moved.authentication, NotAuthenticated);
}

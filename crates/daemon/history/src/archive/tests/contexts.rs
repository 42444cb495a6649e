//! The room of contexts in a full archive.

use super::*;

fn stored_context(node: &Node, number: u64) -> StoredContext {
    let flow = part(number, 0).flow;
    node.archive
        .context_of(key(), flow, &(0..u64::MAX), number)
        .unwrap()
}

#[test]
fn context_of_a_severe_alert_outlasts_any_noise() {
    let mut node = Node::new();
    node.store(ArchiveRule::CONTEXT, 1..30, 100_000);
    for (rule, first) in [(MINOR, 1000), (SEVERE, 2000), (ArchiveRule::MINOR_CONTEXT, 3000)] {
        node.store(rule, first..first + 200, 100_000);
    }
    assert!((1..30).all(|number| stored_context(&node, number).parts.len() == 1));
    assert!(node.status().bytes <= ArchiveSettings::MIN_BYTES);
}

#[test]
fn contexts_beyond_their_room_give_way_and_say_so() {
    let mut node = Node::new();
    node.store(ArchiveRule::CONTEXT, 1..100, 100_000);
    assert_eq!(stored_context(&node, 1).evicted, []);
    node.store(MINOR, 1000..1200, 100_000);
    node.restart();
    let oldest = stored_context(&node, 1);
    assert!(oldest.parts.is_empty() && oldest.evicted.iter().any(|period| period.contains(&1)));
    assert_eq!(stored_context(&node, 99).parts.len(), 1);
    assert!(node.has(1199));
    assert!(node.status().losses.iter().all(|loss| loss.rule == Some(MINOR)));
}

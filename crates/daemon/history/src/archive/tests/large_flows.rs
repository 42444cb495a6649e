//! Which parts are read of a flow that is too large for one export.

use super::*;

#[test]
fn cut_flow_keeps_its_start_and_both_sides_of_its_event() {
    let mut node = Node::new();
    node.settings.size = DiskSpace::Bytes(1 << 30);
    node.restart();
    // Eight of these reach the limit.
    let large = part(0, 8 << 20);
    for number in 0..14 {
        let (flow, records) = (large.flow, large.records.clone());
        node.store_parts(
            SEVERE,
            vec![FlowPart {
                flow,
                records,
                ..part(number * 10, 0)
            }],
        );
    }
    let flow = node.archive.flow_of(key(), "90").unwrap();
    let mut times = Vec::from_iter(flow.parts.iter().map(|part| part.event_ns));
    times.sort_unstable();
    assert_eq!(times, [0, 60, 70, 80, 90, 100, 110, 120]);
    assert!(flow.is_cut);
}

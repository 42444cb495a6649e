//! Alerts that name a tunnel, a single packet or nothing, and rules that need more than their flow.

use super::*;

impl Case {
    /// An archived alert on the last frame, with the outermost addresses and no ports.
    fn on_hosts(frames: &[Vec<u8>]) -> Self {
        let outer = Packets::of(frames.last().unwrap()).next().unwrap();
        let (addresses, protocol) = (outer.addresses().unwrap(), outer.protocol().unwrap());
        let mut case = Self::new(&[]);
        (case.frames, case.is_archived, case.spec.filter) = (frames.into(), true, None);
        case.event_ns = (frames.len() as u64 - 1) * MS;
        case.alert().filter = format!("src host {}", addresses[0]);
        case.alert().details = FlowDetails {
            flow: Some(TriggerFlow {
                addresses,
                protocol,
                ports: None,
            }),
            severity: Some(1),
            needs_other_flows: Some(false),
            ..FlowDetails::default()
        };
        case
    }

    #[track_caller]
    fn assert_found_without_remarks(&self) {
        let (verdict, mark) = self.verdict();
        assert!(
            verdict.finding == TriggerPacketFound && !verdict.has_remarks(),
            "{verdict}"
        );
        assert_eq!(mark.unwrap().0, self.frames.len() - 1);
    }
}

fn request() -> Vec<u8> {
    Conversation::IP4.frames(&[]).remove(REQUEST)
}

#[test]
fn tcp_and_fragments_inside_do_not_count_for_a_tunnel() {
    let mut frames = Conversation::IP4.frames(&[Encapsulation::Gre]);
    Case::on_hosts(&frames[2..3]).assert_found_without_remarks();
    let inner = frames[REQUEST].len() - Packets::of(&frames[REQUEST]).last().unwrap().network().len();
    for flags_and_offset in [[0x20, 0], [0, 9]] {
        frames[REQUEST][inner + 6..inner + 8].copy_from_slice(&flags_and_offset);
        let mut case = Case::on_hosts(&frames[..=REQUEST]);
        case.alert().details.flow_start_ns = Some(FIRST_PACKET_NS);
        case.assert_found_without_remarks();
    }
}

#[test]
fn alert_on_a_fragment_needs_no_other_fragment() {
    for fragment in fragments(&request()) {
        Case::on_hosts(&[fragment]).assert_found_without_remarks();
    }
}

#[test]
fn atomic_fragment_needs_no_other_fragment() {
    let [mut atomic, _] = fragments(&Conversation::IP6.frames(&[])[REQUEST]);
    atomic[57] = 0;
    let mut case = Case::on_hosts(&[atomic]);
    case.alert().details.flow_start_ns = Some(FIRST_PACKET_NS);
    assert_eq!(case.judge().0, TriggerPacketFound);
}

#[test]
fn packet_that_the_mirror_has_sliced_is_cut_short() {
    let mut case = Case::on_hosts(&[request()]);
    case.alert().details.flow_start_ns = Some(FIRST_PACKET_NS);
    case.frames[0].pop();
    assert!(
        case.verdict()
            .0
            .message
            .contains("; packets of the flow are cut short")
    );
}

#[test]
fn time_alone_identifies_only_a_frame_without_usable_addresses() {
    let mut case = Case::on_hosts(&[request()]);
    (case.alert().filter, case.alert().details.flow) = (String::new(), None);
    assert_eq!(case.judge(), (NotChecked, None));
    case.frames[0].pop();
    case.assert_found_without_remarks();
    let mut without_length = request();
    without_length[16..18].fill(0);
    let tagged = |count| {
        Conversation::IP4
            .frames(&vec![Encapsulation::Vlan; count])
            .remove(REQUEST)
    };
    for frame in [
        without_length,
        tagged(4),
        Conversation::IP4.frames(&[Encapsulation::Mpls]).remove(REQUEST),
    ] {
        case.frames = vec![frame];
        case.assert_found_without_remarks();
    }
    case.frames = vec![tagged(3)];
    assert_eq!(case.judge(), (NotChecked, None));
    case.frames = vec![request()];
    case.with_digest().assert_found_without_remarks();
}

#[test]
fn logged_copy_and_other_flows_are_named_in_a_full_verdict() {
    use OmissionCause::*;
    let mut case = Case::on_hosts(&Conversation::IP4.frames(&[])[..=REQUEST]);
    case.omissions = vec![
        OnlyFlowStarts,
        FlowLimit,
        NotArchived,
        SequenceGap,
        OpeningMissing,
        OnlyLoggedPacket,
    ];
    (case.lost, case.alert().details.needs_other_flows) = (1, Some(true));
    let (verdict, mark) = case.verdict();
    assert_eq!(mark, Some((REQUEST, format!("{COMMENT}: {LOGGED_COPY}"))));
    for words in [
        "the copy that the alert logged",
        "other flows, which the file may lack",
    ] {
        assert!(verdict.message.contains(words), "{verdict}");
    }
}

#[test]
fn export_whose_filter_dropped_a_packet_says_so() {
    let mut case = Case::on_hosts(&[request()]);
    case.filtered = 1;
    assert!(
        case.verdict()
            .0
            .message
            .contains("; the filter leaves out some packets of the flow")
    );
}

#[test]
fn unknown_rule_is_mentioned_without_a_remark() {
    let mut case = Case::on_hosts(&[request()]);
    case.alert().details.needs_other_flows = None;
    case.assert_found_without_remarks();
    assert!(
        case.verdict()
            .0
            .message
            .contains("not known whether the rule needs other flows")
    );
}

//! Everything that reads frames finds the same flow in them.

mod bad_headers;
mod erspan;
mod mirrors;
mod negations;
mod ports;
mod tunnels;
mod usual_frames;
mod variants;

use std::net::SocketAddr;
use std::sync::LazyLock;

use proptest::prelude::*;
use trawl_fixtures::encapsulations::{self, Conversation as Ends, Encapsulation};

use super::*;
use crate::{
    CachedVerdicts, Conversation, Filter, FilterSet, Flow, IndexKey, Options, compile, compile_with,
};

const INSIDE: Options = Options {
    literal: false,
    tunnels: true,
    tunnel_port: None,
};

fn outermost(text: &str) -> Filter {
    let options = Options {
        tunnels: false,
        ..INSIDE
    };
    compile_with(text, &options).unwrap().filter
}

fn inside(text: &str) -> Filter {
    compile_with(text, &INSIDE).unwrap().filter
}

fn keeps(filter: &Filter, frame: &[u8]) -> bool {
    filter.matches(frame, frame.len() as u32)
}

/// The verdicts of a filter, after asserting that a set which caches verdicts and the index agree with them.
fn verdicts(filter: &Filter, frames: &[Vec<u8>]) -> Vec<bool> {
    let (mut set, mut cached) = (FilterSet::new(vec![filter.clone(); 8]), CachedVerdicts::default());
    let judge = |frame: &Vec<u8>| {
        let (is_kept, mut keys) = (keeps(filter, frame), Vec::new());
        assert_eq!(
            set.matches(frame, frame.len() as u32, Some(&mut cached)).count(),
            8 * usize::from(is_kept)
        );
        IndexKey::visit(frame, |key| keys.push(key));
        assert!(!is_kept || filter.key_condition().is_satisfied_by(&|key| keys.contains(&key)));
        is_kept
    };
    frames.iter().map(judge).collect()
}

fn flow_filter(Ends { client, server }: Ends) -> Filter {
    let end = |end: SocketAddr| format!("host {} and tcp port {}", end.ip(), end.port());
    inside(&format!("{} and {}", end(client), end(server)))
}

/// Asserts that filter, index, flow and hash treat these frames as they treat the conversation without encapsulation.
fn assert_is_conversation(frames: &[Vec<u8>], ends: Ends, name: &str) {
    static FILTERS: LazyLock<[[Filter; 2]; 2]> = LazyLock::new(|| {
        [Ends::IP4, Ends::IP6].map(|ends| [ends, ends.with_client_port(40_001)].map(flow_filter))
    });
    let [own, other] = &FILTERS[usize::from(ends == Ends::IP6)];
    assert_eq!(frames.len(), 8, "{name}");
    for (frame, plain) in frames.iter().zip(ends.frames(&[])) {
        assert!(keeps(own, frame) && !keeps(other, frame), "{name}");
        let mut keys = Vec::new();
        IndexKey::visit(frame, |key| keys.push(key));
        assert!(
            own.key_condition().is_satisfied_by(&|key| keys.contains(&key)),
            "{name}"
        );
        assert_eq!(Flow::of(frame), Flow::of(&plain), "{name}");
        let [found, expected] = [frame, &plain].map(|frame| {
            let of = Conversation::of(frame);
            let segment = of
                .segment
                .map(|segment| (segment.tcp, segment.payload_bytes, segment.payload(frame)));
            (of.ip_addresses(), of.ports, of.protocol, of.is_fragment, segment)
        });
        assert_eq!(found, expected, "{name}");
        assert_eq!(problem(frame, frame.len() as u32), None, "{name}");
    }
}

fn nestings() -> impl Strategy<Value = Vec<Encapsulation>> {
    prop::collection::vec(prop::sample::select(&Encapsulation::ALL[..]), 0..6)
}

#[test]
fn finds_the_conversation_of_every_recorded_case() {
    for (name, frames) in encapsulations::cases() {
        let ends = if name == "6in4" { Ends::IP6 } else { Ends::IP4 };
        assert_is_conversation(&frames, ends, name);
    }
}

#[test]
fn finds_the_conversation_in_every_pair_of_encapsulations() {
    for outer in Encapsulation::ALL {
        for inner in Encapsulation::ALL {
            for ends in [Ends::IP4, Ends::IP6] {
                assert_is_conversation(
                    &ends.frames(&[outer, inner]),
                    ends,
                    &format!("{outer:?} {inner:?}"),
                );
            }
        }
    }
}

#[test]
fn skips_any_number_of_vlan_tags() {
    assert_is_conversation(
        &Ends::IP4.frames(&[Encapsulation::Vlan; 300]),
        Ends::IP4,
        "300 tags",
    );
}

#[test]
fn filter_without_tunnels_opens_no_encapsulation() {
    let filter = outermost("host 192.0.2.1 or host 2001:db8:1::1");
    for (name, frames) in encapsulations::cases() {
        assert!(!frames.iter().any(|frame| keeps(&filter, frame)), "{name}");
    }
}

#[test]
fn filter_that_tests_a_tag_finds_the_packet_behind_it() {
    let frame = &Ends::IP4.frames(&[Encapsulation::Vlan, Encapsulation::Pppoe])[0];
    assert!(keeps(
        &inside("vlan 100 and host 192.0.2.1 and tcp port 7000"),
        frame
    ));
    assert!(!keeps(&inside("vlan 101 and host 192.0.2.1"), frame));
    assert!(keeps(&inside("ether src 02:00:00:00:00:01 and tcp"), frame));
}

proptest! {
    #[test]
    fn finds_the_conversation_in_any_nesting(nesting in nestings(), ip6: bool) {
        let ends = if ip6 { Ends::IP6 } else { Ends::IP4 };
        assert_is_conversation(&ends.frames(&nesting), ends, "");
    }

    #[test]
    fn cached_verdicts_tell_the_flows_of_one_tunnel_apart(nesting in nestings()) {
        let flows = [1, 2, 3, 4, 5].map(|port| Ends::IP4.with_client_port(port));
        let (mut set, mut cached) = (FilterSet::new(flows.map(flow_filter).into()), CachedVerdicts::default());
        for (number, ends) in flows.iter().enumerate() {
            for frame in ends.frames(&nesting) {
                prop_assert_eq!(set.matches(&frame, frame.len() as u32, Some(&mut cached)).collect::<Vec<_>>(), [number]);
            }
        }
    }
}

#[test]
fn priority_tag_names_no_vlan() {
    let tagged = |ids: &[u16]| {
        let mut frame = Ends::IP4.frames(&[]).remove(0);
        frame.splice(
            12..12,
            ids.iter()
                .flat_map(|id| [0x8100, 0xa000 | id])
                .flat_map(u16::to_be_bytes),
        );
        frame
    };
    for (on_wire, in_alert, is_other) in [
        (&[0][..], &[0][..], false),
        (&[0, 0], &[0, 0], false),
        (&[0], &[7], false),
        (&[7], &[0], false),
        (&[7, 8], &[0, 7], false),
        (&[0, 8], &[0, 7], true),
    ] {
        assert_eq!(
            is_in_other_vlan(&tagged(on_wire), in_alert, None),
            is_other,
            "{on_wire:?} {in_alert:?}"
        );
    }
}

//! Tunnels on other ports than their defaults.

use Encapsulation::{Geneve, Teredo, Tzsp, Vxlan};

use super::*;

fn on_port(tunnel: Encapsulation, ends: Ends, port: u16) -> Vec<Vec<u8>> {
    let mut frames = ends.frames(&[tunnel]);
    for frame in &mut frames {
        frame[36..38].copy_from_slice(&port.to_be_bytes());
    }
    frames
}

#[test]
fn filter_opens_the_tunnel_on_the_port_of_its_alert() {
    let text = "host 192.0.2.1 and tcp port 40000";
    let options = Options {
        tunnel_port: Some(10_800),
        ..INSIDE
    };
    let filter = compile_with(text, &options).unwrap().filter;
    assert_eq!(
        verdicts(&filter, &trawl_fixtures::evidence::frames("vxlan-10800.pcap")),
        [true; 8]
    );
    for tunnel in [Vxlan, Geneve, Teredo, Tzsp] {
        let [own, other] = [40_000, 1].map(|port| on_port(tunnel, Ends::IP4.with_client_port(port), 10_800));
        assert_eq!(verdicts(&inside(text), &own), [false; 8]);
        assert_eq!(verdicts(&filter, &on_port(tunnel, Ends::IP4, 10_799)), [false; 8]);
        assert_eq!(unknown_tunnel_port(&own[0]), Some(10_800));
        let mut selection = crate::Selection::from(filter.clone());
        assert!(
            encapsulations::fragments(&own[3])
                .iter()
                .all(|part| selection.keeps(part, 100))
        );
        assert_eq!(
            verdicts(&filter, &[own, other].concat()),
            [[true; 8], [false; 8]].concat()
        );
    }
}

#[test]
fn geneve_with_long_options_is_not_taken_for_vxlan() {
    let mut frame = on_port(Geneve, Ends::IP4, 10_800).remove(0);
    frame[42] = 8;
    frame.splice(54..54, [0; 28]);
    let inner = Packets::of(&frame).with_tunnel_port(Some(10_800)).last().unwrap();
    assert_eq!(inner.ports(), Some([40_000, 7000]));
}

#[test]
fn configured_port_is_decoded_like_a_default_one() {
    configure_ports(&[10_801]);
    for tunnel in [Vxlan, Geneve, Tzsp] {
        let frames = on_port(tunnel, Ends::IP4, 10_801);
        assert_is_conversation(&frames, Ends::IP4, &format!("{tunnel:?}"));
        assert_eq!(verdicts(&outermost("tcp"), &frames), [tunnel == Tzsp; 8]);
        assert_eq!(unknown_tunnel_port(&frames[0]), None);
    }
}

use trawl_fixtures::encapsulations::Encapsulation::{Erspan, Tzsp, Vlan, Vxlan};
use trawl_fixtures::encapsulations::{Conversation, pcap};
use trawl_fixtures::{capture, evidence};

use super::*;
use crate::{LoadedManifest, SignatureCheck};

fn view(file: &[u8]) -> View {
    View::read("a.pcap".into(), file, None, |_| {}).unwrap()
}

fn recorded(name: &str) -> View {
    view(&std::fs::read(evidence::path(name)).unwrap())
}

#[track_caller]
fn assert_only_warning(view: &View, part: &str) {
    let warnings = view.file_warnings();
    assert!(warnings.len() == 1 && warnings[0].contains(part), "{warnings:?}");
}

#[test]
fn file_that_cannot_be_decoded_names_its_ether_type() {
    let plain = Conversation::IP4.frames(&[]);
    let macsec = |frame: &Vec<u8>| [&[2; 12][..], &[0x88, 0xe5, 0x0c, 0, 0, 0, 0, 1], &frame[12..]].concat();
    let wifi = |frame: &Vec<u8>| [&[8, 1][..], &[0; 22], &[0xaa, 0xaa, 3, 0, 0, 0], &frame[12..]].concat();
    assert_only_warning(
        &view(&pcap(&Vec::from_iter(plain.iter().map(macsec)))),
        "EtherType 0x88e5",
    );
    assert_only_warning(&view(&pcap(&Vec::from_iter(plain.iter().map(wifi)))), "Wi-Fi");
}

fn pick(frames: &[Vec<u8>], numbers: &[usize]) -> Vec<Vec<u8>> {
    numbers.iter().map(|number| frames[*number].clone()).collect()
}

#[test]
fn names_a_one_way_a_cut_and_a_doubled_mirror() {
    for (name, warning, field, count) in [
        (
            "mirror-one-way.pcap",
            "one direction is missing from 1 of 1",
            "oneWayConnections",
            1,
        ),
        (
            "mirror-sliced.pcap",
            "frames were cut at 128 bytes before the sensor",
            "slicedFrames",
            1,
        ),
        (
            "mirror-twice.pcap",
            "8 of 16 frames are duplicates;",
            "duplicateFrames",
            8,
        ),
    ] {
        assert_only_warning(&recorded(name), warning);
        assert_eq!(recorded(name).json(1)["mirrorFaults"][field], count);
    }
}

#[test]
fn finds_either_missing_direction_also_in_remote_mirrors() {
    for nesting in [&[][..], &[Tzsp], &[Erspan], &[Vxlan]] {
        for side in [[1, 4, 6], [3, 5, 7]] {
            let frames = pick(&Conversation::IP6.frames(nesting), &side);
            assert_only_warning(&view(&pcap(&frames)), "one direction is missing");
        }
    }
}

#[test]
fn states_the_cut_length_of_the_mirrored_frame() {
    let mut frames = Conversation::IP4.frames(&[Erspan]);
    frames[3].truncate(50 + 60);
    frames[3][17] = 50 + 60 - 14;
    assert_only_warning(&view(&pcap(&frames)), "cut at 60 bytes");
}

#[test]
fn finds_copies_from_both_sides_of_a_router() {
    let mut routed = Conversation::IP4.frames(&[Vlan]);
    routed.iter_mut().for_each(|frame| frame[26] -= 1);
    let pairs = Conversation::IP4.frames(&[]).into_iter().zip(routed);
    let frames: Vec<_> = pairs.flat_map(<[_; 2]>::from).collect();
    assert_only_warning(&view(&pcap(&frames)), "8 of 16 frames are duplicates, 8 of them");
}

#[test]
fn ordinary_traffic_is_no_fault() {
    let (plain, tagged) = (Conversation::IP4.frames(&[]), Conversation::IP4.frames(&[Vlan]));
    let scan = |probe: usize| {
        Vec::from_iter((0..90).map(|n| {
            Conversation::IP4
                .with_client_port(1 + n % 30)
                .frames(&[])
                .remove(probe)
        }))
    };
    let mut snaplen = pcap(&evidence::frames("mirror-sliced.pcap")[4..5]);
    snaplen[36..40].copy_from_slice(&1454u32.to_le_bytes());
    for (what, file) in [
        ("SYN scan", pcap(&scan(0))),
        ("backscatter", pcap(&scan(1))),
        ("ACK scan", pcap(&scan(2))),
        ("dead peer", pcap(&pick(&plain, &[2, 3, 3, 3]))),
        (
            "retransmissions",
            pcap(&pick(&plain, &[0, 1, 2, 3, 3, 3, 4, 4, 5, 6, 7])),
        ),
        (
            "one datagram many times",
            pcap(&pick(&evidence::frames("bulk.pcap"), &[0; 50])),
        ),
        (
            "tag in one direction",
            pcap(&[pick(&plain, &[0, 2, 3, 5]), pick(&tagged, &[1, 4, 6])].concat()),
        ),
        ("snaplen", snaplen),
    ] {
        assert_eq!(view(&file).warnings(), [""; 0], "{what}");
    }
    for name in ["scan", "sweep", "idle-connection", "two-vlans", "tzsp", "esp"] {
        assert_eq!(recorded(&format!("{name}.pcap")).warnings(), [""; 0], "{name}");
    }
}

#[test]
fn direction_that_the_filter_removed_is_no_fault() {
    for (filter, is_fault) in [
        ("host 192.0.2.1 and not port 22", true),
        (
            "tcp and ((src host 192.0.2.1 and dst port 7000) or (dst host 192.0.2.1 and src port 7000))",
            true,
        ),
        ("src host 192.0.2.1", false),
        ("src net 192.0.2.0/24 and not dst net 192.0.2.0/24", false),
        ("tcp[2:2] = 7000", false),
    ] {
        let mut manifest = capture::manifest("a", "b", "c", &capture::pcapng(1));
        (manifest.filter, manifest.expansion) = (Some(filter.into()), None);
        let mut view = recorded("mirror-one-way.pcap");
        let mut unsigned = self::view(&capture::pcapng(1));
        unsigned.tally = recorded("mirror-one-way.pcap").tally;
        unsigned.measured.salvageable.interfaces[0].filter = Some(filter.into());
        assert_eq!(unsigned.one_way().is_some(), is_fault, "{filter}");
        view.claim = Some(LoadedManifest {
            manifest,
            path: "a".into(),
            signature: SignatureCheck::NotSigned,
        });
        assert_eq!(view.one_way().is_some(), is_fault, "{filter}");
    }
}

#[test]
fn shows_each_vlan_as_a_flow_of_its_own() {
    let view = recorded("two-vlans.pcap");
    let table = view.flows(9);
    assert_eq!(table.columns[7], "VLAN");
    assert_eq!(
        Vec::from_iter(table.rows.iter().map(|row| &row[7])),
        ["10", "30", "20"]
    );
    assert_eq!(view.json(9)["flows"][2]["vlans"], json!([20]));
}

#[test]
fn shows_the_flow_in_tzsp_and_names_unknown_tunnel_ports() {
    assert_eq!(
        recorded("tzsp.pcap").flows(9).rows[0][..4],
        ["TCP", "192.0.2.1:40000", "198.51.100.1:80", "8"]
    );
    assert_only_warning(&recorded("vxlan-10800.pcap"), "--tunnel-port 10800");
}

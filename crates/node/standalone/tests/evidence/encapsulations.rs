//! Real Suricatas raise each alert once, in every encapsulation that Trawl decodes and in every pair of them.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use trawl_filter::TzspUnwrapper;
use trawl_filter::decode::{Header, Packets};
use trawl_fixtures::encapsulations::Encapsulation::{self, *};
use trawl_fixtures::encapsulations::{Conversation, MARK, fragments, pcap};
use trawl_inspection::Frame;
use trawl_inspection::tunnels::Tunnels;

/// Trawl's configuration has no such section. The others are Suricata's stock file, and a site's own ports.
const DECODERS: [&str; 3] = [
    "",
    "decoder: {teredo: {enabled: true, ports: 3544}, vxlan: {enabled: true, ports: 4789}}",
    "decoder: {vxlan: {enabled: true, ports: '[4789,8472]'}}",
];

/// The events of a header that Suricata cannot decode.
const EVENTS: [&str; 12] = [
    "ethernet.unknown_ethertype",
    "vlan.unknown_type",
    "vlan.too_many_layers",
    "vntag.unknown_type",
    "vxlan.unknown_payload_type",
    "geneve.unknown_payload_type",
    "gre.version1_wrong_protocol",
    "mpls.unknown_payload_type",
    "ipv4.wrong_ip_version",
    "ipv4.trunc_pkt",
    "ipv6.wrong_ip_version",
    "too_many_layers",
];

/// A new header does not compile without a fixture.
fn fixture(header: Header) -> Encapsulation {
    match header {
        Header::Ethernet | Header::Vlan => Vlan,
        Header::VnTag => VnTag,
        Header::ETag => ETag,
        Header::SecurityGroupTag => SecurityGroupTag,
        Header::TimeTag => TimeTag,
        Header::Pbb => Pbb,
        Header::FabricPath => FabricPath,
        Header::Llc => Snap,
        Header::Mpls => Mpls,
        Header::Pppoe | Header::Ppp => Pppoe,
        Header::Nsh => Nsh,
        Header::Wlan => Wlan,
        Header::Ip => InIp4,
        Header::Gre => Gre,
        Header::Erspan1 => Erspan1,
        Header::Erspan2 => Erspan,
        Header::Erspan3 => Erspan3,
        Header::Tzsp => Tzsp,
        Header::Vxlan => Vxlan,
        Header::Geneve => Geneve,
        Header::Gtp => Gtp,
        Header::Teredo => Teredo,
        Header::Ayiya => Ayiya,
    }
}

fn headers(encapsulation: Encapsulation) -> Vec<Header> {
    let (frames, mut all) = (Conversation::IP4.frames(&[encapsulation]), Vec::new());
    let mut packets = Packets::of(&frames[0]);
    while packets.next_with_headers(|header, _| all.push(header)).is_some() {}
    all
}

#[test]
fn each_header_is_in_its_fixture() {
    for header in Encapsulation::ALL.into_iter().flat_map(headers) {
        assert!(headers(fixture(header)).contains(&header), "{header:?}");
    }
}

/// The frames of each conversation with its name, by the client's port.
fn conversations() -> BTreeMap<u16, (String, Vec<Vec<u8>>)> {
    let mut nestings = vec![vec![Vlan; 5], vec![Vxlan; 7], vec![Gre; 9], vec![InIp6; 12]];
    for outer in Encapsulation::ALL {
        nestings.push(vec![outer]);
        nestings.extend(Encapsulation::ALL.map(|inner| vec![outer, inner]));
    }
    // A mirrored frame of TZSP cannot be told from the carrier that is passed on once a minute.
    nestings.retain(|nesting| nesting != &[Tzsp, Tzsp]);
    let (mut all, mut ports) = (BTreeMap::new(), 10_000..);
    for ends in [Conversation::IP4, Conversation::IP6] {
        for (nesting, port) in nestings.iter().zip(&mut ports) {
            let name = format!("{} in {nesting:?}", ends.client.ip());
            all.insert(port, (name, ends.with_client_port(port).frames(nesting)));
        }
    }
    for (tunnel, port) in [Gtp, Vxlan, LinuxVxlan, Erspan3, InIp4].into_iter().zip(ports) {
        let mut frames = Conversation::IP4.with_client_port(port).frames(&[tunnel]);
        let parts = fragments(&frames[3]);
        frames.splice(3..4, parts);
        all.insert(port, (format!("fragments of {tunnel:?}"), frames));
    }
    all
}

fn unwrapped<'a>(frames: impl Iterator<Item = &'a Vec<u8>>) -> Vec<Vec<u8>> {
    let (mut tzsp, mut tunnels, mut all) = (TzspUnwrapper::default(), Tunnels::default(), Vec::new());
    for frame in frames {
        let unwrapped = tzsp.push(frame, 0);
        let original = unwrapped.keeps_original.then_some(&frame[..]);
        for bytes in original
            .into_iter()
            .chain(unwrapped.mirrored.map(|frame| frame.bytes))
        {
            let frame = Frame {
                bytes,
                wire_length: bytes.len() as u32,
                stamp_ns: 0,
            };
            tunnels.push(frame, |frame, _| all.push(frame.bytes.to_vec()));
        }
    }
    all
}

fn check(suricata: &str, events: &[&str]) {
    let conversations = conversations();
    // With `dsize`, the rule tests packets and not the stream, so a second copy raises a second alert.
    let mut rules =
        format!("alert tcp any any -> any 7000 (msg:\"mark\"; dsize:>0; content:\"{MARK}\"; sid:1;)\n");
    for (event, sid) in events.iter().zip(2..) {
        rules +=
            &format!("alert pkthdr any any -> any any (msg:\"{event}\"; decode-event:{event}; sid:{sid};)\n");
    }
    let file = pcap(&unwrapped(conversations.values().flat_map(|(_, frames)| frames)));
    for decoder in DECODERS {
        let root = tempfile::tempdir().unwrap();
        let config =
            format!("%YAML 1.1\n---\noutputs: [{{fast: {{enabled: yes, filename: fast.log}}}}]\n{decoder}\n");
        for (name, bytes) in [
            ("in.pcap", &file[..]),
            ("rules", rules.as_bytes()),
            ("yaml", config.as_bytes()),
        ] {
            fs::write(root.path().join(name), bytes).unwrap();
        }
        let output = Command::new(suricata)
            .args("--runmode=single --init-errors-fatal -c yaml -S rules -r in.pcap -l .".split(' '))
            .current_dir(root.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let log = fs::read_to_string(root.path().join("fast.log")).unwrap();
        let mut counts = BTreeMap::<u16, usize>::new();
        for line in log.lines() {
            assert!(line.contains("] mark ["), "{decoder}: {line}");
            let (source, _) = line.split_once(" -> ").unwrap();
            *counts
                .entry(source.rsplit(':').next().unwrap().parse().unwrap())
                .or_default() += 1;
        }
        let counted = conversations
            .iter()
            .map(|(port, (name, _))| (name, counts.get(port)));
        let wrong = Vec::from_iter(counted.filter(|(_, count)| *count != Some(&1)));
        assert!(wrong.is_empty(), "{decoder}: {wrong:?}");
    }
}

#[test]
fn suricata_7_alerts_once_in_every_encapsulation() {
    // Only Suricata 8 has the first event.
    check("suricata", &EVENTS[1..]);
}

#[test]
fn suricata_8_alerts_once_in_every_encapsulation() {
    check(
        &std::env::var("TRAWL_SURICATA_8").expect("dev/test sets TRAWL_SURICATA_8"),
        &EVENTS,
    );
}

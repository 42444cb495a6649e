use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use axum::extract::Query;
use proptest::collection::vec;
use proptest::prelude::*;
use trawl_pcapng::write::{self, FileHeader};

use super::*;
use crate::pages::markup::{link, rows};
use crate::pages::transcript;

#[derive(Clone, Debug)]
struct Frame {
    protocol: u8,
    ends: [(IpAddr, u16); 2],
    vlan: Option<u16>,
    payload: usize,
}

impl Frame {
    fn udp(client: u32, port: u16) -> Self {
        let address = |number| Ipv4Addr::from(0x0a00_0000 + number).into();
        Self {
            protocol: 17,
            ends: [(address(client), 40_000), (address(0), port)],
            vlan: None,
            payload: 12,
        }
    }

    fn bytes(&self) -> Vec<u8> {
        let length = 20 + self.payload as u16;
        let network = match self.ends.map(|end| end.0) {
            [IpAddr::V4(from), IpAddr::V4(to)] => {
                let head = [0, 0, 0, 0, 64, self.protocol, 0, 0];
                [
                    &[8, 0, 0x45, 0][..],
                    &(20 + length).to_be_bytes(),
                    &head,
                    &from.octets(),
                    &to.octets(),
                ]
                .concat()
            }
            [IpAddr::V6(from), IpAddr::V6(to)] => {
                let head = [0x86, 0xdd, 0x60, 0, 0, 0];
                [
                    &head[..],
                    &length.to_be_bytes(),
                    &[self.protocol, 64],
                    &from.octets(),
                    &to.octets(),
                ]
                .concat()
            }
            _ => unreachable!("one family"),
        };
        // A header that is valid for both UDP and TCP.
        let mut transport = [self.ends[0].1, self.ends[1].1, length, 0, 0, 0, 0x5010]
            .map(u16::to_be_bytes)
            .concat();
        transport.resize(length.into(), 0);
        let tag = self.vlan.map(|id| [0x8100, id].map(u16::to_be_bytes).concat());
        [vec![2; 12], tag.unwrap_or_default(), network, transport].concat()
    }
}

fn read(frames: impl IntoIterator<Item = Frame>) -> (Vec<u8>, View) {
    let mut file = write::header(&FileHeader::default());
    for (number, frame) in (1..).zip(frames) {
        let frame = frame.bytes();
        write::packet_head(
            &mut file,
            number * 1_000_000,
            frame.len(),
            frame.len() as u32,
            None,
        );
        file.extend(&frame);
        write::packet_tail(&mut file, frame.len(), None);
    }
    let view = View::read("f".into(), &file[..], None, |_| {}).unwrap();
    (file, view)
}

fn open(address: &str, view: Option<&View>, file: &dyn Capture) -> (StatusCode, String) {
    let Query(query) = Query::try_from_uri(&format!("/{address}").parse().unwrap()).unwrap();
    let (status, page) = transcript::content(&query, None, view, file, &[]);
    (status, page.0)
}

fn search(text: &str) -> String {
    format!("transcript?name=&list=true&q={}", html::encode(text))
}

/// The rows of all pages. A page without VLANs lacks that column, so the rows lack its dashes.
fn all_rows(text: &str, view: Option<&View>, file: &dyn Capture) -> Vec<Vec<String>> {
    let (mut all, mut address) = (Vec::new(), Some(search(text)));
    while let Some(current) = address {
        let (status, page) = open(&current, view, file);
        assert_eq!(status, StatusCode::OK, "{page}");
        assert!(rows(&page).len() <= PAGE_SIZE);
        all.extend(rows(&page));
        address = link(&page, "Next page");
    }
    all.iter_mut().for_each(|row| row.retain(|cell| cell != "-"));
    all
}

fn any_frame() -> impl Strategy<Value = Frame> {
    let end = (1..20_u8, prop::sample::select(vec![1, 11, 80, 8080, 65535]));
    let protocol = prop::sample::select(vec![6, 17, 17, 1, 2, 50]);
    let vlan = prop::option::weighted(0.2, 10..12_u16);
    (protocol, [end.clone(), end], any::<bool>(), vlan, 0..3_usize).prop_map(
        |(protocol, ends, is_ipv6, vlan, payload)| {
            let address = |host: u8| match is_ipv6 {
                true => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, host.into()).into(),
                false => IpAddr::from([192, 0, 2, host]),
            };
            Frame {
                protocol,
                ends: ends.map(|(host, port)| (address(host), port)),
                vlan,
                payload,
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn all_pages_together_are_the_whole_list(frames in vec(any_frame(), 0..400)) {
        let (file, view) = read(frames.iter().chain(frames.iter().step_by(3)).cloned());
        let mut whole = rows(&table("", &view.flows(usize::MAX), Some(&TranscriptQuery::default())).0);
        whole.iter_mut().for_each(|row| row.retain(|cell| cell != "-"));
        prop_assert_eq!(&all_rows("", Some(&view), &file), &whole);
        let mut from_file = all_rows("", None, &file);
        from_file.sort();
        whole.sort();
        prop_assert_eq!(from_file, whole);
    }

    #[test]
    fn each_shown_value_finds_its_flow(frames in vec(any_frame(), 1..12)) {
        let (file, view) = read(frames);
        for row in all_rows("", Some(&view), &file) {
            let ends = row[1..3].iter().filter_map(|end| end.parse::<SocketAddr>().ok());
            let parts = ends.flat_map(|end| [end.ip().to_string(), end.port().to_string()]);
            let cells = row[..3].iter().chain(row.iter().filter(|cell| cell.starts_with("VLAN"))).cloned();
            for text in cells.chain(parts).chain([row[..3].join("\t")]) {
                for view in [Some(&view), None] {
                    prop_assert!(all_rows(&text, view, &file).contains(&row), "{text}: {row:?}");
                }
            }
        }
    }
}

#[test]
fn flows_beyond_those_in_memory_are_listed() {
    let (file, view) =
        read((1..=70_000).map(|client| Frame::udp(client, if client % 500 == 1 { 53 } else { 123 })));
    assert_eq!(view.flow_count(), None);
    let clients = all_rows("53", Some(&view), &file)
        .into_iter()
        .map(|row| row[1].clone());
    let expected = (1..=70_000)
        .step_by(500)
        .map(|client| SocketAddr::from(Frame::udp(client, 0).ends[0]).to_string());
    assert_eq!(Vec::from_iter(clients), Vec::from_iter(expected));
}

#[test]
fn transcript_of_an_alert_says_that_its_rule_is_missing() {
    let (file, view) = read([Frame::udp(1, 53)]);
    let address = "transcript?flow=53&id=7&message=query&time=1970-01-01T00:00:00Z";
    let (_, page) = open(address, Some(&view), &file);
    assert!(
        page.contains("the rule could not be taken from the record"),
        "{page}"
    );
}

#[test]
fn chooser_takes_a_port_and_lists_every_flow_with_it() {
    let (file, view) = read((1..=77).map(|client| Frame::udp(client, if client < 77 { 53 } else { 123 })));
    let open = |address: &str| open(address, Some(&view), &file);
    assert_eq!(rows(&open("transcript").1).len(), 77);
    let (_, several) = open("transcript?flow=53");
    assert_eq!(BTreeSet::from_iter(rows(&several)).len(), 76);
    assert!(several.contains("76 of 77 flows"), "{several}");
    assert!(
        open(&link(&several, "Transcript").unwrap())
            .1
            .contains(">10.0.0.1:40000</span>")
    );
    let (_, only) = open("transcript?flow=123");
    assert!(
        only.contains(">10.0.0.77:40000</span>") && !only.contains("Trigger"),
        "{only}"
    );
    assert!(
        open(&search("80"))
            .1
            .contains("0 of 77 flows with <code>80</code>")
    );
    for address in [search("10.0.0.300"), search("<b>"), search("") + "&after=x"] {
        let (status, page) = open(&address);
        assert!(
            status == StatusCode::UNPROCESSABLE_ENTITY && !page.contains("<b>"),
            "{page}"
        );
    }
}

#[test]
fn switching_to_hex_keeps_the_place() {
    let (file, view) = read((0..1500).map(|_| Frame::udp(1, 53)));
    let open = |address: &str| open(address.split('#').next().unwrap(), Some(&view), &file).1;
    let hex = open(&link(&open("transcript?page=3"), "Hex").unwrap());
    let (before, _) = hex.split_once("id=\"place\"").expect("anchor");
    assert!(
        before.rsplit_once("<h3>").unwrap().1.contains("packet 1001,"),
        "{before}"
    );
    assert!(open(&link(&hex, "Text").unwrap()).contains("Page 3"));
}

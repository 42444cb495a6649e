use std::net::SocketAddr;

use tempfile::NamedTempFile;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation};
use trawl_pods::Assignment;

use super::*;

const PACKETS: [(u64, &str, &str); 5] = [
    (5, "10.244.0.3", "192.0.2.1"),
    (15, "10.244.0.1", "10.244.0.2"),
    (25, "10.244.0.1", "10.244.0.2"),
    (26, "fd00::1", "fd00::9"),
    (27, "10.244.0.3", "10.244.0.4"),
];

fn table() -> PodTable {
    let (mut table, at) = (PodTable::default(), |second| {
        Timestamp::from_second(second).unwrap()
    });
    for (address, pod, from, until) in [
        ("10.244.0.1", "shop/web", 0, None),
        ("fd00::1", "shop/web", 0, None),
        ("10.244.0.2", "shop/old", 0, Some(20)),
        ("10.244.0.2", "shop/new", 20, None),
        ("10.244.0.3", "shop/late", 8, None),
        ("10.244.0.4", "shop/gone", 0, Some(20)),
        ("10.244.0.4", "shop/db", 20, None),
        ("10.244.0.5", "shop/silent", 0, None),
    ] {
        table.insert(Assignment {
            address: address.parse().unwrap(),
            pod: pod.parse().unwrap(),
            from: at(from),
            until: until.map(at),
        });
    }
    table.confirm(at(10)..=at(30));
    table
}

/// The checked file, and its comments.
fn named(table: &Result<PodTable, String>, room: u64) -> (NamedTempFile, Vec<String>) {
    let mut bytes = write::header(&write::FileHeader::default());
    for (second, source, destination) in PACKETS {
        let [client, server] =
            [source, destination].map(|address| SocketAddr::new(address.parse().unwrap(), 9));
        let frame = Conversation { client, server }
            .frames(&[Encapsulation::Vxlan])
            .remove(0);
        write::packet_head(
            &mut bytes,
            second * 1_000_000_000,
            frame.len(),
            frame.len() as u32,
            None,
        );
        bytes.extend(&frame);
        write::packet_tail(&mut bytes, frame.len(), None);
    }
    let (mut file, max_size) = (NamedTempFile::new().unwrap(), bytes.len() as u64 + room);
    std::fs::write(&file, bytes).unwrap();
    add(file.as_file(), table, None, max_size).unwrap();
    let measured = crate::capture_file::measure(file.as_file_mut()).unwrap().measured;
    assert!(measured.size_bytes <= max_size);
    let contents = measured.contents.unwrap();
    assert_eq!(contents.packets, PACKETS.len() as u64);
    (file, contents.comments)
}

#[test]
fn file_has_only_names_that_hold_for_every_packet() {
    let (file, comments) = named(&Ok(table()), 1 << 20);
    let names = [
        ("10.244.0.1", "shop/web"),
        ("10.244.0.4", "shop/db"),
        ("fd00::1", "shop/web"),
    ];
    let (block, _) = write::name_resolution(
        &names.map(|(address, pod)| (address.parse().unwrap(), pod.into())),
        999,
    );
    assert!(
        std::fs::read(file)
            .unwrap()
            .windows(block.len())
            .any(|bytes| bytes == block)
    );
    assert_eq!(
        comments,
        [
            "trawl pods addresses named: 3; addresses with several or unknown pods: 2; packets from times when pods were not watched: 1",
            "trawl pods 10.244.0.2 from 1970-01-01T00:00:15.000Z to 1970-01-01T00:00:15.000Z: shop/old",
            "trawl pods 10.244.0.2 from 1970-01-01T00:00:25.000Z to 1970-01-01T00:00:25.000Z: shop/new",
            "trawl pods 10.244.0.3 from 1970-01-01T00:00:27.000Z to 1970-01-01T00:00:27.000Z: shop/late",
        ]
    );
}

#[test]
fn unreported_sender_does_not_get_the_name_of_its_predecessor() {
    for (address, until, count) in [
        ("10.244.0.1", 20, 0),
        ("10.244.0.1", 24, 1),
        ("10.244.0.2", 20, 1),
    ] {
        let (mut table, from) = (PodTable::default(), Timestamp::UNIX_EPOCH);
        table.insert(Assignment {
            address: address.parse().unwrap(),
            pod: "shop/old".parse().unwrap(),
            from,
            until: Timestamp::from_second(until).ok(),
        });
        table.confirm(from..=Timestamp::from_second(30).unwrap());
        let summary = named(&Ok(table), 1 << 20).1.remove(0);
        assert!(summary.contains(&format!("named: {count}")), "{summary}");
    }
}

#[test]
fn names_never_exceed_the_size_limit() {
    let table = Ok(table());
    let summaries = Vec::from_iter(
        (0..1800)
            .step_by(7)
            .filter_map(|room| named(&table, room).1.into_iter().next()),
    );
    assert!(
        summaries
            .iter()
            .any(|text| text.contains("names beyond the size limit: 1"))
    );
}

#[test]
fn file_says_why_it_has_no_names() {
    assert_eq!(
        named(&Err("forbidden".into()), 1 << 20).1,
        ["trawl pods not named: forbidden"]
    );
}

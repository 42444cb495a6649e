//! Any bytes as a file of `trawlctl capture view`, compressed or not, and as a packet of any link type: no panic, no frame
//! much longer than its packet, and the same content whatever the pieces in which the file arrives.
#![no_main]

use std::io::Read;

use libfuzzer_sys::fuzz_target;
use trawl_decompress::Decompressor;
use trawl_pcapng::PacketReader;
use trawl_view::{View, link};

/// A few bytes can expand without end.
const MAX_CONTENT_BYTES: u64 = 256 << 10;

/// `None` unless the file is read to its end without an error.
fn content(file: impl Read) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    let mut limited = Decompressor::new(file).ok()?.take(MAX_CONTENT_BYTES);
    limited.read_to_end(&mut content).ok()?;
    (limited.limit() > 0).then_some(content)
}

fn translate(link_type: u16, packet: &[u8]) {
    if let Some(frame) = link::to_ethernet(link_type, packet) {
        assert!(frame.bytes.len() <= packet.len() + 14);
        assert!(frame.has_addresses || frame.bytes[..12] == [0; 12]);
    }
}

fuzz_target!(|bytes: &[u8]| {
    if let [high, low, packet @ ..] = bytes {
        translate(u16::from_be_bytes([high & 1, *low]), packet);
    }
    let (front, back) = bytes.split_at(bytes.len() / 3);
    let whole = content(bytes);
    assert_eq!(whole, content(front.chain(back)));
    let Some(whole) = whole else { return };
    let Ok(mut reader) = PacketReader::open(&whole[..]) else {
        return;
    };
    let mut count = 0;
    while let Ok(Some(packet)) = reader.next_packet() {
        translate(packet.link_type, &packet.data);
        count += 1;
    }
    let view = View::read("file".into(), bytes, None, |_| {}).expect("its packets can be read");
    assert_eq!(view.json(3)["packets"], count);
    assert!(view.text(3, true).contains(&format!("{count} packets")));
});

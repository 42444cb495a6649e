//! Any bytes, in any pieces: no panic, no count beyond the file, and the same result whatever the pieces.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_artifact::verdict::Verdict;
use trawl_pcapng::{Checker, PacketReader};

fuzz_target!(|input: (u8, &[u8])| {
    let (chunk, bytes) = input;
    let mut whole = Checker::new();
    let mut pieces = Checker::new();
    let _ = whole.push(bytes);
    for piece in bytes.chunks(usize::from(chunk).max(1)) {
        let _ = pieces.push(piece);
    }
    assert_eq!(whole.summary(), pieces.summary());
    assert!(whole.summary().whole_bytes <= bytes.len() as u64);
    // The shortest packet block has 16 bytes.
    assert!(whole.summary().packets <= bytes.len() as u64 / 16);
    if let (Some(span), Some(first), Some(last)) = (
        whole.summary().span_ns,
        whole.summary().first_packet_ns,
        whole.summary().last_packet_ns,
    ) {
        let span = span.earliest..=span.latest;
        assert!(span.contains(&first) && span.contains(&last));
    }
    let salvaged = whole.summary().clone();
    if let Some(verdict) = Verdict::of_file(&salvaged.comments, salvaged.packets, None) {
        assert!(!verdict.message.contains(char::is_control));
        assert_eq!(
            verdict.to_comment().len(),
            Verdict::placeholder().to_comment().len()
        );
    }
    assert_eq!(whole.finish(), pieces.finish());
    let cut = &bytes[..salvaged.whole_bytes as usize];
    if !cut.is_empty() {
        let mut again = Checker::new();
        again.push(cut).expect("what was whole stays whole");
        assert_eq!(
            again.finish().expect("a salvaged file is a file").packets,
            salvaged.packets
        );
    }
    if let Ok(mut reader) = PacketReader::open(bytes) {
        let mut total = 0;
        while let Ok(Some(packet)) = reader.next_packet() {
            total += packet.data.len();
        }
        assert!(total <= bytes.len(), "more packet bytes than the file holds");
    }
});

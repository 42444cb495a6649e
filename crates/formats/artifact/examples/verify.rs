//! Measures how fast a capture is verified, and how much of that time is its hash: `cargo run -p trawl-artifact --release --example
//! verify`.

use std::time::Instant;

use sha2::{Digest, Sha256};
use trawl_artifact::Verifier;
use trawl_pcapng::Checker;

/// Bytes per measurement.
const TOTAL: usize = 1 << 30;
/// Bytes at a time, as a store delivers them.
const CHUNK: usize = 256 * 1024;

/// Takes the next bytes of a file.
type Push = Box<dyn FnMut(&[u8])>;

fn main() {
    println!(
        "{:>8} {:>12} {:>12} {:>12}",
        "packet", "both MB/s", "hash MB/s", "check MB/s"
    );
    for packet in [0, 64, 1500, 9000] {
        let (head, block) = file(packet);
        let repeat = CHUNK / block.len();
        let chunk = block.repeat(repeat);
        let rounds = TOTAL / chunk.len();
        let rate = |mut push: Push| {
            let begun = Instant::now();
            push(&head);
            (0..rounds).for_each(|_| push(&chunk));
            (rounds * chunk.len()) as f64 / begun.elapsed().as_secs_f64() / 1e6
        };
        let (mut verifier, mut hash, mut checker) = (Verifier::new(), Sha256::new(), Checker::new());
        let both = rate(Box::new(move |bytes| verifier.push(bytes)));
        let hash = rate(Box::new(move |bytes| hash.update(bytes)));
        let check = rate(Box::new(move |bytes| checker.push(bytes).expect("a sound file")));
        println!("{packet:>8} {both:>12.0} {hash:>12.0} {check:>12.0}");
    }
}

/// The head of a file and the block of one packet of `length` bytes; of an empty block of no known kind for 0.
fn file(length: u32) -> (Vec<u8>, Vec<u8>) {
    let block = |kind: u32, body: &[u8]| {
        let length = (body.len() as u32 + 12).to_le_bytes();
        [&kind.to_le_bytes()[..], &length, body, &length].concat()
    };
    let section = [&0x1A2B_3C4Du32.to_le_bytes()[..], &[1, 0, 0, 0], &[0xFF; 8]].concat();
    let interface = [1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0];
    let head = [block(0x0A0D_0D0A, &section), block(1, &interface)].concat();
    let words = [0, 0, 5, length, length];
    let mut body: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    body.resize(20 + length as usize, 7);
    (
        head,
        if length == 0 {
            block(99, &[])
        } else {
            block(6, &body)
        },
    )
}

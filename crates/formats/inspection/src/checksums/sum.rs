//! The ones' complement sum of IP, TCP and UDP (RFC 1071).

/// The folded sum of big-endian 16-bit words. It is `0xffff` over bytes that include their right checksum.
#[must_use]
pub fn sum(bytes: &[u8]) -> u16 {
    // The sum does not depend on the byte order, and the compiler vectorises native 32-bit words.
    let (words, rest) = bytes.as_chunks::<4>();
    let mut last = [0; 4];
    last[..rest.len()].copy_from_slice(rest);
    let widen = |word: &[u8; 4]| u64::from(u32::from_ne_bytes(*word));
    let total = words.iter().map(widen).fold(widen(&last), u64::wrapping_add);
    u16::from_be(fold(total))
}

/// The sum over addresses, protocol and length, which an unfinished checksum consists of.
#[must_use]
pub fn pseudo_header_sum(source_and_destination: &[u8], protocol: u8, length: usize) -> u16 {
    fold(u64::from(sum(source_and_destination)) + u64::from(protocol) + length as u64)
}

/// Adds the carries of a total of sums back in.
#[must_use]
pub fn fold(mut total: u64) -> u16 {
    while total > 0xffff {
        total = (total & 0xffff) + (total >> 16);
    }
    total as u16
}

//! Numbered UDP frames.

use super::Packet;

/// A UDP frame that carries its number; `port` is its destination.
pub fn frame(number: u32, port: u16, length: usize) -> Vec<u8> {
    let length = length.max(60);
    let mut f = vec![0u8; length];
    f[..6].copy_from_slice(&[2, 0, 0, 0, 0, 1]);
    f[6..12].copy_from_slice(&[2, 0, 0, 0, 0, 2]);
    f[12..14].copy_from_slice(&[8, 0]);
    f[14] = 0x45;
    f[16..18].copy_from_slice(&((length - 14) as u16).to_be_bytes());
    f[22] = 64;
    f[23] = 17;
    f[26..30].copy_from_slice(&[10, 0, 0, 1]);
    f[30..34].copy_from_slice(&[10, 0, 0, 2]);
    f[34..36].copy_from_slice(&4000u16.to_be_bytes());
    f[36..38].copy_from_slice(&port.to_be_bytes());
    f[38..40].copy_from_slice(&((length - 34) as u16).to_be_bytes());
    f[42..46].copy_from_slice(&number.to_be_bytes());
    f
}

/// A numbered frame of one of many flows.
pub fn frame_of_flow(number: u32) -> Vec<u8> {
    frame(number, (number % 97) as u16 + 1000, 100)
}

/// The number in a captured [`frame`].
pub fn number_of(packet: &Packet) -> u32 {
    u32::from_be_bytes(*packet.bytes[42..].first_chunk().unwrap())
}

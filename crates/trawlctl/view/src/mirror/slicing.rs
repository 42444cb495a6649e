//! Finds frames that a switch or a packet broker has cut, which vendors call slicing or truncation.
//!
//! Unlike with snaplen, the file does not know that such a frame was longer. Only its IP header does, and a damaged header
//! looks the same. So a length counts when several frames end there, or when no frame is longer.

use std::collections::BTreeMap;
use std::fmt;

use trawl_filter::decode::{Problem, sliced_length};

const MIN_FRAMES: u64 = 3;
/// Ethernet, IPv4 and TCP.
const MIN_LENGTH: u32 = 54;
/// Two VLAN tags, which may be added after the cut.
const TAG_BYTES: u32 = 8;
const MAX_LENGTHS: usize = 256;

#[derive(Debug, Default)]
pub struct Slicing {
    longest: u32,
    /// Frames that end before their IP packet, by their length on the wire.
    short: BTreeMap<u32, Sliced>,
}

#[derive(Clone, Copy, Debug)]
pub struct Sliced {
    pub frames: u64,
    /// Lengths without the carrier of a remote mirror.
    shortest: u32,
    longest: u32,
}

impl Slicing {
    pub fn add(&mut self, frame: &[u8], wire_length: u32, problem: Option<Problem>) {
        self.longest = self.longest.max(wire_length);
        if problem == Some(Problem::Malformed)
            && let Some(length @ MIN_LENGTH..) = sliced_length(frame, wire_length)
            && (self.short.len() < MAX_LENGTHS || self.short.contains_key(&wire_length))
        {
            let none = Sliced {
                frames: 0,
                shortest: length,
                longest: length,
            };
            self.short.entry(wire_length).or_insert(none).frames += 1;
        }
    }

    /// Its frames are among those with [`Problem::Malformed`].
    pub fn fault(&self) -> Option<Sliced> {
        let cuts = self
            .short
            .iter()
            .filter(|(length, cut)| cut.frames >= MIN_FRAMES || self.longest - **length <= TAG_BYTES);
        cuts.map(|(_, cut)| *cut).reduce(|a, b| Sliced {
            frames: a.frames + b.frames,
            shortest: a.shortest.min(b.shortest),
            longest: a.longest.max(b.longest),
        })
    }
}

impl fmt::Display for Sliced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "frames were cut at {}", self.shortest)?;
        if self.longest > self.shortest {
            write!(f, " to {}", self.longest)?;
        }
        write!(
            f,
            " bytes before the sensor ({} in this file); turn off truncation or slicing in the mirror or packet broker, and check the MTU of its path",
            self.frames
        )
    }
}

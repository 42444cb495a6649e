//! Where the HTTP messages of a connection are, so that an alert can be tied to one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use trawl_artifact::alert_match::MIN_STRING_BYTES;

use crate::Side;

const MAX_MESSAGES: usize = 1 << 16;

pub struct Message {
    /// Offsets in the stream of its sender.
    pub bytes: Range<u64>,
    pub first_packet: u64,
    /// The [`target_key`] of a request.
    pub target: Option<u64>,
    /// Whether all earlier messages of its sender are known.
    pub is_in_order: bool,
}

/// The requests and the final responses, by their sender.
pub struct Messages {
    sent: [Vec<Message>; 2],
    /// Whether a side has sent nothing but these.
    pub is_complete: [bool; 2],
}

impl Default for Messages {
    fn default() -> Self {
        Self {
            sent: Default::default(),
            is_complete: [true; 2],
        }
    }
}

impl Messages {
    pub fn exchanged(&self, side: Side) -> impl Iterator<Item = &Message> {
        self.sent[side as usize].iter()
    }

    /// Returns whether it had room.
    pub(super) fn begin(&mut self, side: Side, start: u64, first_packet: u64, target: Option<u64>) -> bool {
        let (sent, is_complete) = (
            &mut self.sent[side as usize],
            &mut self.is_complete[side as usize],
        );
        let has_room = sent.len() < MAX_MESSAGES;
        *is_complete &= has_room;
        sent.extend(has_room.then_some(Message {
            bytes: start..start,
            first_packet,
            target,
            is_in_order: *is_complete,
        }));
        has_room
    }

    pub(super) fn extend_last(&mut self, side: Side, end: u64) {
        if let Some(last) = self.sent[side as usize].last_mut() {
            last.bytes.end = end;
        }
    }
}

/// A hash of the start of a request's target. Suricata escapes other bytes than plain ASCII, and a long URL is stored cut.
pub fn target_key(target: &[u8]) -> u64 {
    let plain = target
        .iter()
        .take(MIN_STRING_BYTES)
        .take_while(|byte| byte.is_ascii_graphic() && **byte != b'\\');
    let mut hasher = DefaultHasher::new();
    plain.for_each(|byte| byte.hash(&mut hasher));
    hasher.finish()
}

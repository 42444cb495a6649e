//! How the packet that caused an event is recognised, and marked in a capture file.

use std::time::Duration;

use trawl_text::short_digest;

/// How long before its event the trigger packet may have arrived; every window begins at least this much earlier. An
/// analyzer stamps the copy of a packet, and Hubble the report of a drop, so an event is later than its packet: by up to
/// 60 ms with several queues, more on a busy node.
pub const EVENT_DELAY: Duration = Duration::from_millis(500);

/// Beginning of the packet's comment.
pub const COMMENT: &str = "trawl trigger packet";
/// In the section header until the packet is found, whose comment then takes its bytes.
pub const NOT_FOUND: &str = "trawl trigger packet not found: it was filtered, lost, or not in the window";

/// How the marked packet was identified. The comment that states it is a stored format, so its words must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchedBy {
    Digest,
    Time,
}

impl MatchedBy {
    /// The comment of the packet.
    pub fn to_comment(self) -> String {
        match self {
            Self::Digest => format!("{COMMENT}: matched by the headers in the alert"),
            Self::Time => format!("{COMMENT}: the last of its flow before the event"),
        }
    }

    /// Parses the comment of a marked packet, with or without [`COMMENT`].
    pub fn of_comment(comment: &str) -> Self {
        match comment.contains("the last of its flow") {
            true => Self::Time,
            false => Self::Digest,
        }
    }
}

const VLAN_TYPES: [[u8; 2]; 2] = [[0x81, 0x00], [0x88, 0xa8]];
/// Enough for the headers of IPv6 and TCP, whose sequence number and checksum tell packets apart.
const DIGEST_BYTES: usize = 64;

/// 16 hex digits that identify an Ethernet frame by its headers. VLAN tags are left out: an analyzer gets the outer one
/// beside the bytes.
pub fn digest(frame: &[u8]) -> String {
    let mut packet = frame.get(12..).unwrap_or_default();
    while packet.len() > 4 && VLAN_TYPES.iter().any(|tag| packet.starts_with(tag)) {
        packet = &packet[4..];
    }
    short_digest(&packet[..packet.len().min(DIGEST_BYTES)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_marks_are_written_and_parsed() {
        for (how, released) in [
            (
                MatchedBy::Digest,
                "trawl trigger packet: matched by the headers in the alert",
            ),
            (
                MatchedBy::Time,
                "trawl trigger packet: the last of its flow before the event",
            ),
        ] {
            assert_eq!(how.to_comment(), released);
            assert_eq!(MatchedBy::of_comment(released), how);
        }
    }
}

//! Tells which frames must never be recorded. Unlike a [`Selection`](crate::Selection), it leaves a frame out when in doubt.

mod ambiguity;
mod conjunctions;
mod fragments;
mod rule;
#[cfg(test)]
mod tests;

use crate::decode::{Packet, Packets, Problem, has_undecoded_part, problem};
use crate::libpcap::ALWAYS;
use crate::view::{FrameStart, IP4, TCP};
use crate::{FilterError, Fragment, Warning};
pub use ambiguity::Ambiguity;
use fragments::FirstFragments;
use rule::Rule;

const ICMP: u8 = 1;
const AH: u8 = 51;
const ICMP6: u8 = 58;
const MAC_ADDRESSES: usize = 12;
/// A first fragment with less payload may end before the headers of a packet that it carries.
const REVEALING_BYTES: usize = 128;

/// Why a text cannot be an exclusion. `Display` does not repeat the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExclusionError {
    #[error(transparent)]
    Filter(#[from] FilterError),
    #[error(transparent)]
    MissesTraffic(Warning),
    #[error("the filter cannot be applied inside tunnels, because {0}")]
    MissesTunnels(String),
}

/// Why a frame is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The filter matches it, or it is a fragment that may belong to such a packet.
    Filter,
    /// It may carry a packet that the filter cannot see.
    Undecoded,
}

/// A filter, and what it remembers of the earlier frames of one queue.
#[derive(Clone, Debug)]
pub struct Exclusion {
    text: String,
    rule: Rule,
    /// A filter that reads tags by their offset must also be tried without them.
    reads_tags: bool,
    ambiguity: Option<&'static str>,
    first_fragments: FirstFragments,
    bare_frame: Vec<u8>,
}

impl Exclusion {
    /// Compiles the text as it is written. `None` for an empty text, which excludes nothing. Blocks.
    ///
    /// A text that a user has just given must also have no [`Ambiguity`].
    ///
    /// # Errors
    /// The text is no filter, or one that would let through traffic that it seems to name.
    pub fn compile(text: &str) -> Result<Option<Self>, ExclusionError> {
        let text = Self::on_one_line(text);
        if text.bytes().all(|byte| byte == b' ') {
            return Ok(None);
        }
        let rule = Rule::compile(&text)?;
        Ok(Some(Self {
            text: text.trim().into(),
            reads_tags: rule.reads_tags(),
            rule,
            ambiguity: None,
            first_fragments: FirstFragments::default(),
            bare_frame: Vec::new(),
        }))
    }

    /// As [`Self::compile`], but a text with an [`Ambiguity`] is replaced by one that excludes every reading of it.
    ///
    /// # Errors
    /// As for [`Self::compile`].
    pub fn compile_widened(text: &str) -> Result<Option<Self>, ExclusionError> {
        let written = Self::compile(text)?;
        let Some(ambiguity) = Ambiguity::of(text) else {
            return Ok(written);
        };
        let widened = Self::compile(&ambiguity.widened).or_else(|_| Self::compile(ALWAYS))?;
        Ok(widened.map(|widened| Self {
            ambiguity: Some(ambiguity.cause),
            ..widened
        }))
    }

    /// Replaces the line breaks and tabs of a block of YAML with spaces.
    #[must_use]
    pub fn on_one_line(text: &str) -> String {
        text.replace(['\t', '\n', '\r'], " ")
    }

    /// The filter that is applied.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Why the filter was widened, without any of its text.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let effect = match self.text == ALWAYS {
            true => "records nothing",
            false => "leaves out every reading of it",
        };
        Some(format!("neverRecord {}, so the tap {effect}", self.ambiguity?))
    }

    /// Whether the next frame must not be recorded.
    #[inline]
    pub fn excludes(&mut self, frame: &[u8], wire_length: u32) -> bool {
        self.judge(frame, wire_length).is_some()
    }

    /// Why the next frame must not be recorded; `None` if it may be.
    #[inline]
    pub fn judge(&mut self, frame: &[u8], wire_length: u32) -> Option<Cause> {
        let matches = self.rule.matches(frame, frame, wire_length);
        let is_plain = FrameStart::of(frame).is_some_and(|start| {
            start.is_tcp()
                && !(start.payload == IP4 && start.is_fragment())
                && !(self.reads_tags && start.tags > 0)
        });
        if is_plain {
            return matches.then_some(Cause::Filter);
        }
        let is_undecoded = !matches && has_undecoded_part(frame);
        let is_excluded = self.excludes_decoded(frame, wire_length, matches || is_undecoded);
        is_excluded.then_some(if is_undecoded {
            Cause::Undecoded
        } else {
            Cause::Filter
        })
    }

    fn excludes_decoded(&mut self, frame: &[u8], wire_length: u32, mut is_excluded: bool) -> bool {
        let mut has_first_fragment = false;
        for (depth, packet) in Packets::of(frame).enumerate() {
            let authenticated = without_authentication(&packet);
            if self.reads_tags {
                is_excluded = is_excluded || self.matches_bare(&packet, packet.network(), wire_length);
            }
            let hidden = [quoted_packet(&packet), authenticated.as_deref()];
            for network in hidden.into_iter().flatten() {
                is_excluded = is_excluded
                    || self.matches_bare(&packet, network, wire_length)
                    || has_undecoded_part(&self.bare_frame);
            }
            match Fragment::of(&packet) {
                Some(fragment) if fragment.is_first => {
                    has_first_fragment = true;
                    is_excluded = is_excluded || may_hide_packet(&packet, wire_length);
                }
                // Without its first fragment, nothing shows whether it is part of a tunnel or an ICMP error.
                Some(_) => {
                    is_excluded = (packet.fragment_part())
                        .and_then(|later| self.first_fragments.verdict_on(&later, frame, depth))
                        .unwrap_or(is_excluded || packet.protocol() != Some(TCP));
                }
                None => {}
            }
        }
        if has_first_fragment {
            self.first_fragments.remember(frame, is_excluded);
        }
        is_excluded
    }

    /// Whether the filter matches `network` behind a plain Ethernet header. That frame stays in `bare_frame`.
    fn matches_bare(&mut self, packet: &Packet<'_>, network: &[u8], wire_length: u32) -> bool {
        let link = &packet.frame[packet.link.unwrap_or(0)..];
        self.bare_frame.clear();
        self.bare_frame.extend(link.iter().take(MAC_ADDRESSES));
        self.bare_frame.extend(packet.ethertype().to_be_bytes());
        self.bare_frame.extend(network);
        self.rule.matches(&self.bare_frame, packet.frame, wire_length)
    }
}

/// Whether a first fragment may end too early to show what its datagram carries.
fn may_hide_packet(first: &Packet<'_>, wire_length: u32) -> bool {
    let is_short = first
        .payload()
        .is_none_or(|payload| payload.bytes.len() < REVEALING_BYTES);
    match first.protocol() {
        Some(TCP) => first.ports().is_none(),
        Some(ICMP | ICMP6) => is_short && quoted_packet(first).is_some(),
        _ => is_short || problem(first.frame, wire_length) == Some(Problem::Truncated),
    }
}

/// A packet of IPv4 without its Authentication Header, behind which filters look only in IPv6.
fn without_authentication(packet: &Packet<'_>) -> Option<Vec<u8>> {
    if packet.ethertype() != IP4 || packet.protocol() != Some(AH) {
        return None;
    }
    let (network, payload) = (packet.network(), packet.payload()?.bytes);
    let header = network.get(..4 * usize::from(network.first()? & 0xf))?;
    let [next_header, words] = *payload.first_chunk()?;
    let mut plain = [header, payload.get(4 * (usize::from(words) + 2)..)?].concat();
    let length = (plain.len() as u16).to_be_bytes();
    *plain.get_mut(9)? = next_header;
    plain[2..4].copy_from_slice(&length);
    Some(plain)
}

/// The beginning of the packet that an ICMP error or redirect is about, with up to a kilobyte of its payload.
fn quoted_packet<'a>(packet: &Packet<'a>) -> Option<&'a [u8]> {
    let protocol = packet
        .protocol()
        .filter(|protocol| matches!(*protocol, ICMP | ICMP6))?;
    let message = packet.payload()?.bytes;
    match (protocol, *message.first()?) {
        (ICMP, 3..=5 | 11 | 12) | (ICMP6, 1..=4) => message.get(8..),
        (ICMP6, 137) => redirected_packet(message.get(40..)?),
        _ => None,
    }
}

/// The packet among the options of a redirect of IPv6 (RFC 4861).
fn redirected_packet(mut options: &[u8]) -> Option<&[u8]> {
    const REDIRECTED_HEADER: u8 = 4;
    loop {
        let [kind, words] = *options.first_chunk()?;
        if kind == REDIRECTED_HEADER {
            return options.get(8..);
        }
        options = options.get(8 * usize::from(words.max(1))..)?;
    }
}

//! Finds the request, response or datagram that an alert has matched.
//!
//! The trigger packet seldom shows what matched. Suricata inspects TCP data when the data is acknowledged, so that packet
//! is usually empty, or the sender's next request. A wrong highlight misleads more than none, so each search here gives
//! up when two answers fit.

use std::ops::{ControlFlow, Range};

use trawl_artifact::alert_match::{AlertMatch, Direction};
use trawl_view::flow::Endpoint;

use crate::http::{Http, Messages, target_key};
use crate::packet::TCP;
use crate::piece::Sink;
use crate::{Capture, Content, Note, Origin, Piece, Side, Transcript};

/// Suricata's first packet of a flow is the connection's first if their times differ by less.
const SAME_START_NS: u128 = 100_000_000;
/// Most bytes of one side in which a rule's contents are searched for.
const MAX_SEARCHED_BYTES: usize = 8 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Highlight {
    Packet(u64),
    /// Offsets in the stream of a side, which count its gaps.
    Bytes(Side, Range<u64>),
}

/// What is highlighted, and a remark unless the highlight is certain.
pub(crate) struct Finding {
    pub highlight: Option<Highlight>,
    pub remark: Option<String>,
}

impl Finding {
    fn of(highlight: Highlight, remark: Option<&str>) -> Self {
        Self {
            highlight: Some(highlight),
            remark: remark.map(Into::into),
        }
    }
}

/// What one pass over a connection shows.
#[derive(Default)]
struct Survey {
    messages: Messages,
    /// What the alert's side sent, up to the end of the turn that has the trigger packet.
    sent: Vec<u8>,
    turns: Vec<Range<u64>>,
    /// Whether `sent` lacks bytes.
    is_incomplete: bool,
}

impl Transcript {
    /// `sender` is the source of the alert's flow, for an alert without a direction.
    pub(crate) fn find_highlight(
        &self,
        capture: &dyn Capture,
        alert: &AlertMatch,
        sender: Option<Endpoint>,
    ) -> Finding {
        self.search(capture, alert, sender).unwrap_or_else(|why| Finding {
            highlight: None,
            remark: Some(format!("nothing is highlighted below, because {why}")),
        })
    }

    /// The error says why nothing is highlighted.
    fn search(
        &self,
        capture: &dyn Capture,
        alert: &AlertMatch,
        sender: Option<Endpoint>,
    ) -> Result<Finding, &'static str> {
        const UNCERTAIN: &str = "it is not certain which bytes matched";
        if self.flow.protocol != TCP {
            return Ok(Finding::of(Highlight::Packet(self.trigger_packet()?), None));
        }
        let http = alert
            .transaction
            .get("http")
            .filter(|http| http.get("http2").is_none());
        let target = http.and_then(|http| http["url"].as_str());
        let has_rule = alert.rule.is_some() && !alert.rule_truncated;
        let is_raw = has_rule && self.contents.is_raw;
        match target {
            None if !has_rule => return Err("that needs the whole text of the rule"),
            None if self.contents.is_empty() => return self.payload_of_trigger(capture),
            None if !is_raw && !alert.transaction.is_empty() => {
                return Err("the rule matches fields that Suricata has decoded");
            }
            _ if !self.has_handshake => return Err("the file lacks the start of the connection"),
            _ => {}
        }
        let is_from_client = alert.direction.map(|direction| direction == Direction::ToServer);
        let side = match is_from_client.or(sender.map(|sender| sender == self.client)) {
            Some(true) => Side::Client,
            Some(false) => Side::Server,
            None => return Err("the file does not say which side the rule matched"),
        };
        let survey = self
            .survey(capture, side)
            .ok_or("the file cannot be read to its end")?;
        let (bytes, remark) = match target {
            Some(target) if !is_raw => (self.http_message(&survey.messages, alert, target, side).ok_or(UNCERTAIN)?, None),
            _ => (
                self.only_message_with_contents(&survey, side)?,
                (!is_raw).then_some(
                    "the rule matches decoded fields, and the only message with all its contents as sent is highlighted",
                ),
            ),
        };
        Ok(Finding::of(Highlight::Bytes(side, bytes), remark))
    }

    fn trigger_packet(&self) -> Result<u64, &'static str> {
        let trigger = self.trigger.filter(|trigger| !trigger.is_by_time);
        Ok(trigger.ok_or("the trigger packet is not identified")?.packet)
    }

    fn payload_of_trigger(&self, capture: &dyn Capture) -> Result<Finding, &'static str> {
        let packet = self.trigger_packet()?;
        let mut stop_at_payload = |piece: Piece<'_>| match piece.content {
            Content::Data([_, ..]) if piece.origin.packet == packet => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        };
        match self.reassemble(capture, &mut stop_at_payload) {
            Ok(ControlFlow::Break(())) => Ok(Finding::of(
                Highlight::Packet(packet),
                Some("the rule has no content, so the payload of the trigger packet is highlighted"),
            )),
            _ => Err("the rule has no content, and the trigger packet has no payload"),
        }
    }

    fn survey(&self, capture: &dyn Capture, side: Side) -> Option<Survey> {
        let (mut survey, mut http, mut is_in_turn) = (Survey::default(), Http::default(), false);
        let last_packet = self.trigger.map_or(u64::MAX, |trigger| trigger.packet);
        let mut add = |piece: Piece<'_>| {
            let is_wanted = piece.origin.side == side && piece.origin.packet <= last_packet;
            match piece.content {
                Content::Data(bytes) if is_wanted && survey.sent.len() < MAX_SEARCHED_BYTES => {
                    let start = survey.sent.len() as u64;
                    survey.sent.extend(bytes);
                    let earlier = survey.turns.pop_if(|_| is_in_turn);
                    survey
                        .turns
                        .push(earlier.map_or(start, |turn| turn.start)..survey.sent.len() as u64);
                    is_in_turn = true;
                }
                Content::Data(_) | Content::Note(Note::Gap(_) | Note::Truncated(_) | Note::Conflict) => {
                    survey.is_incomplete |= is_wanted;
                    is_in_turn = false;
                }
                _ => {}
            }
            http.push(piece, &mut |_| ControlFlow::Continue(()))
        };
        let _ = self.reassemble(capture, &mut add).ok()?;
        Some(Survey {
            messages: http.into_messages(),
            ..survey
        })
    }

    /// The request with the alert's URL, or its response. Suricata's number of the transaction decides between equal URLs.
    fn http_message(
        &self,
        messages: &Messages,
        alert: &AlertMatch,
        target: &str,
        side: Side,
    ) -> Option<Range<u64>> {
        let key = Some(target_key(target.as_bytes()));
        let requests = Vec::from_iter(messages.exchanged(Side::Client));
        let same_target =
            Vec::from_iter((0..requests.len()).filter(|number| requests[*number].target == key));
        let starts_together = alert
            .flow_start
            .zip(self.start_ns)
            .is_some_and(|(own, start)| own.as_nanosecond().abs_diff(start.into()) < SAME_START_NS);
        let numbered = alert.tx_id.and_then(|id| usize::try_from(id).ok());
        let number = match (
            numbered.filter(|id| starts_together && same_target.contains(id)),
            &same_target[..],
        ) {
            (Some(id), _) if requests[id].is_in_order => id,
            (_, [only]) if messages.is_complete[Side::Client as usize] => *only,
            _ => return None,
        };
        let message = messages.exchanged(side).nth(number)?;
        let is_paired = side == Side::Client || (message.is_in_order && requests[number].is_in_order);
        let is_in_time = self
            .trigger
            .is_none_or(|trigger| message.first_packet <= trigger.packet);
        (is_paired && is_in_time).then(|| message.bytes.clone())
    }

    /// The HTTP message or the turn with all contents of the rule, if only one before the alert has all.
    fn only_message_with_contents(&self, survey: &Survey, side: Side) -> Result<Range<u64>, &'static str> {
        let mut candidates = Vec::from_iter(
            survey
                .messages
                .exchanged(side)
                .map(|message| message.bytes.clone()),
        );
        if candidates.is_empty() || !survey.messages.is_complete[side as usize] {
            candidates.clone_from(&survey.turns);
        }
        candidates.retain(|range| {
            let [start, end] = [range.start, range.end].map(|at| (at as usize).min(survey.sent.len()));
            self.contents.are_all_in(&survey.sent[start..end])
        });
        match &candidates[..] {
            _ if survey.is_incomplete => {
                Err("bytes before the alert are missing, ambiguous or too many to search")
            }
            [] => Err("no message has all contents of the rule as sent"),
            [only] => Ok(only.clone()),
            _ => Err("several messages have all contents of the rule"),
        }
    }
}

/// Splits the pieces of a stream at the ends of the highlighted bytes, and marks those within.
pub(crate) struct Marker {
    highlighted: Option<(Side, Range<u64>)>,
    offset: u64,
}

impl Marker {
    pub fn new(highlight: Option<&Highlight>) -> Self {
        let highlighted = match highlight {
            Some(Highlight::Bytes(side, range)) => Some((*side, range.clone())),
            _ => None,
        };
        Self {
            highlighted,
            offset: 0,
        }
    }

    pub fn push(&mut self, piece: Piece<'_>, sink: &mut Sink<'_>) -> ControlFlow<()> {
        let Some((_, range)) = self
            .highlighted
            .as_ref()
            .filter(|(side, _)| *side == piece.origin.side)
        else {
            return sink(piece);
        };
        let Content::Data(bytes) = piece.content else {
            if let Content::Note(Note::Gap(count) | Note::Truncated(count)) = piece.content {
                self.offset += count;
            }
            return sink(piece);
        };
        let [start, end] = [range.start, range.end]
            .map(|at| at.saturating_sub(self.offset).min(bytes.len() as u64) as usize);
        self.offset += bytes.len() as u64;
        [
            (&bytes[..start], false),
            (&bytes[start..end], true),
            (&bytes[end..], false),
        ]
        .into_iter()
        .filter(|(part, _)| !part.is_empty())
        .try_for_each(|(part, is_match)| {
            sink(
                Origin {
                    is_match,
                    ..piece.origin
                }
                .with(Content::Data(part)),
            )
        })
    }
}

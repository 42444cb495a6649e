//! Writes and parses the messages of audit records from which `trawlctl restore` learns the fate of a capture.
//!
//! A record has no fields for these facts. A ledger cannot be rewritten, and released programs parse its messages, so the
//! words in this file are a stored format and must not change.

use jiff::Timestamp;

/// Begins the peer and the message in the record of a call that may not have come from the API server. Only
/// stored ledgers have such records, and a restore must not trust them.
const UNPROVEN: &str = "unproven caller: ";
/// Begins the failure of a job that cannot adopt its capture.
pub const NOT_ADOPTED: &str = "this CaptureJob was restored";
/// Precedes the change of a hold when that is not the first clause.
pub const SEPARATOR: &str = "; ";
/// The clause that lifts a legal hold.
pub const LIFT: &str = "its legal hold may be lifted";

const ADOPTION: &str = "this CaptureJob may adopt the stored capture of the CaptureJob ";
const RETENTION: &str = "the retention of this CaptureJob may change from ";
const HOLD: &str = "it may be under a legal hold until ";

/// The clause that lets a job adopt the capture that is stored under `uid`.
pub fn adoption(uid: &str) -> String {
    format!("{ADOPTION}{uid}")
}

/// The clause that changes a retention.
pub fn retention(from: &str, to: &str) -> String {
    format!("{RETENTION}{from} to {to}")
}

/// The clause that places or changes a legal hold. It must come last, because its reason is free text.
pub fn hold(until: Timestamp, reason: &str) -> String {
    format!("{HOLD}{until:.0}: {reason}")
}

/// The message of a change between two phases.
pub fn transition(from: &str, to: &str, detail: &str) -> String {
    match detail {
        "" => format!("{from} -> {to}"),
        _ => format!("{from} -> {to}: {detail}"),
    }
}

/// What a record says about a legal hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldChange<'a> {
    Placed {
        until: Timestamp,
        reason: &'a str,
    },
    /// A hold was placed, and its end cannot be parsed.
    Unreadable,
    Lifted,
}

/// The facts in the message of a record about a CaptureJob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditMessage<'a> {
    pub is_unproven: bool,
    pub adopted_uid: Option<&'a str>,
    pub new_retention: Option<&'a str>,
    pub hold: Option<HoldChange<'a>>,
    pub new_phase: Option<&'a str>,
    pub is_failed_adoption: bool,
}

impl<'a> AuditMessage<'a> {
    /// Ignores the clauses that it does not know.
    pub fn parse(message: &'a str) -> Self {
        let text = message.trim_start_matches(UNPROVEN);
        // The reason of a hold is free text, so only the text before it is searched.
        let (head, hold) = match text.split_once(HOLD) {
            Some((head, hold)) => (head, Some(parse_hold(hold).unwrap_or(HoldChange::Unreadable))),
            None => (text, text.ends_with(LIFT).then_some(HoldChange::Lifted)),
        };
        let first_clause = head.split(';').next().unwrap_or_default();
        let (phases, detail) = first_clause.split_once(": ").unwrap_or((first_clause, ""));
        let new_phase = phases.split_once(" -> ").map(|(_, to)| to);
        Self {
            is_unproven: message.starts_with(UNPROVEN),
            adopted_uid: first_clause.strip_prefix(ADOPTION),
            new_retention: first_clause
                .strip_prefix(RETENTION)
                .map(|change| change.split_once(" to ").unwrap_or_default().1),
            hold,
            new_phase,
            is_failed_adoption: new_phase == Some("Failed") && detail.starts_with(NOT_ADOPTED),
        }
    }
}

fn parse_hold(text: &str) -> Option<HoldChange<'_>> {
    let (until, reason) = text.split_once(": ")?;
    let until = until.parse().ok()?;
    Some(HoldChange::Placed { until, reason })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_messages_are_written_and_parsed() {
        let (until, reason) = (Timestamp::UNIX_EPOCH, "case 17");
        let nothing = AuditMessage::default();
        for (written, released, facts) in [
            (
                [adoption("u"), hold(until, reason)].join(SEPARATOR),
                "this CaptureJob may adopt the stored capture of the CaptureJob u; \
                 it may be under a legal hold until 1970-01-01T00:00:00Z: case 17",
                AuditMessage {
                    adopted_uid: Some("u"),
                    hold: Some(HoldChange::Placed { until, reason }),
                    ..nothing
                },
            ),
            (
                [UNPROVEN, &retention("1d", "2h"), SEPARATOR, LIFT].concat(),
                "unproven caller: the retention of this CaptureJob may change from 1d to 2h; \
                 its legal hold may be lifted",
                AuditMessage {
                    is_unproven: true,
                    new_retention: Some("2h"),
                    hold: Some(HoldChange::Lifted),
                    ..nothing
                },
            ),
            (
                transition("Pending", "Failed", NOT_ADOPTED),
                "Pending -> Failed: this CaptureJob was restored",
                AuditMessage {
                    new_phase: Some("Failed"),
                    is_failed_adoption: true,
                    ..nothing
                },
            ),
        ] {
            assert_eq!(written, released);
            assert_eq!(AuditMessage::parse(released), facts);
        }
    }

    #[test]
    fn wording_of_the_detail_does_not_change_the_phase() {
        for detail in ["", "other words; more", "no step Storing -> Completed: timed out"] {
            let message = transition("Storing", "Failed", detail);
            assert_eq!(AuditMessage::parse(&message).new_phase, Some("Failed"));
        }
    }
}

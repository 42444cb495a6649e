//! Validates requests. Clients validate before they send, and the daemon before it opens anything.

use crate::messages::{
    ArchiveEvent, Attach, Capture, ErrorCode, ErrorReply, FeedSelection, Join, Reservation,
};

const MAX_DURATION_MS: u64 = 3_600_000;
const MIN_SIZE: u64 = 1 << 20;
const MAX_SIZE: u64 = 1 << 30;
const MIN_SNAPLEN: u32 = 64;
const MAX_SNAPLEN: u32 = 262_144;
/// Longest time before its trigger that a capture may begin, in milliseconds.
pub const MAX_PRE_TRIGGER_MS: u64 = 30 * 24 * 3_600_000;
const MAX_COMMENTS: usize = 16;
/// Largest history of one attachment, in bytes.
pub const MAX_HISTORY_BYTES: u64 = 4 << 30;
const MAX_LINGER_MS: u64 = 3_600_000;
/// How long a history may be asked to keep packets, in milliseconds.
pub const HISTORY_MS: std::ops::RangeInclusive<u64> = 1_000..=24 * 3_600_000;
/// Most interfaces of one attachment.
pub const MAX_INTERFACES: usize = 8;
/// How far in the future a trigger may be, in nanoseconds: the clocks of two machines differ.
pub const TRIGGER_SLACK_NS: u64 = 1_000_000_000;
/// Most reservations of one tap for events of the top priority, and for all other events.
pub const MAX_RESERVATIONS: usize = 16;
/// Most reservations of one tap for manual captures, which have no trigger.
pub const MAX_MANUAL_RESERVATIONS: usize = 48;
/// Longest time that a reservation waits for its capture, in milliseconds.
pub const MAX_RESERVATION_MS: u64 = 120_000;
/// Longest comment, in bytes.
pub const MAX_COMMENT_BYTES: usize = 1024;
/// Most events that one capture names as joined.
pub const MAX_JOINED: usize = 127;
/// Longest comment on a joined event, in bytes.
pub const MAX_JOINED_BYTES: usize = 252;
/// What the capture of an event leaves of its size limit, so that the client can add these comments and one more.
pub const JOINED_ROOM_BYTES: u64 = ((MAX_JOINED + 1) * (MAX_JOINED_BYTES + 4)) as u64;
/// The priority of the most severe alerts.
pub const TOP_PRIORITY: u8 = 1;
/// Most bytes of the description of an archived event.
pub const MAX_DESCRIPTION_BYTES: usize = 8192;
/// Most bytes of the frame that an alert logged. A jumbo frame fits.
pub const MAX_LOGGED_FRAME_BYTES: usize = 10 << 10;

/// Bytes after which a feed may cut off a flow.
pub const CUT_OFF_BYTES: std::ops::RangeInclusive<u64> = 1 << 10..=1 << 30;

/// Checks the value of `--cut-off`. `None` stands for text that is no size.
///
/// # Errors
/// The message for a value outside [`CUT_OFF_BYTES`].
pub fn check_cut_off(bytes: Option<u64>) -> Result<u64, &'static str> {
    bytes
        .filter(|bytes| CUT_OFF_BYTES.contains(bytes))
        .ok_or("must be 1Ki to 1Gi, such as 1Mi")
}

/// Validates the bounds of what a feed delivers.
///
/// # Errors
/// The refusal of a cut-off outside [`CUT_OFF_BYTES`].
pub fn validate_selection(selection: &FeedSelection) -> Result<(), ErrorReply> {
    if selection
        .cut_off_bytes
        .is_some_and(|bytes| !CUT_OFF_BYTES.contains(&bytes))
    {
        let (least, most) = CUT_OFF_BYTES.into_inner();
        let message = format!("cutOffBytes must be {least} to {most}");
        return Err(ErrorReply::for_field(
            ErrorCode::InvalidBounds,
            "selection.cutOffBytes",
            message,
        ));
    }
    Ok(())
}

/// Validates the bounds of a capture.
///
/// # Errors
/// The refusal of the first field that is out of bounds.
pub fn validate_capture(capture: &Capture) -> Result<(), ErrorReply> {
    let wrong = |field: &str, limit: String| {
        Err(ErrorReply::for_field(
            ErrorCode::InvalidBounds,
            field,
            format!("{field} {limit}"),
        ))
    };
    if !(1..=MAX_DURATION_MS).contains(&capture.duration_ms) {
        return wrong("durationMs", format!("must be 1 to {MAX_DURATION_MS}"));
    }
    if !(MIN_SIZE..=MAX_SIZE).contains(&capture.max_size_bytes) {
        return wrong("maxSizeBytes", format!("must be {MIN_SIZE} to {MAX_SIZE}"));
    }
    if capture.snaplen != 0 && !(MIN_SNAPLEN..=MAX_SNAPLEN).contains(&capture.snaplen) {
        return wrong(
            "snaplen",
            format!("must be 0 for whole packets, or {MIN_SNAPLEN} to {MAX_SNAPLEN}"),
        );
    }
    if capture.pre_trigger_ms > MAX_PRE_TRIGGER_MS {
        return wrong("preTriggerMs", format!("must be 0 to {MAX_PRE_TRIGGER_MS}"));
    }
    if capture
        .event
        .as_ref()
        .is_some_and(|event| event.others_pre_trigger_ms > Some(capture.pre_trigger_ms))
    {
        return wrong("event.othersPreTriggerMs", "must not exceed preTriggerMs".into());
    }
    if capture.comments.len() > MAX_COMMENTS {
        return wrong("comments", format!("may contain {MAX_COMMENTS} entries at most"));
    }
    if let Some(i) = capture.comments.iter().position(|c| c.len() > MAX_COMMENT_BYTES) {
        return wrong(
            &format!("comments[{i}]"),
            format!("may have {MAX_COMMENT_BYTES} bytes at most"),
        );
    }
    Ok(())
}

/// Validates the bounds of a reservation.
///
/// # Errors
/// The refusal of the first field that is out of bounds.
pub fn validate_reservation(reservation: &Reservation) -> Result<(), ErrorReply> {
    let wrong = |field, message: String| Err(ErrorReply::for_field(ErrorCode::InvalidBounds, field, message));
    if !(1..=MAX_RESERVATION_MS).contains(&reservation.lifetime_ms) {
        return wrong(
            "lifetimeMs",
            format!("lifetimeMs must be 1 to {MAX_RESERVATION_MS}"),
        );
    }
    // Without a trigger, the comments tell which capture may claim it.
    if reservation.capture.trigger_ns.is_none() && reservation.capture.comments.is_empty() {
        return wrong(
            "triggerNs",
            "triggerNs is required for a reservation without comments".into(),
        );
    }
    validate_capture(&reservation.capture)
}

/// Validates the comment of an event that joins a capture.
///
/// # Errors
/// The refusal of a comment that is too long.
pub fn validate_join(join: &Join) -> Result<(), ErrorReply> {
    if join
        .comment
        .as_ref()
        .is_some_and(|text| text.len() > MAX_JOINED_BYTES)
    {
        let message = format!("comment may have {MAX_JOINED_BYTES} bytes at most");
        return Err(ErrorReply::for_field(
            ErrorCode::InvalidBounds,
            "comment",
            message,
        ));
    }
    Ok(())
}

/// Validates the bounds of an event for the archive.
///
/// # Errors
/// The refusal of the first field that is out of bounds.
pub fn validate_archive_event(event: &ArchiveEvent) -> Result<(), ErrorReply> {
    let terms = event.terms;
    let snaplen = if terms.snaplen == 0 {
        MAX_SNAPLEN
    } else {
        terms.snaplen
    };
    let logged_bytes = event.hints.logged_frame.len() as u64;
    let logged_length = match event.hints.logged_length {
        0 => logged_bytes,
        length => length.into(),
    };
    let fields: [(&str, u64, std::ops::RangeInclusive<u64>); 10] = [
        ("fingerprint.length", event.fingerprint.len() as u64, 1..=128),
        (
            "description.length",
            event.description.len() as u64,
            0..=MAX_DESCRIPTION_BYTES as u64,
        ),
        ("timeNs", event.time_ns, 0..=u64::MAX / 2),
        ("flow.vlans.length", event.flow.vlans.len() as u64, 0..=8),
        ("terms.rule.severity", terms.rule.severity.into(), 1..=4),
        (
            "terms.retentionSeconds",
            terms.retention_seconds.into(),
            1..=30 * 86_400,
        ),
        (
            "terms.snaplen",
            snaplen.into(),
            MIN_SNAPLEN.into()..=MAX_SNAPLEN.into(),
        ),
        (
            "terms.maxFlowBytes",
            terms.max_flow_bytes.into(),
            64 << 10..=16 << 20,
        ),
        (
            "hints.loggedFrame.length",
            logged_bytes,
            0..=MAX_LOGGED_FRAME_BYTES as u64,
        ),
        (
            "hints.loggedLength",
            logged_length,
            logged_bytes..=MAX_SNAPLEN.into(),
        ),
    ];
    let wrong = fields
        .into_iter()
        .find(|(_, value, allowed)| !allowed.contains(value));
    wrong.map_or(Ok(()), |(field, _, allowed)| {
        let message = format!("{field} must be {} to {}", allowed.start(), allowed.end());
        Err(ErrorReply::for_field(ErrorCode::InvalidBounds, field, message))
    })
}

/// Validates the trigger time against the local clock.
///
/// # Errors
/// The refusal of a trigger more than [`TRIGGER_SLACK_NS`] after `now_ns`.
pub fn validate_trigger(capture: &Capture, now_ns: u64) -> Result<(), ErrorReply> {
    match capture.trigger_ns {
        Some(trigger) if trigger > now_ns.saturating_add(TRIGGER_SLACK_NS) => Err(ErrorReply::for_field(
            ErrorCode::InvalidBounds,
            "triggerNs",
            "triggerNs is more than 1 s in the future by this node's clock; send the time of an event that has \
             happened, and check that the clocks are synchronized",
        )),
        _ => Ok(()),
    }
}

/// Validates the interfaces and the history of an attachment.
///
/// # Errors
/// The refusal of the first field that is out of bounds.
pub fn validate_attach(attach: &Attach) -> Result<(), ErrorReply> {
    let wrong = |field, message: String| Err(ErrorReply::for_field(ErrorCode::InvalidBounds, field, message));
    if attach
        .history_bytes
        .is_some_and(|bytes| bytes > MAX_HISTORY_BYTES)
    {
        return wrong(
            "historyBytes",
            format!("historyBytes must be 0 to {MAX_HISTORY_BYTES}"),
        );
    }
    if attach.history_ms.is_some_and(|ms| !HISTORY_MS.contains(&ms)) {
        let (least, most) = HISTORY_MS.into_inner();
        return wrong("historyMs", format!("historyMs must be {least} to {most}"));
    }
    if attach.linger_ms > Some(MAX_LINGER_MS) {
        return wrong("lingerMs", format!("lingerMs must be 0 to {MAX_LINGER_MS}"));
    }
    let names = Vec::from_iter(attach.interfaces());
    if names.len() > MAX_INTERFACES {
        return wrong(
            "additionalInterfaces",
            format!("a tap has at most {MAX_INTERFACES} interfaces"),
        );
    }
    if (1..names.len()).any(|at| names[..at].contains(&names[at])) {
        return wrong(
            "additionalInterfaces",
            "an interface is named twice; name each one once".into(),
        );
    }
    Ok(())
}

/// # Errors
/// The request has no host or more than two, or an impossible time.
pub fn validate_context(context: &crate::ContextRequest) -> Result<(), ErrorReply> {
    if (1..=2).contains(&context.hosts.len()) && context.time_ns <= u64::MAX / 2 {
        return Ok(());
    }
    let message = "a context needs one or two hosts, and a valid time";
    Err(ErrorReply::for_field(
        ErrorCode::InvalidBounds,
        "context",
        message,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capture() -> Capture {
        Capture {
            tap: crate::messages::TapIdentity {
                namespace: "n".into(),
                name: "t".into(),
                uid: "u".into(),
            },
            filter: None,
            filter_tunnels: false,
            drop_duplicates: false,
            duration_ms: 1,
            max_size_bytes: MIN_SIZE,
            snaplen: 0,
            trigger_ns: None,
            pre_trigger_ms: 0,
            comments: vec![],
            checksum: crate::ChecksumAlgorithm::default(),
            event: None,
            tunnel_port: None,
            flow_starts: false,
            priority: None,
        }
    }

    #[test]
    fn accepts_the_smallest_and_the_largest_capture() {
        validate_capture(&capture()).unwrap();
        validate_capture(&Capture {
            duration_ms: MAX_DURATION_MS,
            max_size_bytes: MAX_SIZE,
            snaplen: MAX_SNAPLEN,
            pre_trigger_ms: MAX_PRE_TRIGGER_MS,
            comments: vec!["c".repeat(MAX_COMMENT_BYTES); MAX_COMMENTS],
            ..capture()
        })
        .unwrap();
    }

    #[test]
    fn refuses_values_beyond_each_limit_and_names_the_field() {
        let beyond = [
            (
                "durationMs",
                Capture {
                    duration_ms: 0,
                    ..capture()
                },
            ),
            (
                "durationMs",
                Capture {
                    duration_ms: MAX_DURATION_MS + 1,
                    ..capture()
                },
            ),
            (
                "maxSizeBytes",
                Capture {
                    max_size_bytes: MIN_SIZE - 1,
                    ..capture()
                },
            ),
            (
                "maxSizeBytes",
                Capture {
                    max_size_bytes: MAX_SIZE + 1,
                    ..capture()
                },
            ),
            (
                "snaplen",
                Capture {
                    snaplen: 63,
                    ..capture()
                },
            ),
            (
                "snaplen",
                Capture {
                    snaplen: MAX_SNAPLEN + 1,
                    ..capture()
                },
            ),
            (
                "preTriggerMs",
                Capture {
                    pre_trigger_ms: MAX_PRE_TRIGGER_MS + 1,
                    ..capture()
                },
            ),
            (
                "comments",
                Capture {
                    comments: vec![String::new(); 17],
                    ..capture()
                },
            ),
            (
                "comments[0]",
                Capture {
                    comments: vec!["c".repeat(1025)],
                    ..capture()
                },
            ),
        ];
        for (field, capture) in beyond {
            let refusal = validate_capture(&capture).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::InvalidBounds);
            assert_eq!(refusal.field.as_deref(), Some(field));
            assert!(refusal.message.contains(field), "{}", refusal.message);
        }
    }

    #[test]
    fn trigger_may_be_at_most_one_second_in_the_future() {
        const NOW: u64 = 1_000_000_000_000;
        let at = |trigger_ns| {
            validate_trigger(
                &Capture {
                    trigger_ns,
                    ..capture()
                },
                NOW,
            )
        };
        for fine in [None, Some(0), Some(NOW), Some(NOW + TRIGGER_SLACK_NS)] {
            at(fine).unwrap();
        }
        for wrong in [NOW + TRIGGER_SLACK_NS + 1, u64::MAX] {
            let refusal = at(Some(wrong)).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::InvalidBounds);
            assert_eq!(refusal.field.as_deref(), Some("triggerNs"));
            assert!(refusal.message.contains("future"), "{}", refusal.message);
        }
    }

    fn attach() -> Attach {
        let spec = crate::InterfaceSpec {
            interface: "eth0".into(),
            promiscuous: false,
        };
        Attach::new(capture().tap, crate::Source::NodeInterface(spec))
    }

    #[test]
    fn interfaces_are_few_and_distinct() {
        let is_valid = |names: &str| {
            let additional_interfaces = names.split(' ').map(Into::into).collect();
            validate_attach(&Attach {
                additional_interfaces,
                ..attach()
            })
            .is_ok()
        };
        assert!(is_valid("a") && is_valid("a b c d e f g"));
        assert!(!is_valid("eth0") && !is_valid("a b a") && !is_valid("a b c d e f g h"));
    }

    #[test]
    fn history_time_is_a_second_to_a_day() {
        let is_valid = |ms| {
            validate_attach(&Attach {
                history_ms: Some(ms),
                ..attach()
            })
            .is_ok()
        };
        assert_eq!(
            [999, 1000, 86_400_000, 86_400_001].map(is_valid),
            [false, true, true, false]
        );
    }

    #[test]
    fn history_size_is_optional_and_limited() {
        let validate = |history_bytes| {
            validate_attach(&Attach {
                history_bytes,
                ..attach()
            })
        };
        for fine in [None, Some(0), Some(MAX_HISTORY_BYTES)] {
            validate(fine).unwrap();
        }
        let refusal = validate(Some(MAX_HISTORY_BYTES + 1)).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::InvalidBounds);
        assert_eq!(refusal.field.as_deref(), Some("historyBytes"));
        assert!(refusal.message.contains("4294967296"), "{}", refusal.message);
    }
}

//! Writes and parses the comments in which a capture file names its event.
//!
//! A signed file cannot be rewritten, and released programs parse its comments, so the words in this file are a stored format
//! and must not change. All other lines about an event are only shown.

use jiff::Timestamp;

/// Precedes each line about the event.
pub const PREFIX: &str = "trawl trigger ";
/// Precedes the user who asked for the capture.
pub const REQUESTER: &str = "trawl requester ";
/// The first line when a person, and no policy, has named the event.
pub const BY_REQUESTER: &str = "as stated by the requester";

/// The line that identifies the event.
pub fn event_line(source: &str, time: Timestamp, seen_at: Timestamp, fingerprint: &str) -> String {
    format!("{source} at {time}, seen at {seen_at}, fingerprint {fingerprint}")
}

/// The line with the event's flow.
pub fn flow_line(protocol: &str, source: &str, destination: &str, community_id: Option<&str>) -> String {
    let id = community_id.map(|id| format!(", community ID {id}"));
    format!(
        "flow {protocol} {source} -> {destination}{}",
        id.unwrap_or_default()
    )
}

/// The event that a file names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatedEvent<'a> {
    pub is_by_requester: bool,
    pub is_alert: bool,
    pub time: Option<Timestamp>,
    pub fingerprint: Option<&'a str>,
    /// Such as `TCP 192.0.2.1:1024 -> 192.0.2.2:80`.
    pub flow: Option<&'a str>,
}

impl<'a> StatedEvent<'a> {
    /// Parses the comments of a section. `None` unless the file is the capture of an event.
    pub fn of_file(comments: &'a [String]) -> Option<Self> {
        let lines = || comments.iter().filter_map(|text| text.strip_prefix(PREFIX));
        let after = |start: &str| lines().find_map(|line| line.strip_prefix(start));
        let alert = after("SuricataAlert at ");
        let event = alert.or_else(|| after("HubbleDrop at "));
        Some(Self {
            is_by_requester: lines().next()? == BY_REQUESTER,
            is_alert: alert.is_some(),
            time: event.and_then(|text| text.split(',').next()?.parse().ok()),
            fingerprint: event.and_then(|text| Some(text.split_once("fingerprint ")?.1)),
            flow: after("flow ").and_then(|text| text.split(',').next()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_comments_are_written_and_parsed() {
        let time = Timestamp::UNIX_EPOCH;
        let lines = [
            BY_REQUESTER.into(),
            event_line("HubbleDrop", time, time, "f"),
            flow_line("TCP", "192.0.2.1:1", "192.0.2.2:2", Some("1:a")),
        ];
        let comments = lines.map(|line| format!("{PREFIX}{line}"));
        assert_eq!(
            comments,
            [
                "trawl trigger as stated by the requester",
                "trawl trigger HubbleDrop at 1970-01-01T00:00:00Z, seen at 1970-01-01T00:00:00Z, fingerprint f",
                "trawl trigger flow TCP 192.0.2.1:1 -> 192.0.2.2:2, community ID 1:a",
            ]
        );
        let event = StatedEvent {
            is_by_requester: true,
            is_alert: false,
            time: Some(time),
            fingerprint: Some("f"),
            flow: Some("TCP 192.0.2.1:1 -> 192.0.2.2:2"),
        };
        assert_eq!(StatedEvent::of_file(&comments), Some(event));
        assert_eq!(StatedEvent::of_file(&["trawl node a".into()]), None);
    }
}

//! The periods in which a capture lacks packets, for a cause that no loss counter shows.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Omission {
    pub cause: OmissionCause,
    pub from: Timestamp,
    pub until: Timestamp,
    /// The interface that received nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// At least so many packets had no room. The loss balance counts them as filtered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packets: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OmissionCause {
    /// The only link of the tap was down.
    LinkDown,
    /// One of several links was down.
    InterfaceDown,
    /// One of several links received nothing while the others did.
    InterfaceSilent,
    /// Older packets of other flows than the event's did not fit into the size limit.
    NoRoomForOtherFlows,
    /// Older packets of the event's flow did not fit.
    NoRoomForEventFlow,
    /// The start of the window was skipped, so that the disk was read up to the event in time.
    ReadTimedOut,
    /// The complete history did not reach that far, so the file has at most the starts of flows and slow flows.
    OnlyFlowStarts,
    /// The same, but the event's flow lacks nothing.
    OnlyOtherFlowStarts,
    /// The archive's limit for the flow, or the size limit of the file, was reached.
    FlowLimit,
    /// This part of the flow was not stored, has left the archive, or is damaged.
    NotArchived,
    /// Sequence numbers or fragment offsets show data that the file lacks.
    SequenceGap,
    /// The file lacks the opening of its connection. Nothing shows when that was, so the period begins at the epoch.
    OpeningMissing,
    /// The sensor did not have the packet of the event, so the file has the copy that the alert logged.
    OnlyLoggedPacket,
    /// The daemon was not running, or its disk did not store this period.
    NotRecorded,
    /// The sensor was overloaded, so the kernel dropped the bulk of fast flows.
    Shunted,
    /// A cause of a later version.
    #[serde(other)]
    Unknown,
}

impl Omission {
    /// Whether the sensor was blind, or half blind.
    pub fn is_outage(&self) -> bool {
        self.cause == OmissionCause::LinkDown || self.is_of_one_direction()
    }

    /// Whether the complete history did not reach back to this period.
    pub fn is_before_history(&self) -> bool {
        matches!(
            self.cause,
            OmissionCause::OnlyFlowStarts | OmissionCause::OnlyOtherFlowStarts
        )
    }

    /// Whether the other interfaces of the tap may have gone on receiving.
    pub fn is_of_one_direction(&self) -> bool {
        matches!(
            self.cause,
            OmissionCause::InterfaceDown | OmissionCause::InterfaceSilent
        )
    }
}

/// One part of a sentence for each cause and interface.
pub fn describe<'a>(omissions: impl IntoIterator<Item = &'a Omission>) -> Vec<String> {
    let omissions = Vec::from_iter(omissions);
    let kinds = omissions.chunk_by(|a, b| (a.cause, &a.interface) == (b.cause, &b.interface));
    kinds.map(describe_kind).collect()
}

fn describe_kind(periods: &[&Omission]) -> String {
    let first = periods[0];
    let seconds: f64 = periods
        .iter()
        .map(|period| period.until.duration_since(period.from).as_secs_f64())
        .sum();
    let since = first.from.strftime("%T");
    let time = match periods.len() {
        1 => format!("{seconds:.1} s from {since} UTC"),
        count => format!("{seconds:.1} s in {count} periods from {since} UTC"),
    };
    let interface = trawl_text::clean(first.interface.as_deref().unwrap_or("an interface"), 32);
    let packets = periods
        .iter()
        .filter_map(|period| period.packets)
        .fold(0, u64::saturating_add);
    let left_out = |flows: &str| {
        let count = if packets > 0 {
            format!("at least {packets} ")
        } else {
            String::new()
        };
        format!("{count}older packets of {flows} were left out to fit maxSize or the reservation")
    };
    match first.cause {
        OmissionCause::LinkDown | OmissionCause::InterfaceDown => {
            format!("the link of {interface} was down for up to {time}")
        }
        OmissionCause::InterfaceSilent => format!("{interface} was silent for up to {time}"),
        OmissionCause::NoRoomForOtherFlows => left_out("other flows"),
        OmissionCause::NoRoomForEventFlow => left_out("the event's flow"),
        OmissionCause::ReadTimedOut => format!("the history on disk was too slow to read {time}"),
        OmissionCause::OnlyFlowStarts => {
            format!("the history had at most the starts of flows and slow flows for {time}")
        }
        OmissionCause::OnlyOtherFlowStarts => {
            format!("the history lacked the bulk of other flows for {time}")
        }
        OmissionCause::FlowLimit => format!("a size limit left out packets of the flow for {time}"),
        OmissionCause::NotArchived => format!("the archive lacks the flow for {time}"),
        OmissionCause::NotRecorded => format!("the sensor was stopped or did not store {time}"),
        OmissionCause::Shunted => format!("the overloaded sensor dropped the bulk of fast flows for {time}"),
        OmissionCause::SequenceGap => {
            format!("TCP data or an IP fragment is missing within {time}")
        }
        OmissionCause::OpeningMissing => format!(
            "the file lacks the opening of the connection, and whatever was sent before {} UTC",
            first.until.strftime("%T")
        ),
        OmissionCause::OnlyLoggedPacket => {
            "the packet of the event is the copy that the alert logged, not one that the sensor captured"
                .into()
        }
        OmissionCause::Unknown => format!("packets are missing for {time}"),
    }
}

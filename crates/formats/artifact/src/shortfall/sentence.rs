//! The words for each cause. No match here has a wildcard, so a new cause does not compile until it has a sentence.

use jiff::{SignedDuration, Timestamp};
use trawl_text::{counted, counted_with_verb};

use super::{Cause, Shortfall};
use crate::omission::OmissionCause;

const GAVE_WAY: &str = "unanswered flows or those of the loudest hosts gave way in the flow history";
const EVICTED: &str = "the full archive has evicted the stored contexts";

/// Describes shortfalls with the same cause and detail. `group` is not empty.
pub(super) fn describe(group: &[&Shortfall]) -> String {
    let Shortfall { cause, detail, .. } = group[0];
    let totals = Totals::of(group);
    let Totals { length, from, .. } = &totals;
    let packets = counted(totals.packets, "packet");
    let end = format!("so the file does not cover the last {length} of its window");
    match *cause {
        Cause::Omitted(cause) => totals.omitted(cause, detail),
        Cause::ContextGap(cause) => {
            let why = match cause {
                OmissionCause::NoRoomForOtherFlows => {
                    "it serves many hosts, or its probes or flows exceed their room".into()
                }
                OmissionCause::Shunted => "the overloaded sensor dropped packets of fast flows".into(),
                OmissionCause::NotRecorded => "the sensor has no record of that time".into(),
                OmissionCause::GaveWay => GAVE_WAY.into(),
                OmissionCause::Evicted => EVICTED.into(),
                other => totals.omitted(other, "an interface"),
            };
            format!("the context lacks flows of {detail} for {length}: {why}")
        }
        Cause::BeganLate => {
            format!(
                "the history did not reach back further, so the file does not cover {detail} {length} of its window"
            )
        }
        Cause::FlowBeganEarlier => format!("the flow began {length} before the file ({detail})"),
        Cause::Full => format!("maxSize was reached at {from} UTC, {end}"),
        Cause::FullBeforeStart => {
            format!("maxSize was reached at {from} UTC, before the capture had started, {end}")
        }
        Cause::Failed => format!("the capture is partial: it failed at {from} UTC"),
        Cause::Salvaged => "the file was salvaged from an interrupted capture".into(),
        Cause::Lost => counted_with_verb(
            totals.packets,
            "packet",
            ["of the interface was lost", "of the interface were lost"],
        ),
        Cause::LossesUnknown => "the losses are not known".into(),
        Cause::DiskGap => format!("the history on disk has a gap of {}", totals.time()),
        Cause::CutOff => {
            format!("the cut-off of the history on disk left out {packets} of flows beyond {detail} bytes")
        }
        Cause::EncryptedBulk => format!("the history on disk left out {packets} of encrypted bulk"),
        Cause::BytesCut => format!(
            "at least {} cut",
            counted_with_verb(detail, "byte", ["was", "were"])
        ),
        Cause::FlowNotEnded => format!("the flow had not ended at {detail} UTC, where the file ends"),
        Cause::FlowNotFollowed => {
            format!("the flow was not followed after {detail} UTC, and the file does not show its end")
        }
        Cause::ContextNotEnded => {
            format!("the context goes on until {detail} UTC, so export it again after that")
        }
        Cause::Unauthenticated => {
            format!(
                "{detail} is not authenticated, because all or part of it was stored without the archive's key"
            )
        }
        // Notifications send these sentences out of the installation, so the sentence does not quote the filter.
        Cause::NeverRecorded => "the tap never records packets that match its neverRecord filter".into(),
        Cause::Snaplen => format!(
            "{} cut short by a snaplen",
            counted_with_verb(totals.packets, "packet", ["is", "are"])
        ),
    }
}

/// The sums of a group of shortfalls, with times as text.
struct Totals {
    length: String,
    periods: usize,
    from: String,
    until: String,
    packets: u64,
}

impl Totals {
    fn of(group: &[&Shortfall]) -> Self {
        let periods = || group.iter().filter_map(|found| found.period.as_ref());
        let clock = |time: Option<Timestamp>| time.unwrap_or_default().strftime("%T").to_string();
        let lengths =
            periods().map(|period| period.end.duration_since(period.start).max(SignedDuration::ZERO));
        let packets = group.iter().filter_map(|found| found.packets);
        Self {
            length: format_length(lengths.fold(SignedDuration::ZERO, SignedDuration::saturating_add)),
            periods: periods().count(),
            from: clock(periods().map(|period| period.start).min()),
            until: clock(periods().map(|period| period.end).max()),
            packets: packets.fold(0, u64::saturating_add),
        }
    }

    fn time(&self) -> String {
        let Self { length, from, .. } = self;
        match self.periods {
            1 => format!("{length} from {from} UTC"),
            count => format!("{length} in {count} periods from {from} UTC"),
        }
    }

    fn omitted(&self, cause: OmissionCause, interface: &str) -> String {
        use OmissionCause as O;
        let time = self.time();
        let left_out = |flows: &str| {
            let packets = match self.packets {
                0 => "older packets".into(),
                count => format!("at least {}", counted(count, "older packet")),
            };
            let verb = if self.packets == 1 { "was" } else { "were" };
            format!("{packets} of {flows} {verb} left out to fit maxSize or the reservation")
        };
        match cause {
            O::LinkDown | O::InterfaceDown => format!("the link of {interface} was down for up to {time}"),
            O::InterfaceSilent => format!("{interface} was silent for up to {time}"),
            O::NoRoomForOtherFlows => left_out("other flows"),
            O::NoRoomForEventFlow => left_out("the event's flow"),
            O::ReadTimedOut => format!("the history on disk was too slow to read {time}"),
            O::OnlyFlowStarts => {
                format!("the history had at most the starts of flows and slow flows for {time}")
            }
            O::OnlyOtherFlowStarts => format!("the history lacked the bulk of other flows for {time}"),
            O::FlowLimit => format!("a size limit left out packets of the flow for {time}"),
            O::NotArchived => format!("the archive lacks the flow for {time}"),
            O::NotRecorded => format!("the sensor was stopped or did not store {time}"),
            O::Shunted => format!("the overloaded sensor dropped the bulk of fast flows for {time}"),
            O::BulkCut => format!("the kernel dropped the bulk of flows that every feed cuts, for {time}"),
            O::CutUntilStart => format!("the kernel still cut the bulk of flows in progress for {time}"),
            O::GaveWay => format!("{GAVE_WAY} for {time}"),
            O::Evicted => format!("{EVICTED} for {time}"),
            O::SequenceGap => format!("TCP data or an IP fragment is missing within {time}"),
            O::OpeningMissing => format!(
                "the file does not show the start of the flow, and lacks whatever was sent before {} UTC",
                self.until
            ),
            O::OnlyLoggedPacket => {
                "the packet of the event is the copy that the alert logged, not one that the sensor captured"
                    .into()
            }
            O::Unknown => format!("packets are missing for {time}"),
        }
    }
}

/// The length of a period with its unit.
pub(crate) fn time_between(from: Timestamp, until: Timestamp) -> String {
    format_length(until.duration_since(from))
}

/// Chooses a unit in which a short period does not read as zero.
fn format_length(length: SignedDuration) -> String {
    match length.as_nanos() {
        ..=0 => "0 s".into(),
        ns @ 1..1_000_000 => format!("{:.3} ms", (ns as f64 / 1e3).ceil() / 1e3),
        ns @ 1_000_000..100_000_000 => format!("{:.0} ms", ns as f64 / 1e6),
        _ => format!("{:.1} s", length.as_secs_f64()),
    }
}

//! Checks what the manifest of an archived flow claims against the frames of its file.
//!
//! A signature shows who made a claim, not that it is true. So the reader repeats the daemon's proof, and takes every
//! period for recorded that the manifest does not except.

mod frames;
#[cfg(test)]
mod tests;

use std::fmt;

use jiff::Timestamp;
use trawl_artifact::archive::Unfollowed;
use trawl_artifact::event_comment::StatedEvent;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission::{Omission, OmissionCause};
use trawl_artifact::outcome::Outcome;
use trawl_artifact::verify::timestamp;
use trawl_events::values::Protocol;
use trawl_proof::{FlowEnd, FlowKind, Periods, prove};

pub(crate) use frames::FrameHeaders;

/// A claim of the manifest that the frames contradict or do not prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unproved {
    Opening,
    Holes {
        count: usize,
        first_ns: u64,
    },
    End(FlowKind),
    Idle,
    /// Nothing was checked, because the headers do not fit into the memory limit.
    TooLarge,
    /// Nothing was checked, because the connection is in a tunnel on this port.
    UnknownTunnel(u16),
}

/// `manifest` must match the file that has these section comments and frames.
pub(crate) fn check(manifest: &Manifest, comments: &[String], frames: &FrameHeaders) -> Vec<Unproved> {
    let (Some(archive), Some(last_ns)) = (manifest.archive, last_of_flow_ns(manifest, frames)) else {
        return Vec::new();
    };
    let stated = stated_kind(comments);
    let may_be_tcp = stated.map_or(archive.flow_ended, |kind| kind == FlowKind::Tcp);
    if is_excerpt(manifest) || may_be_tcp && frames.has_cut_header {
        return Vec::from_iter(
            (archive.flow_ended && !may_be_tcp).then_some(Unproved::End(FlowKind::Connectionless)),
        );
    }
    if frames.is_full() {
        return vec![Unproved::TooLarge];
    }
    if let Some(port) = frames.unknown_tunnel.filter(|_| stated == Some(FlowKind::Tcp)) {
        return vec![Unproved::UnknownTunnel(port)];
    }
    // An alert on a malformed header names TCP, although no connection can be read.
    let kind = match may_be_tcp && frames.has_segment() {
        true => FlowKind::Tcp,
        false => FlowKind::Connectionless,
    };
    let after_last_ns = last_ns.saturating_add(1);
    let window = nanoseconds(
        manifest
            .context
            .as_ref()
            .map_or(manifest.requested_from, |context| context.flow_from),
    )..nanoseconds(archive.until).max(after_last_ns);
    let gaps = Periods::from_iter(
        manifest
            .omissions
            .iter()
            .filter(|omission| explains_holes(omission, manifest))
            .map(|gap| nanoseconds(gap.from)..nanoseconds(gap.until)),
    );
    let recorded = Periods::from_iter(gaps.missing_in(&(nanoseconds(manifest.flow_from())..window.end)));
    let proof = prove(kind, frames.iter(), &window, &recorded);

    let mut unproved = Vec::new();
    // A counted loss has no time, so it may have been any packet.
    if manifest.lost().unwrap_or(0) == 0 {
        if proof
            .missing_opening_ns
            .is_some_and(|ns| !admits_packets_before(manifest, ns))
        {
            unproved.push(Unproved::Opening);
        }
        if let Some(first_ns) = proof.holes.iter().map(|hole| hole.start).min() {
            unproved.push(Unproved::Holes {
                count: proof.holes.len(),
                first_ns,
            });
        }
    }
    let admits_later_packets = proof.unrecorded.iter().any(|gap| gap.end > after_last_ns);
    let may_be_closed = proof.end == FlowEnd::Closed || kind == FlowKind::Tcp && admits_later_packets;
    if archive.flow_ended && !may_be_closed {
        unproved.push(Unproved::End(stated.unwrap_or(kind)));
    }
    if archive.unfollowed == Some(Unfollowed::Idle) && proof.end == FlowEnd::Open && !admits_later_packets {
        unproved.push(Unproved::Idle);
    }
    unproved
}

fn last_of_flow_ns(manifest: &Manifest, frames: &FrameHeaders) -> Option<u64> {
    match manifest.context {
        Some(_) => frames.iter().map(|frame| frame.stamp_ns).max(),
        None => manifest.last_packet.map(nanoseconds),
    }
}

/// The frames of a tunnel do not show which of their flows is meant, so the event decides. `None` if it names no
/// flow, or only an extension header.
fn stated_kind(comments: &[String]) -> Option<FlowKind> {
    let (name, ends) = StatedEvent::of_file(comments)?.flow?.split_once(' ')?;
    let protocol = Protocol::parse(name)
        .ok()
        .filter(|protocol| protocol.is_transport())?;
    (ends != "unknown -> unknown").then(|| FlowKind::of_protocol(protocol.number()))
}

/// Whether the manifest says that the export left out archived packets, for a filter, a size limit or a failure.
fn is_excerpt(manifest: &Manifest) -> bool {
    manifest.truncated
        || manifest.outcome == Outcome::Failed
        || manifest.loss_balance.is_some_and(|balance| balance.filtered > 0)
}

/// Whether an omission explains missing packets after the first one. The mark of a logged copy among captured frames is
/// only about that copy.
fn explains_holes(omission: &Omission, manifest: &Manifest) -> bool {
    match omission.cause {
        OmissionCause::OpeningMissing => false,
        OmissionCause::OnlyLoggedPacket => manifest.flow_packets() == 1,
        _ => is_of_flow(omission),
    }
}

fn is_of_flow(omission: &Omission) -> bool {
    !matches!(
        omission.cause,
        OmissionCause::NoRoomForOtherFlows | OmissionCause::OnlyOtherFlowStarts
    )
}

fn admits_packets_before(manifest: &Manifest, first_ns: u64) -> bool {
    manifest.covered_from > manifest.requested_from
        || manifest.omissions.iter().any(|omission| {
            is_of_flow(omission)
                && omission.cause != OmissionCause::SequenceGap
                && nanoseconds(omission.from) <= first_ns
        })
}

fn nanoseconds(time: Timestamp) -> u64 {
    time.as_nanosecond().max(0).try_into().unwrap_or(u64::MAX)
}

impl fmt::Display for Unproved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ENDED: &str = "the manifest says that the flow had ended";
        const UNCHECKED: &str = "it was not checked whether the flow is whole";
        match self {
            Self::Opening => f.write_str("the file lacks the opening of its connection, and the manifest does not say so"),
            Self::Holes { count, first_ns } => write!(
                f,
                "TCP data or an IP fragment is missing in {count} {} after {} UTC, where the manifest states no gap and no loss",
                if *count == 1 { "place" } else { "places" },
                timestamp(*first_ns).unwrap_or_default().strftime("%T")
            ),
            Self::End(FlowKind::Tcp) => write!(f, "{ENDED}, but the file lacks the close of its connection, so later packets may be missing"),
            Self::End(FlowKind::Connectionless) => write!(f, "{ENDED}, but only a TCP connection can prove its end, so packets may be missing"),
            Self::Idle => f.write_str("the manifest says that the flow was idle, but its connection is open or its silence was too short"),
            Self::TooLarge => write!(f, "{UNCHECKED}, because the file has too many packets"),
            Self::UnknownTunnel(port) => write!(f, "{UNCHECKED}, because it is in a tunnel; run trawlctl capture view --tunnel-port {port}"),
        }
    }
}

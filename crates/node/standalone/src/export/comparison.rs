//! Whether a repeated export adds to the earlier file. A flow grows while it is open, and loses parts when they give way.
//!
//! A gap that only the new manifest states can be a loss since the earlier export, or one that the earlier manifest failed
//! to state. Only the packets tell these apart.

use std::io::{BufReader, Read};
use std::ops::Range;

use jiff::Timestamp;
use trawl_artifact::archive::Authentication;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::{Class, Scope, Shape, Shortfall};
use trawl_artifact::verify::timestamp;
use trawl_pcapng::{Packet, PacketReader, ReadError};

pub struct Export<'a, R> {
    pub manifest: &'a Manifest,
    pub file: R,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Comparison {
    Better,
    Same,
    /// The new file lacks something of the earlier one, whatever else it has.
    Worse,
    /// The archive's key vouches only for the earlier file.
    NotAuthenticated,
}

pub fn compare<R: Read>(new: Export<'_, R>, earlier: Export<'_, R>) -> Result<Comparison, ReadError> {
    let comparison = compare_manifests(new.manifest, earlier.manifest);
    if matches!(comparison, Comparison::Better | Comparison::Same) && !has_all_packets(new, earlier)? {
        return Ok(Comparison::Worse);
    }
    Ok(comparison)
}

/// Assumes that the new file has all packets of the earlier one.
fn compare_manifests(new: &Manifest, earlier: &Manifest) -> Comparison {
    let is_authenticated = |manifest| authentication(manifest) == Some(Authentication::Authenticated);
    let has_context_ended = |manifest: &Manifest| {
        manifest
            .context
            .as_ref()
            .is_some_and(|context| context.until >= context.requested_until)
    };
    let has_failed = |manifest: &Manifest| manifest.shortfalls().worst() == Some(Class::CaptureFailed);
    if is_authenticated(earlier) && !is_authenticated(new) {
        Comparison::NotAuthenticated
    } else if has_failed(new) && !has_failed(earlier) {
        Comparison::Worse
    } else if new.packet_count > earlier.packet_count
        || new.truncated_packets < earlier.truncated_packets
        || has_context_ended(new) && !has_context_ended(earlier)
    {
        Comparison::Better
    } else if claims(new) == claims(earlier) {
        Comparison::Same
    } else if proves_less(new, earlier) {
        Comparison::Worse
    } else {
        Comparison::Better
    }
}

/// `None` from 0.3.0, which did not prove its claims.
fn authentication(manifest: &Manifest) -> Option<Authentication> {
    manifest.archive?.authentication
}

/// What a manifest says of its flow, without the times that advance while the flow is followed.
fn claims(manifest: &Manifest) -> impl PartialEq + use<> {
    (
        manifest.outcome,
        manifest.covered_from,
        manifest.archive.map(|part| {
            (
                part.flow_ended,
                part.unfollowed,
                part.cut_bytes,
                // A daemon that has got a key calls `NotAuthenticated` what it called `NoKey`.
                part.authentication
                    .map(|state| state == Authentication::Authenticated),
            )
        }),
        Vec::from_iter(
            gaps(manifest).map(|(gap, period)| (gap.class(), gap.shape(), gap.scope, period.start)),
        ),
    )
}

/// The shortfalls within the window of the flow, each with its period.
fn gaps(manifest: &Manifest) -> impl Iterator<Item = (Shortfall, Range<Timestamp>)> + use<> {
    let is_inside =
        |found: &Shortfall| found.is_gap() || matches!(found.shape(), Shape::Opening | Shape::LoggedCopy);
    let inside = manifest.shortfalls().of_flow().filter(is_inside);
    Vec::from_iter(
        inside
            .iter()
            .filter_map(|gap| Some((gap.clone(), gap.period.clone()?))),
    )
    .into_iter()
}

/// Whether the earlier manifest is the better account of the same packets, as after the loss of a part without packets.
fn proves_less(new: &Manifest, earlier: &Manifest) -> bool {
    if authentication(new).is_some() != authentication(earlier).is_some() {
        return authentication(earlier).is_some();
    }
    let until = earlier.requested_until();
    let known = Vec::from_iter(gaps(earlier).map(|(_, period)| period));
    let is_forgotten = |(gap, period): (Shortfall, Range<Timestamp>)| {
        let is_known =
            |known: &Range<Timestamp>| known.start <= period.start && known.end >= period.end.min(until);
        let has_left_archive = (gap.scope, gap.shape()) == (Scope::EventFlow, Shape::Unrecorded);
        has_left_archive && period.start < until && !known.iter().any(is_known)
    };
    let is_final = new
        .archive
        .is_some_and(|part| part.flow_ended || part.unfollowed.is_some());
    new.requested_until() < until && !is_final || gaps(new).any(is_forgotten)
}

/// Both files are in the order of their stamps, but simultaneous packets may have changed places.
pub fn has_all_packets<R: Read>(new: Export<'_, R>, earlier: Export<'_, R>) -> Result<bool, ReadError> {
    let mut offered = PacketReader::open(BufReader::new(new.file))?;
    let mut wanted = PacketReader::open(BufReader::new(earlier.file))?;
    let (mut next, mut simultaneous) = (offered.next_packet()?, Vec::<Packet>::new());
    while let Some(packet) = wanted.next_packet()? {
        simultaneous.retain(|other| other.time_ns == packet.time_ns);
        while let Some(other) = next.take_if(|other| other.time_ns <= packet.time_ns) {
            if other.time_ns == packet.time_ns {
                simultaneous.push(other);
            }
            next = offered.next_packet()?;
        }
        match simultaneous
            .iter()
            .position(|other| other.data.starts_with(&packet.data))
        {
            Some(index) => drop(simultaneous.swap_remove(index)),
            None if is_superseded_copy(&packet, new.manifest, earlier.manifest) => {}
            None => return Ok(false),
        }
    }
    Ok(true)
}

/// Whether a packet is the alert's logged copy, and the new file has what the sensor captured at that time.
fn is_superseded_copy(packet: &Packet, new: &Manifest, earlier: &Manifest) -> bool {
    let time = packet.time_ns.and_then(timestamp).unwrap_or_default();
    gaps(earlier).any(|(gap, period)| gap.shape() == Shape::LoggedCopy && period.contains(&time))
        && new.packet_count >= earlier.packet_count
        && (new.covered_from..new.requested_until()).contains(&time)
        && !gaps(new).any(|(_, period)| period.contains(&time))
}

#[cfg(test)]
mod tests;

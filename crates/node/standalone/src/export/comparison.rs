//! Whether a repeated export adds to the earlier file. A flow grows while it is open, and loses parts when they give way.
//!
//! A gap that only the new manifest states can be a loss since the earlier export, or one that the earlier manifest failed
//! to state. Only the packets tell these apart.

use std::io::{BufReader, Read};

use trawl_artifact::archive::Authentication;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission::{Omission, OmissionCause};
use trawl_artifact::outcome::Outcome;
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
    let has_failed = |manifest: &Manifest| manifest.outcome == Outcome::Failed;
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
        Vec::from_iter(manifest.omissions.iter().map(|gap| (gap.cause, gap.from))),
    )
}

/// Whether the earlier manifest is the better account of the same packets, as after the loss of a part without packets.
fn proves_less(new: &Manifest, earlier: &Manifest) -> bool {
    if authentication(new).is_some() != authentication(earlier).is_some() {
        return authentication(earlier).is_some();
    }
    let until = earlier.requested_until();
    let is_forgotten = |gap: &Omission| {
        let is_known = |known: &Omission| known.from <= gap.from && known.until >= gap.until.min(until);
        gap.cause == OmissionCause::NotArchived && gap.from < until && !earlier.omissions.iter().any(is_known)
    };
    let is_final = new
        .archive
        .is_some_and(|part| part.flow_ended || part.unfollowed.is_some());
    new.requested_until() < until && !is_final || new.omissions.iter().any(is_forgotten)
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
    let is_around = |gap: &Omission| (gap.from..gap.until).contains(&time);
    earlier
        .omissions
        .iter()
        .any(|gap| gap.cause == OmissionCause::OnlyLoggedPacket && is_around(gap))
        && new.packet_count >= earlier.packet_count
        && (new.covered_from..new.requested_until()).contains(&time)
        && !new.omissions.iter().any(is_around)
}

#[cfg(test)]
mod tests;

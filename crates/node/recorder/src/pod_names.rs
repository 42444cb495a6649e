//! Names the pods of a finished file in a name resolution block.
//!
//! Wireshark has one name for an address in a whole file. So an address is named only if that name is wrong for none of
//! its packets. Comments say what is left out.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Seek};
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use trawl_artifact::verify::timestamp;
use trawl_filter::decode::Packets;
use trawl_pcapng::{PacketReader, comment, write};
use trawl_pods::{Owner, Pod, PodTable};
use trawl_text::clean;

const PREFIX: &str = "trawl pods ";
/// With these, the joined events and the request, a file stays below the comments that its checker keeps.
const MAX_DETAILS: usize = 12;
const MAX_COMMENT_BYTES: usize = 400;
/// The kernel closes the connections of a pod after its containers have ended.
const TEARDOWN: SignedDuration = SignedDuration::from_secs(2);

/// The packets of one address.
#[derive(Default)]
struct Usage<'a> {
    packets: u64,
    has_unknown_owner: bool,
    /// With the times of their first and last packet.
    pods: Vec<(&'a Pod, Timestamp, Timestamp)>,
}

#[derive(Default)]
struct Findings<'a> {
    /// Only addresses that the table has, so that the traffic cannot make it grow.
    addresses: BTreeMap<IpAddr, Usage<'a>>,
    unwatched_packets: u64,
}

impl<'a> Findings<'a> {
    fn read(mut file: &File, table: &'a PodTable, tunnel_port: Option<u16>) -> io::Result<Self> {
        file.rewind()?;
        let mut reader =
            PacketReader::open(BufReader::with_capacity(256 << 10, file)).map_err(io::Error::other)?;
        let mut findings = Self::default();
        while let Some(packet) = reader.next_packet().map_err(io::Error::other)? {
            let time = packet.time_ns.and_then(timestamp).unwrap_or_default();
            findings.unwatched_packets += u64::from(!table.is_complete_at(time));
            let layers = Packets::of(&packet.data).with_tunnel_port(tunnel_port);
            let ends = layers
                .filter_map(|layer| layer.addresses())
                .flat_map(|ends| ends.into_iter().zip([true, false]));
            for (address, is_source) in ends.filter(|(address, _)| table.contains(*address)) {
                let owner = match table.owner(address, time) {
                    // Packets can go to an unused address, but a sender is a pod that has not been reported.
                    Owner::NoPod if is_source => match table.owner(address, time - TEARDOWN) {
                        Owner::NoPod => Owner::Unknown,
                        earlier => earlier,
                    },
                    owner => owner,
                };
                findings.add(address, owner, time);
            }
        }
        Ok(findings)
    }

    fn add(&mut self, address: IpAddr, owner: Owner<'a>, time: Timestamp) {
        let usage = self.addresses.entry(address).or_default();
        usage.packets += 1;
        match owner {
            Owner::Pod(pod) => match usage.pods.iter_mut().find(|(known, ..)| known.has_same_name(pod)) {
                Some((_, first, last)) => (*first, *last) = (time.min(*first), time.max(*last)),
                None => usage.pods.push((pod, time, time)),
            },
            Owner::Unknown => usage.has_unknown_owner = true,
            Owner::NoPod => {}
        }
    }

    /// The comments, and a block with as many of the busiest addresses as fit into `room` beside them.
    fn encode(self, room: usize) -> (Vec<String>, Vec<u8>) {
        let mut addresses = Vec::from_iter(self.addresses);
        addresses.sort_by_key(|(_, usage)| Reverse(usage.packets));
        let (mut names, mut details, mut ambiguous) = (Vec::new(), Vec::new(), 0);
        for (address, usage) in addresses {
            match (usage.pods.as_slice(), usage.has_unknown_owner) {
                ([], false) => {}
                ([(pod, ..)], false) => names.push((address, pod.to_string())),
                (pods, _) => {
                    ambiguous += 1;
                    let lines = pods
                        .iter()
                        .map(|(pod, first, last)| format!("{address} from {first:.3} to {last:.3}: {pod}"));
                    details.extend(lines.take(MAX_DETAILS - details.len()));
                }
            }
        }
        let for_comments = (1 + details.len()) * (MAX_COMMENT_BYTES + 4);
        let (block, named) = write::name_resolution(&names, room.saturating_sub(for_comments));
        let omissions = [
            ("addresses with several or unknown pods", ambiguous),
            ("names beyond the size limit", (names.len() - named) as u64),
            (
                "packets from times when pods were not watched",
                self.unwatched_packets,
            ),
        ];
        let omissions = omissions.iter().filter(|(_, count)| *count > 0);
        let omissions = String::from_iter(omissions.map(|(what, count)| format!("; {what}: {count}")));
        details.insert(0, format!("addresses named: {named}{omissions}"));
        (details, block)
    }
}

/// Adds the names, or why there are none. The file does not grow beyond `max_size`.
pub(crate) fn add(
    file: &File,
    table: &Result<PodTable, String>,
    tunnel_port: Option<u16>,
    max_size: u64,
) -> io::Result<()> {
    let length = file.metadata()?.len();
    let room = max_size.saturating_sub(length) as usize;
    let insert = || {
        let (texts, block) = match table {
            Ok(table) => Findings::read(file, table, tunnel_port)?.encode(room),
            Err(problem) => (vec![format!("not named: {problem}")], Vec::new()),
        };
        tracing::info!(result = texts[0], "pod names");
        let texts = texts.iter().take(room / (MAX_COMMENT_BYTES + 4));
        let comments = Vec::from_iter(texts.map(|text| clean(&format!("{PREFIX}{text}"), MAX_COMMENT_BYTES)));
        match comments.is_empty() {
            true => Err(io::Error::other("the file has reached its size limit")),
            false => comment::append_with_block(file, &comments, &block),
        }
    };
    match insert() {
        Err(error) if file.metadata()?.len() == length => {
            tracing::warn!(%error, "cannot name the pods in the capture file");
            Ok(())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests;

//! Estimates the size of a flow from what Zeek has counted.

use trawl_api::ByteSize;
use trawl_api::limits::MAX_SIZE;
use trawl_events::details::Connection;

/// The size limit of a small flow.
const SMALLEST_LIMIT: u64 = 50 << 20;
/// Bytes of the headers of Ethernet, IPv4 and UDP.
const LEAST_OVERHEAD: u64 = 42;
/// Bytes of headers and pcapng block for each packet, with room for a tunnel.
const MOST_OVERHEAD: u64 = 256;

/// Bounds on the bytes of a flow's packets.
#[derive(Clone, Copy)]
pub struct FlowSize {
    pub least: u64,
    /// Allows for a mirror that delivers each packet twice.
    pub most: u64,
}

impl FlowSize {
    /// `None` if no record has counted anything.
    pub fn of<'a>(connections: impl Iterator<Item = &'a Connection>) -> Option<Self> {
        let (mut payload, mut packets) = (Vec::new(), Vec::new());
        for counted in connections {
            payload.extend([counted.source_bytes, counted.destination_bytes]);
            packets.extend([counted.source_packets, counted.destination_packets]);
        }
        let sum = |counts: Vec<Option<u64>>| counts.into_iter().flatten().reduce(u64::saturating_add);
        let (payload, packets) = (sum(payload), sum(packets));
        let with = |overhead: u64| {
            let headers = packets.unwrap_or(0).saturating_mul(overhead);
            payload.unwrap_or(0).saturating_add(headers)
        };
        (payload.is_some() || packets.is_some()).then(|| Self {
            least: with(LEAST_OVERHEAD),
            most: with(MOST_OVERHEAD).saturating_mul(2),
        })
    }
}

/// The size limit of the capture. A flow of unknown size gets the largest.
pub fn limit(size: Option<FlowSize>) -> ByteSize {
    let bytes = size.map_or(MAX_SIZE, |size| size.most.clamp(SMALLEST_LIMIT, MAX_SIZE));
    ByteSize::parse(&format!("{}Mi", bytes.div_ceil(1 << 20))).expect("a whole number of mebibytes")
}

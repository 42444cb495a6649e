//! All flows of a file, page by page, in bounded memory.
//!
//! A [`View`] has every flow of most files, and lists them by size. Of a scan with a million flows it has only the
//! largest, and sizes are known only at the end of the file. Such a file is read again for each page, and is listed by
//! address: the first packet of a flow already shows whether the flow can be on the page.

use std::collections::BTreeMap;
use std::io::Read;

use trawl_decompress::Decompressor;
use trawl_pcapng::{Packet, PacketReader, ReadError};

use crate::flow::{self, FlowKey, Vlans};
use crate::flows::Flow;
use crate::{FlowTable, View, link};

/// What tells one flow of a file from the others.
pub type FlowId = (FlowKey, Vlans);

#[derive(Debug)]
pub struct FlowPage {
    pub table: FlowTable,
    pub has_more: bool,
    /// Whether the largest flow is first. Otherwise the order is by protocol and address.
    pub is_by_size: bool,
    /// The wanted flows on all pages, if they were counted.
    pub total: Option<usize>,
    /// Why the file could not be read to its end.
    pub damage: Option<String>,
}

impl View {
    /// `None` if the file has too many flows to count.
    pub fn flow_count(&self) -> Option<usize> {
        self.tally.flows.number()
    }

    /// The `size` wanted flows that follow `after`. `None` if the view lacks flows, which [`FlowPage::read`] then lists.
    pub fn flow_page(
        &self,
        is_wanted: impl Fn(&FlowId) -> bool,
        after: Option<FlowId>,
        size: usize,
    ) -> Option<FlowPage> {
        let all = self.tally.flows.all()?;
        let wanted = all.iter().filter(|(id, _)| is_wanted(id));
        let mut flows = Vec::from_iter(wanted.map(|(_, flow)| *flow));
        let total = Some(flows.len());
        if let Some(last) = after.and_then(|id| all.get(&id)) {
            flows.retain(|flow| flow.rank() > last.rank());
        }
        flows.sort_unstable_by_key(Flow::rank);
        Some(FlowPage {
            table: FlowTable::new(&flows[..size.min(flows.len())], self.tally.first_ns),
            has_more: flows.len() > size,
            is_by_size: true,
            total,
            damage: self.problems.first().cloned(),
        })
    }
}

impl FlowPage {
    /// Reads `source`, which may be compressed, for the `size` wanted flows that follow `after`.
    ///
    /// # Errors
    /// `source` is no capture file.
    pub fn read(
        source: impl Read,
        is_wanted: impl Fn(&FlowId) -> bool,
        after: Option<FlowId>,
        size: usize,
    ) -> Result<Self, ReadError> {
        let (mut packets, mut packet) = (PacketReader::open(Decompressor::new(source)?)?, Packet::default());
        // One flow beyond the page shows that there are more.
        let (mut first, mut start_ns) = (BTreeMap::<FlowId, Flow>::new(), None);
        let damage = loop {
            match packets.read_packet(&mut packet) {
                Ok(true) => {}
                end => break end.err(),
            }
            start_ns = start_ns.into_iter().chain(packet.time_ns).min();
            let Some(frame) = link::to_ethernet(packet.link_type, &packet.data) else {
                continue;
            };
            let Some((key, from)) = flow::decode(&frame.bytes).flow else {
                continue;
            };
            let id = (key, Vlans::of(&frame.bytes));
            let is_beyond = first.len() > size && first.last_key_value().is_some_and(|(last, _)| id > *last);
            if Some(id) > after && !is_beyond && is_wanted(&id) {
                let flow = first.entry(id).or_insert_with(|| Flow::new(key, id.1, from));
                flow.add(from, packet.wire_length.into(), packet.time_ns);
                if first.len() > size + 1 {
                    first.pop_last();
                }
            }
        };
        let has_more = first.len() > size;
        let flows = Vec::from_iter(first.into_values().take(size));
        Ok(Self {
            table: FlowTable::new(&flows, start_ns),
            has_more,
            is_by_size: false,
            total: (after.is_none() && !has_more).then_some(flows.len()),
            damage: damage.map(|error| error.to_string()),
        })
    }
}

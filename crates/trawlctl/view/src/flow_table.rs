//! Flows as the cells of a table.

use trawl_text::counted;

use crate::flows::Flow;
use crate::table::{bytes, or_dash};
use crate::{FlowId, View, flow};

/// Flows, and what the table leaves out.
#[derive(Debug)]
pub struct FlowTable {
    /// The last one is VLAN if a listed flow has a tag.
    pub columns: &'static [&'static str],
    /// One cell for each column.
    pub rows: Vec<Vec<String>>,
    /// The flow of each row.
    pub keys: Vec<FlowId>,
    pub notes: Vec<String>,
}

const COLUMNS: [&str; 8] = [
    "Proto",
    "First sender",
    "Other end",
    "Packets",
    "Bytes",
    "First",
    "Last",
    "VLAN",
];

impl FlowTable {
    /// The times count from `start_ns`.
    pub(crate) fn new(flows: &[Flow], start_ns: Option<u64>) -> Self {
        let seconds = |ns: Option<u64>| {
            let since = ns
                .zip(start_ns)
                .map(|(ns, start)| i128::from(ns) - i128::from(start));
            or_dash(since.map(|ns| format!("{:+.3}s", ns as f64 / 1e9)))
        };
        let has_vlans = flows.iter().any(|found| !found.vlans.ids().is_empty());
        let columns = &COLUMNS[..COLUMNS.len() - usize::from(!has_vlans)];
        let rows = flows.iter().map(|found| {
            let ids: Vec<_> = found.vlans.ids().iter().map(u16::to_string).collect();
            let cells = [
                found.key.protocol_name().into_owned(),
                flow::format_endpoint(found.initiator),
                flow::format_endpoint(found.key.peer(found.initiator)),
                found.count.packets.to_string(),
                bytes(found.count.bytes),
                seconds(found.first_ns),
                seconds(found.last_ns),
                or_dash((!ids.is_empty()).then(|| ids.join(","))),
            ];
            cells.into_iter().take(columns.len()).collect()
        });
        Self {
            columns,
            rows: rows.collect(),
            keys: flows.iter().map(|found| (found.key, found.vlans)).collect(),
            notes: Vec::new(),
        }
    }
}

impl View {
    /// The `most` largest flows. Their times count from the first packet.
    pub fn flows(&self, most: usize) -> FlowTable {
        let flows = &self.tally.flows;
        let (top, others) = flows.largest(most);
        let mut table = FlowTable::new(&top, self.tally.first_ns);
        if others.packets > 0 {
            let rest = flows
                .number()
                .map_or("too many to count".to_owned(), |n| (n - top.len()).to_string());
            table.notes.push(format!(
                "other flows ({rest}): {}, {}",
                counted(others.packets, "packet"),
                bytes(others.bytes)
            ));
        }
        if flows.uncertain() > 0 {
            table.notes.push(format!(
                "more flows than are kept: a flow above may have up to {} more than is shown",
                bytes(flows.uncertain())
            ));
        }
        table
    }
}

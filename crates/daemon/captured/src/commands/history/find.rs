//! `trawl-captured history find`.

use std::collections::HashMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::process::ExitCode;

use serde::Serialize;
use trawl_control::DiskPart;
use trawl_filter::{Endpoint, Flow, protocol_name};
use trawl_history::RingAndNic;
use trawl_history::{Packet, Reader};

use super::query::{ProgressLine, Query};
use crate::cli::history::FindArgs;
use crate::commands::gaps::gap_lines;
use crate::quantity::{format_bytes, format_period, format_seconds, format_time};
use crate::{output, privileges};

/// Bounds the memory. Packets of further flows are only counted.
const MAX_FLOWS: usize = 500_000;

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
struct FlowTotals {
    first_ns: u64,
    last_ns: u64,
    packets: u64,
    /// On the wire.
    bytes: u64,
}

#[derive(Default)]
struct FlowTable {
    flows: HashMap<Flow, FlowTotals>,
    other_packets: u64,
}

impl FlowTable {
    fn add(&mut self, packet: &Packet<'_>) {
        let has_room = |flow: &Flow| self.flows.len() < MAX_FLOWS || self.flows.contains_key(flow);
        let Some((flow, _)) = Flow::of(packet.bytes).filter(|(flow, _)| has_room(flow)) else {
            self.other_packets += 1;
            return;
        };
        let totals = self.flows.entry(flow).or_insert(FlowTotals {
            first_ns: packet.stamp_ns,
            last_ns: 0,
            packets: 0,
            bytes: 0,
        });
        totals.last_ns = packet.stamp_ns;
        totals.packets += 1;
        totals.bytes += u64::from(packet.wire_length);
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    from_ns: u64,
    flows: Vec<FlowRow>,
    /// Flows beyond `--limit`.
    more_flows: usize,
    /// Those without an IP header, and those of flows beyond [`MAX_FLOWS`].
    other_packets: u64,
    disk: DiskPart,
    lost_ring: Option<u64>,
    lost_nic: Option<u64>,
}

#[derive(Serialize)]
struct FlowRow {
    protocol: String,
    endpoints: [String; 2],
    /// Selects it for `export`.
    filter: String,
    #[serde(flatten)]
    totals: FlowTotals,
}

pub(super) fn run(args: &FindArgs) -> anyhow::Result<ExitCode> {
    let query = Query::new(&args.query)?;
    privileges::drop_all_but_read_search()?;
    let report = find(query, args.limit);
    let text = match args.json {
        true => serde_json::to_string_pretty(&report)? + "\n",
        false => text(&report),
    };
    output::print(text.as_bytes())
}

fn find(query: Query, limit: usize) -> Report {
    let (mut reader, mut table) = (
        Reader::new(query.filter, query.window.start),
        FlowTable::default(),
    );
    reader.walk.extend(&query.snapshot, query.window.end);
    let mut line = ProgressLine::new(query.window.clone());
    let mut add = |packet: &Packet<'_>| {
        table.add(packet);
    };
    while reader.step(&mut add) {
        line.update(reader.walk.progress.until_ns);
    }
    let totals = reader.totals(&query.snapshot, query.window.end);
    let lost = totals.lost_before_receiving(RingAndNic::ZERO);
    let mut flows: Vec<_> = table.flows.into_iter().collect();
    flows.sort_by_key(|(flow, totals)| (std::cmp::Reverse(totals.bytes), *flow));
    Report {
        from_ns: query.window.start,
        more_flows: flows.len().saturating_sub(limit),
        flows: flows.into_iter().take(limit).map(row).collect(),
        other_packets: table.other_packets,
        disk: totals.part,
        lost_ring: lost.ring,
        lost_nic: lost.nic,
    }
}

fn row((flow, totals): (Flow, FlowTotals)) -> FlowRow {
    let name = protocol_name(flow.protocol);
    let protocol = name.map_or(flow.protocol.to_string(), Into::into);
    let mut filter = name.map_or(format!("proto {protocol}"), Into::into);
    for Endpoint { address, port } in flow.endpoints {
        filter += &format!(" and host {address}");
        filter.extend(port.map(|port| format!(" and port {port}")));
    }
    let endpoint = |Endpoint { address, port }| match port {
        Some(port) => SocketAddr::new(address, port).to_string(),
        None => address.to_string(),
    };
    FlowRow {
        protocol,
        endpoints: flow.endpoints.map(endpoint),
        filter,
        totals,
    }
}

fn text(report: &Report) -> String {
    let mut text = format!(
        "{:24}  {:>8}  {:>9}  {:>10}  FLOW\n",
        "FIRST", "LASTED", "PACKETS", "BYTES"
    );
    for FlowRow {
        protocol,
        endpoints: [a, b],
        totals,
        ..
    } in &report.flows
    {
        let (first, lasted) = (
            format_time(totals.first_ns),
            format_seconds(totals.last_ns.saturating_sub(totals.first_ns)),
        );
        let (packets, bytes) = (totals.packets, format_bytes(totals.bytes));
        let _ = writeln!(
            text,
            "{first}  {lasted:>8}  {packets:>9}  {bytes:>10}  {protocol} {a} <-> {b}"
        );
    }
    if report.flows.is_empty() && report.more_flows == 0 {
        text = "no flows\n".into();
    }
    if report.more_flows > 0 {
        let _ = writeln!(
            text,
            "and {} more flows; raise --limit, or narrow --filter",
            report.more_flows
        );
    }
    if report.other_packets > 0 {
        let _ = writeln!(
            text,
            "and {} packets that belong to none of them",
            report.other_packets
        );
    }
    let measured = |lost: Option<u64>| lost.map_or("not measured".into(), |lost| lost.to_string());
    let (disk, ring, nic) = (
        &report.disk,
        measured(report.lost_ring),
        measured(report.lost_nic),
    );
    let _ = writeln!(
        text,
        "\ncovers {}; read {}",
        format_period(report.from_ns, disk.until_ns),
        format_bytes(disk.read_bytes)
    );
    let _ = writeln!(
        text,
        "{disk}; before that lost in the receive ring: {ring}, in the NIC: {nic}"
    );
    text + &gap_lines(&disk.gaps)
}

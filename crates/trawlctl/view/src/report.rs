//! The view as JSON.

use serde_json::{Value, json};
use trawl_artifact::verify::timestamp;

use crate::{View, fields, flow, link};

/// The content of the screen, with the field names of the manifest.
pub fn report(view: &View, most: usize) -> Value {
    let file = &view.measured.salvageable;
    let time = |ns: Option<u64>| ns.and_then(timestamp).map(|time| time.to_string());
    let (flows, others) = view.tally.flows.largest(most);
    let flows: Vec<Value> = flows
        .iter()
        .map(|found| {
            let mut flow = json!({
                "protocol": found.key.protocol_name(),
                "source": flow::format_endpoint(found.initiator),
                "destination": flow::format_endpoint(found.key.peer(found.initiator)),
                "packets": found.count.packets,
                "bytes": found.count.bytes,
                "first": time(found.first_ns),
                "last": time(found.last_ns),
            });
            if !found.vlans.ids().is_empty() {
                flow["vlans"] = json!(found.vlans.ids());
            }
            flow
        })
        .collect();
    let protocols: Vec<Value> = view
        .tally
        .by_protocol()
        .into_iter()
        .map(|(word, count)| json!({"protocol": word, "packets": count.packets, "bytes": count.bytes}))
        .collect();
    let caveats = view.caveats();
    let slices = view.tally.timeline.slices();
    json!({
        "file": view.file,
        "sizeBytes": view.measured.size_bytes,
        "sha256": view.measured.sha256,
        "compressed": view.compressed.as_ref().map(|stored| json!({
            "format": stored.format.to_string(),
            "sizeBytes": stored.size_bytes,
            "sha256": stored.sha256,
        })),
        "manifest": view.claim.as_ref().map(|claim| &claim.manifest),
        "signature": view.claim.as_ref().map(|claim| claim.signature.to_string()),
        "annex": view.annex,
        "problems": view.problems,
        "warnings": caveats.warnings,
        "notes": caveats.notes,
        "mirrorFaults": view.mirror_json(),
        "verdict": view.verdict().map(|verdict| json!({
            "captured": verdict.finding.is_captured(),
            "reason": verdict.finding.as_str(),
            "message": verdict.message,
        })),
        // What an alert has matched is payload.
    "comments": Vec::from_iter(file.comments.iter().filter(|text| !text.starts_with(trawl_artifact::alert_match::COMMENT_PREFIX))),
        "packetComments": view.tally.comments.iter()
            .map(|comment| json!({"time": time(comment.time_ns), "text": comment.text})).collect::<Vec<_>>(),
        "statistics": view.statistics,
        "packets": view.tally.count.packets,
        "wireBytes": view.tally.count.bytes,
        "cutPackets": view.tally.cut,
        "firstPacket": time(view.tally.first_ns),
        "lastPacket": time(view.tally.last_ns),
        "trigger": fields::event_time_ns(view).and_then(|ns| time(Some(ns))),
        "linkTypes": view.tally.link_types.largest_first().into_iter().map(|(number, packets)| json!({
            "linkType": number,
            "name": link::name(number),
            "packets": packets,
            "undecodedPackets": view.tally.untranslated.of(number),
        })).collect::<Vec<_>>(),
        "protocols": protocols,
        "flows": flows,
        "otherFlows": {"packets": others.packets, "bytes": others.bytes},
        "flowCount": view.tally.flows.number(),
        "flowBytesUncertain": view.tally.flows.uncertain(),
        "timeline": slices.map(|slices| json!({
            "start": time(Some(slices.start_ns)),
            "sliceNanoseconds": slices.width_ns,
            "packets": slices.counts.iter().map(|count| count.packets).collect::<Vec<_>>(),
            "bytes": slices.counts.iter().map(|count| count.bytes).collect::<Vec<_>>(),
        })),
    })
}

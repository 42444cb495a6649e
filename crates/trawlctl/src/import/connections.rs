//! The records of a capture's connections, for a machine without Suricata.

use std::ops::ControlFlow;

use jiff::Timestamp;
use trawl_artifact::verify::timestamp;
use trawl_client::Failure;
use trawl_client::search::files::{FROM_CAPTURE, Packets, TAP};
use trawl_events::details::{Connection, Details};
use trawl_events::observation::{Endpoint, Flow, SchemaVersion, SourceKind};
use trawl_events::values::Protocol;
use trawl_events::{Normalizer, Observation, Origin};
use trawl_text::counted;
use trawl_transcript::{ConnectionState, ListedConnection, list_connections};

use super::captures;
use super::database::Database;

pub fn import(packets: Packets, database: &mut Database) -> Result<(), Failure> {
    let mut origin = Origin::local(TAP, FROM_CAPTURE);
    origin.source.kind = SourceKind::Trawl;
    let (normalizer, now, mut count, mut stored) = (Normalizer::new(origin), Timestamp::now(), 0, Ok(()));
    let packets = packets.with_progress("listing connections");
    let read = list_connections(&packets, &mut |connection| {
        count += 1;
        stored = database.add(&record(&connection, &normalizer, now));
        if stored.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    });
    stored?;
    captures::check_end(&packets, read.err().map(|error| error.to_string()))?;
    database.report.notes.push(format!(
        "Trawl found {} in the IP packets",
        counted(count, "connection")
    ));
    Ok(())
}

fn record(listed: &ListedConnection, normalizer: &Normalizer, now: Timestamp) -> Observation {
    let ends = [listed.client, listed.flow.peer(listed.client)];
    let [source, destination] = ends.map(|(address, port)| Endpoint::new(address.into(), Some(port)));
    let flow = Flow {
        vlan: listed.vlans.ids().first().copied(),
        ..Flow::new(
            source,
            destination,
            Some(Protocol::from_number(listed.flow.protocol)),
        )
    };
    let state = listed.state.map(|state| match state {
        ConnectionState::Unestablished => "new",
        ConnectionState::Open => "established",
        ConnectionState::Reset => "reset",
        ConnectionState::Finished => "closed",
    });
    let details = Details::Connection(Connection {
        service: None,
        duration_seconds: Some((listed.last_ns - listed.first_ns) as f64 / 1e9),
        state: state.map(Into::into),
        history: None,
        source_bytes: Some(listed.payload_bytes[0]),
        destination_bytes: Some(listed.payload_bytes[1]),
        source_packets: Some(listed.packets[0]),
        destination_packets: Some(listed.packets[1]),
        missed_bytes: None,
        tunnel_parents: None,
    });
    let Origin { source, tap, target } = normalizer.origin.clone();
    Observation {
        schema_version: SchemaVersion::V1Alpha1,
        id: normalizer.id(format!(
            "{flow} {} {} {:?}",
            listed.first_ns, listed.last_ns, listed.packets
        )
        .as_bytes()),
        // A record at the time 0 would be invalid.
        event_time: timestamp(listed.first_ns.max(1000)).unwrap_or(now),
        observed_at: now,
        source,
        tap,
        target,
        observation_type: details.observation_type(),
        details,
        flow: Some(flow),
        duplication: None,
    }
}

//! The time to get the flow of a late alert, and its context, out of a large flow history on disk.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use serde::Serialize;
use trawl_control::{ArchiveEvent, ArchiveFlows, ContextRequest};
use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, ethernet};
use trawl_traffic::pace::Plan;

use super::files::{evict_from_cache, read_frames, wait_until};
use super::incidents::{PORTS_PER_CLIENT, server};
use super::scale::{event, now_ns};
use super::trawl::{PACKETS, serve};
use crate::daemon::{Daemon, Listen, tap};
use crate::link::{RATE, SETTLING_TIME, Sender, Traffic, print_header};
use crate::network::BenchNetwork;
use crate::resources::resident_bytes;
use crate::results::median;
use crate::{Arguments, Outcome};

const CLIENTS: u32 = 20_000;
const SERVERS: u32 = 50_000;
const FLOWS_PER_BURST: u32 = 4999;
const LOOKUPS: usize = 9;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Lookups {
    stored_bytes: u64,
    resident_bytes: u64,
    /// From the alert to the exported file.
    flow_seconds: Vec<f64>,
    context_seconds: Vec<f64>,
}

pub fn run(arguments: &Arguments) -> Outcome<Lookups> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut sender = Sender::open(&network, Traffic::Udp(60))?;
    let daemon = start(&network, arguments)?;
    let bursts = fill(&daemon, &network, &mut sender, arguments)?;
    drop(daemon);
    evict_from_cache(&network.path(PACKETS))?;
    let daemon = start(&network, arguments)?;
    let flows = bursts.len() as u32 * FLOWS_PER_BURST;
    let (mut flow_seconds, mut context_seconds) = (vec![], vec![]);
    for (number, start_ns) in bursts.iter().copied().step_by(bursts.len().div_ceil(LOOKUPS)) {
        let [flow, context] = look_up(number, start_ns, flows, &daemon, &network)?;
        flow_seconds.push(flow);
        context_seconds.push(context);
    }
    let lookups = Lookups {
        stored_bytes: stored_bytes(&daemon)?,
        resident_bytes: resident_bytes(daemon.child.id())?,
        flow_seconds,
        context_seconds,
    };
    let title = format!(
        "from {:.1} GB, in {} MiB",
        lookups.stored_bytes as f64 / 1e9,
        lookups.resident_bytes >> 20
    );
    print_header(&[&title, "median, s", "slowest, s"]);
    for (name, seconds) in [
        ("flow", &lookups.flow_seconds),
        ("context", &lookups.context_seconds),
    ] {
        let slowest = seconds.iter().copied().fold(0.0, f64::max);
        println!("| {name} | {:.2} | {slowest:.2} |", median(seconds, |time| *time));
    }
    Ok(lookups)
}

/// Returns when the daemon has read its ring, which is so large that nothing gives way.
fn start(network: &BenchNetwork, arguments: &Arguments) -> Outcome<Daemon> {
    let gib = 2 * arguments.evidence.stored;
    let sizes = [
        format!("--flow-history-disk={gib}Gi"),
        format!("--flow-history-daily-writes={}Gi", 16_384 * gib),
    ];
    let mut daemon = serve(network, &arguments.captured, &sizes)?;
    daemon.attach_with(network, Listen::Mirror, Some(true))?;
    wait_until("the flow history on disk", || {
        Ok(daemon
            .status()?
            .flows_on_disk
            .is_some_and(|disk| disk.from_ns.is_some()))
    })?;
    Ok(daemon)
}

fn stored_bytes(daemon: &Daemon) -> Outcome<u64> {
    let disk = daemon
        .status()?
        .flows_on_disk
        .ok_or("the daemon has no flow history on disk")?;
    // It is young, and has evicted nothing, so its only problem can be a gap.
    disk.problem.map_or(Ok(disk.bytes), |problem| Err(problem.into()))
}

/// Returns the number and the time of the first flow of each burst.
fn fill(
    daemon: &Daemon,
    network: &BenchNetwork,
    sender: &mut Sender,
    arguments: &Arguments,
) -> Outcome<Vec<(u32, u64)>> {
    network.schedule_napi_threads(true)?;
    network.moderate_interrupts(Duration::from_micros(200));
    std::thread::sleep(SETTLING_TIME);
    let plan = Plan {
        count: Some(u64::from(FLOWS_PER_BURST) * frames(0).len() as u64),
        rate: Some(arguments.rate.unwrap_or(2 * RATE)),
        duration: None,
    };
    sender.plant((0..).zip((0..).flat_map(frames)));
    let mut bursts = vec![];
    while stored_bytes(daemon)? < arguments.evidence.stored * 1_000_000_000 {
        bursts.push((bursts.len() as u32 * FLOWS_PER_BURST, now_ns()));
        sender.send(&plan)?;
    }
    std::thread::sleep(SETTLING_TIME);
    Ok(bursts)
}

/// A download that lies within the start of a flow.
fn frames(number: u32) -> Vec<Vec<u8>> {
    let client = number % CLIENTS * PORTS_PER_CLIENT + number / CLIENTS;
    let mut connection = Connection::to(SocketAddrV4::new(server(number % SERVERS), 443), client);
    let mut packets = Vec::from(connection.open());
    packets.push(connection.send(Client, &[b'q'; 500]));
    for _ in 0..3 {
        packets.extend([[b'a'; 1460]; 2].map(|segment| connection.send(Server, &segment)));
        packets.push(connection.acknowledge(Client));
    }
    packets.extend(connection.close());
    packets.iter().map(|(_, packet)| ethernet(packet)).collect()
}

/// The seconds for the flow and for the context, each with an empty page cache. `flows` were sent in all.
fn look_up(
    number: u32,
    start_ns: u64,
    flows: u32,
    daemon: &Daemon,
    network: &BenchNetwork,
) -> Outcome<[f64; 2]> {
    let (sent, file) = (frames(number), network.path("flow.pcapng"));
    let event = ArchiveEvent {
        is_late: true,
        ..event(number, &sent[0], start_ns, now_ns())
    };
    let (fingerprint, client) = (event.fingerprint.clone(), event.flow.addresses[0]);
    let export = |context, expected: usize, began: Instant| -> Outcome<f64> {
        daemon.export(fingerprint.clone(), context, &file)?;
        let (seconds, mut exported) = (began.elapsed().as_secs_f64(), vec![]);
        read_frames(&file, |frame| exported.push(frame.to_vec()))?;
        match exported.len() == expected && sent.iter().all(|frame| exported.contains(frame)) {
            true => Ok(seconds),
            false => Err(format!(
                "the file of flow {number} has {} of {expected} frames",
                exported.len()
            )
            .into()),
        }
    };
    evict_from_cache(&network.path(PACKETS))?;
    let (began, mut events) = (Instant::now(), vec![event]);
    wait_until("the receipt", || {
        let request = ArchiveFlows {
            tap: tap(),
            events: std::mem::take(&mut events),
        };
        Ok(!daemon
            .request(async |client| client.archive(request).await)?
            .is_empty())
    })?;
    let flow = export(None, sent.len(), began)?;
    evict_from_cache(&network.path(PACKETS))?;
    let context = ContextRequest {
        hosts: vec![client],
        time_ns: start_ns,
    };
    let of_client = (flows - number % CLIENTS).div_ceil(CLIENTS) as usize;
    Ok([
        flow,
        export(Some(context), of_client * sent.len(), Instant::now())?,
    ])
}

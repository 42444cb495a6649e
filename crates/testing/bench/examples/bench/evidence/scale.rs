//! The memory of a daemon with many archived flows, and the time to find and export one of them.

use std::net::IpAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use serde::Serialize;
use trawl_control::{
    ArchiveEvent, ArchiveFlows, ArchiveOutcome, ArchiveRule, ArchiveStatus, ArchiveTerms, FlowIdentity,
    ListArchive,
};
use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, ethernet};
use trawl_traffic::pace::Plan;

use super::files::{evict_from_cache, read_frames, wait_until};
use super::trawl::{PACKETS, serve};
use crate::daemon::{Daemon, Listen, tap};
use crate::link::{RATE, SETTLING_TIME, Sender, Traffic, print_header};
use crate::network::BenchNetwork;
use crate::resources::resident_bytes;
use crate::results::median;
use crate::{Arguments, Outcome};

/// So large that nothing gives way.
const ARCHIVE_SIZE: &str = "--archive-size=64Gi";
const RULES: u32 = 20;
/// As long as the description of a real alert.
const DESCRIPTION_BYTES: usize = 600;
const FLOWS_PER_BURST: u32 = 500;
const EVENTS_PER_REQUEST: usize = 50;
const MAX_UNCONFIRMED: u32 = 12_000;
const LOOKUPS: u32 = 21;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    state: String,
    archive: ArchiveStatus,
    resident_bytes: u64,
    /// To find, export and read one flow.
    lookup_seconds: Vec<f64>,
}

struct Filler {
    sender: Sender,
    rate: u64,
    sent: u32,
    confirmed: u32,
    /// The flows that were archived whole.
    whole: Vec<u32>,
}

pub fn run(arguments: &Arguments) -> Outcome<Vec<Row>> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut filler = Filler {
        sender: Sender::open(&network, Traffic::Udp(60))?,
        rate: arguments.rate.unwrap_or(2 * RATE),
        sent: 0,
        confirmed: 0,
        whole: vec![],
    };
    print_header(&[
        "archive",
        "events",
        "disk, MiB",
        "resident, MiB",
        "index, MiB",
        "one flow: median, ms",
        "slowest, ms",
    ]);
    let mut daemon = start(&network, arguments)?;
    let mut rows = vec![measure("empty".into(), &daemon, &network, &[])?];
    for &flows in &arguments.evidence.flows {
        network.schedule_napi_threads(true)?;
        network.moderate_interrupts(Duration::from_micros(200));
        // The history must begin before the first flow.
        std::thread::sleep(SETTLING_TIME);
        filler.fill(&daemon, flows)?;
        let state = format!("{} flows, {} whole", filler.sent, filler.whole.len());
        rows.push(measure(state, &daemon, &network, &filler.whole)?);
        drop(daemon);
        evict_from_cache(&network.path(PACKETS))?;
        let began = Instant::now();
        daemon = start(&network, arguments)?;
        let state = format!("after a restart of {:.1?}", began.elapsed());
        rows.push(measure(state, &daemon, &network, &filler.whole)?);
    }
    Ok(rows)
}

/// Returns when the daemon has read its archive.
fn start(network: &BenchNetwork, arguments: &Arguments) -> Outcome<Daemon> {
    let mut daemon = serve(network, &arguments.captured, &[ARCHIVE_SIZE.into()])?;
    daemon.attach(network, Listen::Mirror)?;
    wait_until("the archive to open", || {
        Ok(daemon.status()?.archive.is_some_and(|archive| archive.is_open))
    })?;
    Ok(daemon)
}

impl Filler {
    fn fill(&mut self, daemon: &Daemon, flows: u32) -> Outcome<()> {
        while self.sent < flows {
            self.send(daemon, self.sent..flows.min(self.sent + FLOWS_PER_BURST))?;
            wait_until("receipts", || Ok(self.archive(daemon, &[])? < MAX_UNCONFIRMED))?;
        }
        wait_until("the last receipts", || Ok(self.archive(daemon, &[])? == 0))?;
        std::thread::sleep(SETTLING_TIME);
        match self.whole.is_empty() {
            true => Err("no flow was archived whole".into()),
            false => Ok(()),
        }
    }

    fn send(&mut self, daemon: &Daemon, numbers: Range<u32>) -> Outcome<()> {
        let flows = Vec::from_iter(numbers.clone().map(frames));
        let (burst, start_ns) = (flows.concat(), now_ns());
        let plan = Plan {
            count: Some(burst.len() as u64),
            rate: Some(self.rate),
            duration: None,
        };
        self.sender.plant((0..).zip(burst));
        self.sender.send(&plan)?;
        self.sent = numbers.end;
        let time_ns = now_ns();
        let events = numbers
            .zip(&flows)
            .map(|(number, flow)| event(number, &flow[0], start_ns, time_ns));
        for batch in Vec::from_iter(events).chunks(EVENTS_PER_REQUEST) {
            self.archive(daemon, batch)?;
        }
        Ok(())
    }

    /// Returns how many flows have no receipt yet.
    fn archive(&mut self, daemon: &Daemon, events: &[ArchiveEvent]) -> Outcome<u32> {
        let request = ArchiveFlows {
            tap: tap(),
            events: events.to_vec(),
        };
        for receipt in daemon.request(async |client| client.archive(request).await)? {
            self.confirmed += 1;
            self.whole
                .extend((receipt.outcome == ArchiveOutcome::Whole).then_some(receipt.serial as u32));
        }
        Ok(self.sent - self.confirmed)
    }
}

fn frames(number: u32) -> Vec<Vec<u8>> {
    let mut connection = Connection::new(number);
    let mut packets = Vec::from(connection.open());
    packets.push(connection.send(Client, b"GET /admin HTTP/1.1\r\nHost: www.example.org\r\n\r\n"));
    packets.push(connection.send(Server, b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"));
    packets.extend(connection.close());
    packets.iter().map(|(_, packet)| ethernet(packet)).collect()
}

fn fingerprint(number: u32) -> String {
    format!("sha256:{number:064x}")
}

pub fn now_ns() -> u64 {
    jiff::Timestamp::now().as_nanosecond() as u64
}

/// The alert on the flow whose first frame this is.
pub fn event(number: u32, frame: &[u8], start_ns: u64, time_ns: u64) -> ArchiveEvent {
    let address = |at: usize| IpAddr::from([frame[at], frame[at + 1], frame[at + 2], frame[at + 3]]);
    let port = |at: usize| u16::from_be_bytes([frame[at], frame[at + 1]]);
    let rule = number % RULES;
    ArchiveEvent {
        serial: number.into(),
        fingerprint: fingerprint(number),
        time_ns,
        is_late: false,
        flow: FlowIdentity {
            addresses: [address(26), address(30)],
            protocol: 6,
            ports: Some([port(34), port(36)]),
            vlans: vec![],
            start_ns: Some(start_ns),
        },
        terms: ArchiveTerms {
            rule: ArchiveRule {
                id: 1 + rule,
                severity: 1 + rule as u8 % 3,
            },
            retention_seconds: 30 * 86_400,
            snaplen: 0,
            max_flow_bytes: 4 << 20,
        },
        description: "x".repeat(DESCRIPTION_BYTES),
        hints: Default::default(),
        context: Default::default(),
    }
}

/// Looks up flows of all ages among `whole`, and prints the row.
fn measure(state: String, daemon: &Daemon, network: &BenchNetwork, whole: &[u32]) -> Outcome<Row> {
    let sample = whole.iter().step_by(1 + whole.len() / LOOKUPS as usize);
    let lookup_seconds = sample
        .map(|number| look_up(*number, daemon, network))
        .collect::<Outcome<Vec<_>>>()?;
    let archive = daemon.status()?.archive.ok_or("the daemon has no archive")?;
    let resident_bytes = resident_bytes(daemon.child.id())?;
    let times = lookup_seconds
        .iter()
        .copied()
        .reduce(f64::max)
        .map_or("|".into(), |slowest| {
            format!(
                "{:.1} | {:.1}",
                1e3 * median(&lookup_seconds, |time| *time),
                1e3 * slowest
            )
        });
    let [disk, resident, index] =
        [archive.bytes, resident_bytes, archive.index_bytes].map(|bytes| bytes as f64 / f64::from(1 << 20));
    println!(
        "| {state} | {} | {disk:.0} | {resident:.0} | {index:.1} | {times} |",
        archive.events
    );
    Ok(Row {
        state,
        archive,
        resident_bytes,
        lookup_seconds,
    })
}

/// Makes the requests of `trawl-standalone export --for`, and returns their seconds.
fn look_up(number: u32, daemon: &Daemon, network: &BenchNetwork) -> Outcome<f64> {
    let (began, mut next, mut listed) = (Instant::now(), Some(0), 0);
    while let Some(cursor) = next {
        let request = ListArchive {
            tap: tap(),
            fingerprint: Some(fingerprint(number)),
            since_ns: 0,
            until_ns: None,
            cursor,
        };
        let page = daemon.request(async |client| client.list_archive(request).await)?;
        (next, listed) = (page.next, listed + page.events.len());
    }
    let (file, mut exported) = (network.path("flow.pcapng"), vec![]);
    daemon.export(fingerprint(number), None, &file)?;
    read_frames(&file, |frame| exported.push(frame.to_vec()))?;
    if listed != 1 || exported != frames(number) {
        let count = exported.len();
        return Err(
            format!("flow {number} differs from what was sent: {listed} events, {count} packets").into(),
        );
    }
    Ok(began.elapsed().as_secs_f64())
}

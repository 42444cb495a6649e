//! What recording costs on the mix of `trawl_traffic`, at a fixed rate for a long time, and how far back the history reaches.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use trawl_dataplane::clock::realtime_ns;
use trawl_traffic::mix::Mix;
use trawl_traffic::pace::Plan;

use crate::daemon::{Daemon, Listen};
use crate::measure::{count, run_time_ns};
use crate::network::BenchNetwork;
use crate::peers::Peer;
use crate::{Arguments, Outcome};

const SEED: u64 = 1;
const OPEN_CONNECTIONS: usize = 100_000;
/// About 1 Gbit/s.
const RATE: u64 = 130_000;
/// Receivers write their last packets and update their counters within this time.
const SETTLING_TIME: Duration = Duration::from_millis(1500);
/// The earlier build gets as much memory in all: two histories of 64 MiB, and a flow table of 8 MiB.
const HISTORIES: [&str; 2] = ["--history=64Mi", "--history=136Mi"];
const DISK: &str = "--disk-history=2Gi";

/// What the daemon does, and its options for that.
const TASKS: [(&str, &[&str]); 4] = [
    ("history in memory", &[]),
    ("history on disk", &[DISK]),
    (
        "history on disk, cut-off of 100 kB",
        &[DISK, "--disk-history-cut-off=100k"],
    ),
    ("history in memory, busy polling", &["--busy-poll=50"]),
];

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    program: String,
    task: &'static str,
    packets: u64,
    bytes: u64,
    seconds: f64,
    lost: u64,
    process_ns: u64,
    kernel_ns: u64,
    /// How far back the memory has every packet, the start of every flow, and the starts of open flows.
    reach_seconds: [Option<f64>; 3],
}

/// Measures each program and task once, and prints their table.
pub fn run(arguments: &Arguments) -> Outcome<Vec<Row>> {
    println!(
        "| program | task | Gbit/s | lost | CPU, ns per packet | with kernel | Gbit per CPU second | reach, s: all, starts, open |"
    );
    println!("|---|---|--:|--:|--:|--:|--:|--:|");
    let mut rows = Vec::new();
    let mut add = |row: Row| {
        print(&row);
        rows.push(row);
    };
    for (task, options) in TASKS {
        let before = arguments.before.as_ref().filter(|_| !task.contains("polling"));
        let programs = [
            ("trawl-captured", Some(&arguments.captured)),
            ("earlier trawl-captured", before),
        ];
        for ((program, path), history) in programs.into_iter().zip(HISTORIES) {
            if let Some(path) = path {
                let row = daemon(path, &[options, &[history]].concat(), arguments)?;
                add(Row {
                    program: program.into(),
                    task,
                    ..row
                });
            }
        }
    }
    for program in [Peer::Tcpdump, Peer::Netsniff] {
        add(peer(program, arguments)?);
    }
    Ok(rows)
}

fn daemon(program: &Path, options: &[&str], arguments: &Arguments) -> Outcome<Row> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut all = Vec::from_iter(options.iter().map(|option| (*option).to_owned()));
    if options.contains(&DISK) {
        all.push(format!(
            "--disk-history-dir={}",
            network.path("history").display()
        ));
    }
    let daemon = Daemon::start_with(&network, program, Listen::Mirror, &all)?;
    let (row, reached, ended_ns) = send_mix(&network, daemon.child.id(), arguments)?;
    let status = daemon.status()?;
    let history = status.history.ok_or("the receive thread does not respond")?;
    let starts = [
        Some(history.complete_from_ns),
        history.flows.map(|flows| flows.from_ns),
        history.flows.map(|flows| flows.open_flows_from_ns),
    ];
    let stored = status
        .disk_history
        .map_or(status.counters.packets, |disk| disk.packets + disk.cut_off);
    Ok(Row {
        lost: reached.saturating_sub(stored),
        reach_seconds: starts.map(|from_ns| Some(ended_ns.saturating_sub(from_ns?) as f64 / 1e9)),
        ..row
    })
}

fn peer(peer: Peer, arguments: &Arguments) -> Outcome<Row> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut writer = peer.start(&network, &network.path("packets"), "", 1)?;
    // A peer creates its file a moment before it receives.
    std::thread::sleep(Duration::from_millis(300));
    let (row, reached, _) = send_mix(&network, writer.child.id(), arguments)?;
    writer.finish()?;
    Ok(Row {
        program: peer.name().into(),
        task: "file",
        lost: reached.saturating_sub(count(&writer.file)?),
        ..row
    })
}

/// Opens the connections, and measures the traffic after that. Also returns how many frames the interface has received in all, and the time of the last.
fn send_mix(network: &BenchNetwork, process: u32, arguments: &Arguments) -> Outcome<(Row, u64, u64)> {
    let threads = network.schedule_napi_threads(true)?;
    let kernel = || {
        let ids = threads
            .iter()
            .map(|pid| pid.as_raw_nonzero().get().cast_unsigned());
        ids.map(run_time_ns).sum::<Outcome<u64>>()
    };
    let mut mix = Mix::new(SEED, OPEN_CONNECTIONS);
    let mut plan = Plan {
        count: Some(mix.opening_frames()),
        rate: arguments.rate.or(Some(RATE)),
        duration: None,
    };
    let reached_before = network.reached()?;
    network.send_from(&mut mix, &plan)?;
    (plan.count, plan.duration) = (None, Some(Duration::from_secs_f64(arguments.seconds)));
    let (process_before, kernel_before, mut bytes) = (run_time_ns(process)?, kernel()?, 0);
    let sent = network.send_from(&mut mix.inspect(|frame| bytes += frame.len() as u64), &plan)?;
    let (ended_ns, process_ns, kernel_ns) = (
        realtime_ns(),
        run_time_ns(process)? - process_before,
        kernel()? - kernel_before,
    );
    std::thread::sleep(SETTLING_TIME);
    let row = Row {
        packets: sent.frames,
        bytes,
        seconds: sent.took.as_secs_f64(),
        process_ns,
        kernel_ns,
        ..Row::default()
    };
    Ok((row, network.reached()? - reached_before, ended_ns))
}

fn print(row: &Row) {
    let (packets, bits, all_ns) = (
        row.packets.max(1),
        8.0 * row.bytes as f64,
        row.process_ns + row.kernel_ns,
    );
    let reaches = Vec::from_iter(
        row.reach_seconds
            .iter()
            .flatten()
            .map(|seconds| format!("{seconds:.1}")),
    );
    println!(
        "| {} | {} | {:.2} | {} | {} | {} | {:.1} | {} |",
        row.program,
        row.task,
        bits / row.seconds / 1e9,
        row.lost,
        row.process_ns / packets,
        all_ns / packets,
        bits / all_ns as f64,
        reaches.join(", "),
    );
}

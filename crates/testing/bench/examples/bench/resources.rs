//! CPU and memory of the daemon at given rates: what its manifest should request.

use std::time::Duration;

use serde::Serialize;
use trawl_traffic::frame::Shape;

use crate::daemon::{Daemon, Listen};
use crate::measure::run_time_ns;
use crate::network::BenchNetwork;
use crate::{Arguments, Outcome};

const RATES: [u64; 5] = [10_000, 50_000, 150_000, 300_000, 600_000];

/// What the daemon needs for one interface.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Demand {
    pub bytes: usize,
    /// Captures of every packet, beside the history.
    pub captures: usize,
    pub packets_per_second: f64,
    pub cpus: f64,
    pub memory_bytes: u64,
    pub lost: f64,
}

pub fn run(arguments: &Arguments) -> Outcome<Vec<Demand>> {
    let network = BenchNetwork::new(1, &arguments.directory)?;
    let mut demands = vec![];
    let rates = arguments.rate.map_or_else(|| RATES.to_vec(), |rate| vec![rate]);
    for bytes in arguments.sizes.clone().unwrap_or_else(|| vec![512, 1500]) {
        for captures in [0, 1] {
            for rate in &rates {
                let demand = measure(arguments, &network, (bytes, captures), *rate)?;
                eprintln!("{demand:?}");
                demands.push(demand);
            }
        }
    }
    Ok(demands)
}

fn measure(
    arguments: &Arguments,
    network: &BenchNetwork,
    (bytes, captures): (usize, usize),
    rate: u64,
) -> Outcome<Demand> {
    let everything = vec![String::new(); captures];
    let mut daemon = Daemon::start(network, &arguments.captured, Listen::Mirror, &everything)?;
    let process = daemon.child.id();
    network.schedule_napi_threads(true)?;
    let received_before = daemon.status()?.counters.packets;
    let before = run_time_ns(process)?;
    let time = Duration::from_secs_f64(arguments.seconds);
    let sent = network.send(Shape::default(), bytes, Some(rate), time)?;
    // The writer may have work left.
    std::thread::sleep(Duration::from_millis(200));
    let cpus = (run_time_ns(process)? - before) as f64 / sent.took.as_nanos() as f64;
    let memory_bytes = resident_bytes(process)?;
    let received = daemon.status()?.counters.packets - received_before;
    for file in daemon.finish_captures()? {
        std::fs::remove_file(file)?;
    }
    Ok(Demand {
        bytes,
        captures,
        packets_per_second: sent.frames as f64 / sent.took.as_secs_f64(),
        cpus,
        memory_bytes,
        lost: 1.0 - received as f64 / sent.frames.max(1) as f64,
    })
}

pub fn resident_bytes(process: u32) -> Outcome<u64> {
    memory_bytes(process, "VmRSS:")
}

pub fn peak_bytes(process: u32) -> Outcome<u64> {
    memory_bytes(process, "VmHWM:")
}

fn memory_bytes(process: u32, name: &str) -> Outcome<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    Ok(kib.ok_or("the kernel reports no memory of captured")? * 1024)
}

pub fn print(demands: &[Demand]) {
    println!("\none interface with AF_XDP; CPU without that of the kernel's receiving thread");
    println!("| bytes | packets/s | work | CPU | memory | lost |");
    println!("|---|---|---|---|---|---|");
    for demand in demands {
        println!(
            "| {} | {:.0} | {} | {:.0}m | {}Mi | {:.1} % |",
            demand.bytes,
            demand.packets_per_second,
            if demand.captures == 0 {
                "history"
            } else {
                "history and a capture of everything"
            },
            demand.cpus * 1000.0,
            demand.memory_bytes >> 20,
            demand.lost * 100.0,
        );
    }
}

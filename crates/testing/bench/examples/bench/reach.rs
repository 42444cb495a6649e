//! How far back the history reaches: the covered start of a capture that asks for five minutes, while packets go on
//! arriving at a full history.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use trawl_traffic::frame::Shape;

use crate::daemon::{Daemon, Listen};
use crate::network::BenchNetwork;
use crate::{Arguments, Outcome};

const RATES: [u64; 2] = [20_000, 200_000];
/// Cases run at the same time when the generator has to send at most so many packets a second for all of them.
const SHARED_RATE: u64 = 200_000;
/// What every release accepts.
const PRE_TRIGGER_MS: u64 = 300_000;
/// Sending goes on for this long after the history must be full.
const REQUEST_TIME: Duration = Duration::from_secs(1);

/// How the traffic reaches captured.
#[derive(Clone, Copy, Debug)]
struct Layout {
    listen: Listen,
    queues: usize,
    is_spread: bool,
}

const LAYOUTS: [Layout; 4] = [
    layout(Listen::Mirror, 1, false),
    layout(Listen::Mirror, 8, true),
    layout(Listen::Mirror, 8, false),
    layout(Listen::Node, 8, true),
];

const fn layout(listen: Listen, queues: usize, is_spread: bool) -> Layout {
    Layout {
        listen,
        queues,
        is_spread,
    }
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Load {
    history_mebibytes: u64,
    packets_per_second: u64,
    packet_bytes: usize,
}

impl Load {
    /// A time after which the history is full, however it stores the packets.
    fn filling_time(self) -> Duration {
        let bytes_per_second = self.packets_per_second * self.packet_bytes as u64;
        let seconds = (self.history_mebibytes << 20) as f64 / bytes_per_second as f64;
        Duration::from_secs_f64(1.1 * seconds + 0.5)
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Reach {
    seconds: f64,
    mode: &'static str,
    busy_queues: usize,
    /// The history reaches further when this is less than the rate of the load.
    received_per_second: f64,
}

#[derive(Debug, Serialize)]
pub struct Row {
    #[serde(flatten)]
    load: Load,
    queues: usize,
    before: Option<Reach>,
    now: Reach,
}

/// Measures all loads and layouts, and prints their table.
pub fn run(arguments: &Arguments) -> Outcome<Vec<Row>> {
    let packet_bytes = *arguments.sizes.iter().flatten().next().unwrap_or(&512);
    let mut rows = vec![];
    for &history_mebibytes in &arguments.histories {
        for packets_per_second in arguments.rate.map_or(RATES.to_vec(), |rate| vec![rate]) {
            let load = Load {
                history_mebibytes,
                packets_per_second,
                packet_bytes,
            };
            if load.filling_time() > Duration::from_millis(PRE_TRIGGER_MS) {
                return Err(format!("{load:?} takes more than five minutes to fill; raise --rate").into());
            }
            eprintln!("{history_mebibytes} MiB at {packets_per_second} packets/s");
            rows.extend(measure_layouts(load, arguments)?);
        }
    }
    println!("\nSeconds of history, with packets of {packet_bytes} bytes.\n");
    println!("| history | packets/s | read by | queues | of them busy | before | now |");
    println!("|---|---|---|---|---|---|---|");
    rows.iter().for_each(print);
    Ok(rows)
}

fn measure_layouts(load: Load, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let programs: Vec<_> = std::iter::once(&arguments.captured)
        .chain(&arguments.before)
        .collect();
    let cases = LAYOUTS
        .iter()
        .flat_map(|layout| programs.iter().map(move |program| (*layout, *program)));
    let mut reaches = vec![];
    for together in Vec::from_iter(cases).chunks((SHARED_RATE / load.packets_per_second).clamp(1, 8) as usize)
    {
        std::thread::scope(|scope| {
            let start = |&(layout, program): &(Layout, &std::path::PathBuf)| {
                let (program, directory) = (program.clone(), &arguments.directory);
                scope.spawn(move || {
                    measure(&program, layout, load, directory)
                        .map_err(|e| format!("{}, {layout:?}: {e}", program.display()))
                })
            };
            for thread in Vec::from_iter(together.iter().map(start)) {
                reaches.push(thread.join().map_err(|_| "a measurement failed")??);
            }
            Outcome::Ok(())
        })?;
    }
    let mut reaches = reaches.into_iter();
    let row = |layout: &Layout| {
        Some(Row {
            load,
            queues: layout.queues,
            now: reaches.next()?,
            before: arguments.before.as_ref().and_then(|_| reaches.next()),
        })
    };
    Ok(LAYOUTS.iter().filter_map(row).collect())
}

fn measure(captured: &Path, layout: Layout, load: Load, directory: &Path) -> Outcome<Reach> {
    let mut network = BenchNetwork::new(layout.queues, directory)?;
    network.from_socket = layout.is_spread;
    let options = [
        format!("--history={}Mi", load.history_mebibytes),
        format!("--node-threads={}", layout.queues),
        "--backend=af-xdp".into(),
    ];
    let mut daemon = Daemon::start_with(&network, captured, layout.listen, &options)?;
    network.schedule_napi_threads(true)?;
    let (started, sent) = std::thread::scope(|scope| {
        let sender = scope.spawn(|| {
            let (rate, time) = (Some(load.packets_per_second), load.filling_time() + REQUEST_TIME);
            let sent = network.send(Shape::default(), load.packet_bytes, rate, time);
            sent.map_err(|e| e.to_string())
        });
        std::thread::sleep(load.filling_time());
        let started = daemon.capture(network.path("capture"), "tcp port 1", PRE_TRIGGER_MS);
        Outcome::Ok((started?, sender.join().map_err(|_| "the sender failed")??))
    })?;
    let status = daemon.status()?;
    let busy = status
        .queues
        .iter()
        .filter(|queue| queue.counters.packets > status.counters.packets / 100);
    Ok(Reach {
        seconds: started.started_at_ns.saturating_sub(started.covered_from_ns) as f64 / 1e9,
        mode: status.mode.as_str(),
        busy_queues: busy.count(),
        received_per_second: status.counters.packets as f64 / sent.took.as_secs_f64(),
    })
}

fn print(row: &Row) {
    let rate = row.load.packets_per_second;
    let cell = |reach: &Reach| match reach.received_per_second {
        received if received < 0.98 * rate as f64 => {
            format!("{:.2} (at {received:.0} packets/s)", reach.seconds)
        }
        _ => format!("{:.2}", reach.seconds),
    };
    println!(
        "| {} MiB | {rate} | {} | {} | {} | {} | {} |",
        row.load.history_mebibytes,
        row.now.mode,
        row.queues,
        row.now.busy_queues,
        row.before.as_ref().map(cell).unwrap_or_default(),
        cell(&row.now),
    );
}

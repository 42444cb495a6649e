//! What the programs have used so far, by the metrics of the API server and by `/proc`.

use std::fs;
use std::time::Instant;

use anyhow::{Context as _, Result};
use kube::Client;

use crate::row;

/// The unit of times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

/// Process IDs.
#[derive(clap::Args)]
pub struct Processes {
    #[arg(long)]
    operator: u32,
    #[arg(long)]
    worker: u32,
    #[arg(long)]
    api_server: u32,
}

struct Process {
    cpu_seconds: f64,
    peak_mib: u64,
}

impl Process {
    fn read(pid: u32) -> Result<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        let ticks = stat.split(' ').skip(13).take(2).map(str::parse::<f64>);
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        Ok(Self {
            cpu_seconds: ticks.sum::<Result<f64, _>>()? / TICKS_PER_SECOND,
            peak_mib: peak
                .with_context(|| format!("process {pid} has ended"))?
                .trim()
                .parse::<u64>()?
                >> 10,
        })
    }
}

pub struct Usage {
    at: Instant,
    metrics: String,
    processes: [(&'static str, Process); 4],
}

impl Usage {
    pub async fn read(client: &Client, pids: &Processes) -> Result<Self> {
        let request = axum::http::Request::get("/metrics").body(Vec::new())?;
        Ok(Self {
            metrics: client.request_text(request).await?,
            at: Instant::now(),
            processes: [
                ("operator", Process::read(pids.operator)?),
                ("worker", Process::read(pids.worker)?),
                ("API server", Process::read(pids.api_server)?),
                ("all simulated nodes", Process::read(std::process::id())?),
            ],
        })
    }

    /// The sum of the series of a metric that have these labels.
    fn sum(&self, metric: &str, labels: &[&str]) -> f64 {
        let series = self
            .metrics
            .lines()
            .filter_map(|line| line.strip_prefix(metric)?.strip_prefix('{'));
        let selected = series.filter(|series| labels.iter().all(|label| series.contains(label)));
        selected
            .filter_map(|series| series.rsplit(' ').next()?.parse().ok())
            .fold(0.0, |sum, value: f64| sum + value)
    }

    pub fn print_rates_since(&self, before: &Self) {
        let seconds = (self.at - before.at).as_secs_f64();
        let rate =
            |metric, labels: &[&str]| (self.sum(metric, labels) - before.sum(metric, labels)) / seconds;
        for account in ["operator", "worker", "sensors"] {
            let schema = format!("flow_schema=\"bench-{account}\"");
            let requests = rate("apiserver_flowcontrol_dispatched_requests_total", &[&schema]);
            row(
                &format!("idle: API requests/s of the {account}"),
                format!("{requests:.1}"),
            );
        }
        let writes = |resource| {
            let of_verb = |verb| {
                rate(
                    "apiserver_request_total",
                    &[resource, "subresource=\"status\"", verb],
                )
            };
            of_verb("verb=\"APPLY\"") + of_verb("verb=\"PATCH\"")
        };
        let (taps, policies) = (writes("\"networktaps\""), writes("\"capturepolicies\""));
        row(
            "idle: status writes/s of taps, of policies",
            format!("{taps:.1}, {policies:.1}"),
        );
        let events = rate("apiserver_watch_events_sizes_sum", &["\"trawl.cloud\""]);
        row(
            "idle: watch events of Trawl's resources, kB/s",
            format!("{:.0}", events / 1e3),
        );
        for ((name, now), (_, then)) in self.processes.iter().zip(&before.processes) {
            let cores = (now.cpu_seconds - then.cpu_seconds) / seconds;
            row(&format!("idle: CPU of {name}, cores"), format!("{cores:.3}"));
        }
    }

    pub fn print_totals(&self) {
        for (name, process) in &self.processes[..2] {
            row(
                &format!("highest memory of the {name}, MiB (goal 200)"),
                process.peak_mib,
            );
        }
        let seconds = self.processes[..3]
            .iter()
            .map(|(_, process)| format!("{:.1}", process.cpu_seconds));
        row(
            "whole run: CPU s of operator, worker, API server",
            Vec::from_iter(seconds).join(", "),
        );
        let refused = |code| self.sum("apiserver_request_total", &["\"networktaps\"", code]);
        row(
            "whole run: conflicts on taps",
            refused("code=\"409\"") + refused("code=\"422\""),
        );
    }
}

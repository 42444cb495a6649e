//! For `dev/bench search`: what observations cost in VictoriaLogs, and how fast the gateway finds them. Prints Markdown.
//!
//! `search MILLIONS,MILLIONS...`

mod gateway;
mod ingest;
mod office;
mod searches;

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use ingest::{Cost, Senders};

/// One column of the table.
type Column = Vec<(&'static str, String)>;

#[tokio::main]
async fn main() -> Result<()> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let sizes = std::env::args()
        .nth(1)
        .context("usage: search MILLIONS,MILLIONS...")?;
    let sizes: Vec<f64> = sizes
        .split(',')
        .map(str::parse)
        .collect::<Result<_, _>>()
        .context("--millions")?;
    ensure!(
        sizes.iter().all(|size| (0.01..=1000.0).contains(size)),
        "--millions: use 0.01 to 1000"
    );
    eprintln!(
        "load before: {}",
        std::fs::read_to_string("/proc/loadavg")?.trim()
    );
    let (mut titles, mut columns) = (Vec::new(), Vec::new());
    for millions in &sizes {
        eprintln!("delivering {millions} million observations");
        let senders = Senders::start()?;
        let cost = senders.deliver((millions * 1e6) as usize).await?;
        titles.push(format!("{millions} million"));
        columns.push([costs(&cost), searches::measure(&senders, &cost).await?].concat());
    }
    titles.push(format!("{} million, as plain JSON", sizes[0]));
    columns.push(costs(&Senders::start()?.ship((sizes[0] * 1e6) as usize).await?));

    println!(
        "| | {} |\n|---{}|",
        titles.join(" | "),
        "|--:".repeat(titles.len())
    );
    for (index, (name, _)) in columns[0].iter().enumerate() {
        let cells = columns
            .iter()
            .map(|column| column.get(index).map_or("", |(_, value)| value));
        println!("| {name} | {} |", Vec::from_iter(cells).join(" | "));
    }
    Ok(())
}

fn costs(cost: &Cost) -> Column {
    let rate = |cpu: Duration| {
        format!(
            "{:.0}",
            (cost.observations as f64 / cpu.as_secs_f64() / 1e3).round() * 1e3
        )
    };
    vec![
        ("observations a second and core: engine", rate(cost.engine_cpu)),
        ("observations a second and core: sender", rate(cost.sender_cpu)),
        (
            "observations a second and core: both",
            rate(cost.engine_cpu + cost.sender_cpu),
        ),
        (
            "bytes on disk for each",
            (cost.disk_bytes / cost.observations).to_string(),
        ),
        (
            "peak memory of the engine",
            format!("{} MiB", cost.engine_peak_mib),
        ),
    ]
}

//! For `dev/bench search`: what observations cost in VictoriaLogs, and how fast they are found. Prints Markdown.
//!
//! `search MILLIONS,MILLIONS...`

mod ingest;
mod office;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use trawl_events::Observation;
use trawl_investigation::Search;
use trawl_search::hunt::Indicator;
use trawl_search::{Filter, row};

use ingest::{Cost, Site};

const ROUNDS: usize = 40;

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
        let site = Site::start()?;
        let cost = site.deliver((millions * 1e6) as usize).await?;
        titles.push(format!("{millions} million"));
        columns.push([costs(&cost), searches(&site, &cost.alerts).await?].concat());
    }
    titles.push(format!("{} million, as plain JSON", sizes[0]));
    columns.push(costs(&Site::start()?.ship((sizes[0] * 1e6) as usize).await?));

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

/// The 95th percentile of `ROUNDS` runs, each with another of the alerts.
async fn p95(alerts: &[Observation], run: impl AsyncFn(&Observation) -> Result<()>) -> Result<String> {
    let mut times = Vec::new();
    for round in 0..ROUNDS {
        let began = Instant::now();
        run(&alerts[round * alerts.len() / ROUNDS]).await?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(format!("{:.2} s", times[ROUNDS * 95 / 100 - 1].as_secs_f64()))
}

/// Of all kinds. One in a thousand is a name of the office's servers.
fn indicators() -> Result<Vec<Indicator>> {
    let text = |number: u32| match (number % 1000, number % 5) {
        (0, _) => format!("site{}.example", number / 10 + 100),
        (_, 0) => format!("bad{number}.example"),
        (_, 1) => std::net::Ipv4Addr::from(number.wrapping_mul(2_246_822_519)).to_string(),
        (_, 2) => format!("2001:db8:{:x}::/48", number / 5),
        (_, 3) => format!("http://bad{number}.example/gate"),
        _ => format!("{:064x}", u128::from(number) * 0x9e37_79b9_7f4a_7c15),
    };
    (0..100_000)
        .map(|number| text(number).parse().map_err(anyhow::Error::msg))
        .collect()
}

async fn searches(site: &Site, alerts: &[Observation]) -> Result<Column> {
    let search = || Search::new(&*site.engine, Timestamp::now());
    let by_community_id = async |alert: &Observation| {
        let id = alert
            .flow
            .as_ref()
            .and_then(|flow| flow.community_id.as_ref())
            .context("no community ID")?;
        let filter = Filter {
            community_ids: vec![id.as_str().parse()?],
            ..Filter::default()
        };
        anyhow::Ok(search().records(&filter, 100).await?.observations.len())
    };
    let summary = async |_: &Observation| {
        ensure!(search().alerts(&Filter::default()).await?.total >= alerts.len() as u64);
        Ok(())
    };
    let pivot = async |alert: &Observation| {
        ensure!(
            by_community_id(alert).await? == 2,
            "an alert and its connection have the community ID"
        );
        Ok(())
    };
    let context = async |alert: &Observation| {
        let context = search().context(alert.id.parse()?).await?;
        ensure!(context.is_some_and(|context| !context.related.is_empty()));
        Ok(())
    };
    let host = async |alert: &Observation| {
        let address = alert.flow.as_ref().context("no flow")?.source.ip.get();
        ensure!(
            !search()
                .host(address, None, None)
                .await?
                .outbound
                .items
                .is_empty()
        );
        Ok(())
    };
    let arrival = async |alert: &Observation| {
        let (mut new, mut rows) = (alert.clone(), Vec::new());
        (new.event_time, new.id) = (
            Timestamp::now(),
            format!("{:032x}", Timestamp::now().as_nanosecond()),
        );
        row::write_sensor_observation(&new, &mut rows);
        site.outboxes[0].add(&rows);
        let filter = Filter {
            since: Some(new.event_time),
            ..Filter::default()
        };
        while !search()
            .records(&filter, 5000)
            .await?
            .observations
            .iter()
            .any(|found| found.id == new.id)
        {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    };
    let by_name = async |_: &Observation| {
        let filter = Filter {
            names: vec!["absent.example".parse()?],
            ..Filter::default()
        };
        ensure!(search().records(&filter, 100).await?.observations.is_empty());
        Ok(())
    };
    let began = Instant::now();
    let found = search()
        .hunt(&Filter::default(), indicators()?, &0.into())
        .await?;
    ensure!(
        !found.hits.is_empty() && found.problems.is_empty(),
        "{:?}",
        found.problems
    );
    let hunt = format!("{:.1} s", began.elapsed().as_secs_f64());
    Ok(vec![
        ("hunt for 100,000 indicators", hunt),
        ("a name that no record has, p95", p95(alerts, by_name).await?),
        ("Alerts page, one day, p95", p95(alerts, summary).await?),
        ("pivot by community ID, all time, p95", p95(alerts, pivot).await?),
        ("page of an alert, p95", p95(alerts, context).await?),
        ("page of a host, one day, p95", p95(alerts, host).await?),
        (
            "from the spool until it is found, p95",
            p95(alerts, arrival).await?,
        ),
    ])
}

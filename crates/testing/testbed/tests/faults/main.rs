//! The fault table on a real cluster: `dev/test faults`. Arguments choose the rows whose name holds one of them.

mod download;
mod installation;
mod invariants;
mod leader_election;
mod points;
mod policies;
mod report;
mod retention;
mod run;
mod special;
mod table;
mod taps;
mod traffic;

use std::process::ExitCode;

use anyhow::{Result, bail};

use futures::{StreamExt, stream};
use installation::Installation;
use policies::table::POLICY_ROWS;
use report::Outcome;
use table::{ROWS, Row};
use taps::table::TAP_ROWS;
use tokio::signal::unix::{SignalKind, signal};

/// Rows that run at the same time when each affects one capture only.
const CONCURRENT_ROWS: usize = 5;
/// captured has memory for so many taps beside the shared one.
const CONCURRENT_TAPS: usize = 4;

#[tokio::main]
async fn main() -> ExitCode {
    let wanted: Vec<String> = std::env::args().skip(1).filter(|a| !a.starts_with('-')).collect();
    // After a signal the redirections are removed, too.
    let ended = async {
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            outcomes = all(&wanted) => outcomes,
            _ = terminated.recv() => bail!("ended early"),
            _ = tokio::signal::ctrl_c() => bail!("ended early"),
        }
    };
    match ended.await {
        Ok(outcomes) => report::finish(&outcomes),
        Err(error) => {
            eprintln!("the fault table did not run: {error:#}");
            println!("0 passed, 1 failed");
            ExitCode::FAILURE
        }
    }
}

async fn all(wanted: &[String]) -> Result<Vec<Outcome>> {
    let names = || {
        ROWS.iter()
            .map(|row| row.name)
            .chain(TAP_ROWS.iter().map(|row| row.name))
            .chain(POLICY_ROWS.iter().map(|row| row.name))
    };
    if let Some(none) = wanted
        .iter()
        .find(|w| !names().any(|name| name.contains(w.as_str())))
    {
        bail!("no row name contains '{none}'");
    }
    let chosen = |name: &str| wanted.is_empty() || wanted.iter().any(|w| name.contains(w.as_str()));
    let rows = || ROWS.iter().enumerate().filter(|(_, row)| chosen(row.name));
    let installation = Installation::open().await?;
    let mut outcomes = run_concurrently(&installation, rows().filter(|(_, row)| !row.alone).collect()).await;
    let leaks = invariants::check_leaks(&installation).await;
    if let Some(last) = outcomes.last_mut() {
        last.violations.extend(leaks);
    }
    for (index, row) in rows().filter(|(_, row)| row.alone) {
        outcomes.push(report::print_row(run::run(&installation, index, row).await));
    }
    if let Some(last) = outcomes.last_mut() {
        last.violations
            .extend(invariants::check_ledger(&installation).await);
    }
    // No row about taps needs the proxy, which would keep a killed captured from starting again.
    installation.forget_socket();
    let tap_rows = || TAP_ROWS.iter().enumerate().filter(|(_, row)| chosen(row.name));
    for (is_shared, at_once) in [(false, CONCURRENT_TAPS), (true, 1)] {
        let rows = tap_rows().filter(|(_, row)| row.is_shared() == is_shared && !row.runs_last());
        let runs = stream::iter(rows).map(|(index, row)| taps::run(&installation, index, row));
        outcomes.extend(
            runs.buffer_unordered(at_once)
                .map(report::print_row)
                .collect::<Vec<_>>()
                .await,
        );
    }
    for (index, row) in POLICY_ROWS.iter().enumerate().filter(|(_, row)| chosen(row.name)) {
        outcomes.push(report::print_row(policies::run(&installation, index, row).await));
    }
    for (index, row) in tap_rows().filter(|(_, row)| row.runs_last()) {
        outcomes.push(report::print_row(taps::run(&installation, index, row).await));
    }
    outcomes.sort_by_key(|outcome| names().position(|name| name == outcome.name));
    Ok(outcomes)
}

/// Starts with the longest rows, so that all end at about the same time.
async fn run_concurrently(installation: &Installation, mut rows: Vec<(usize, &'static Row)>) -> Vec<Outcome> {
    rows.sort_by_key(|(_, row)| std::cmp::Reverse(row.duration()));
    let runs = stream::iter(rows).map(|(index, row)| run::run(installation, index, row));
    runs.buffer_unordered(CONCURRENT_ROWS)
        .map(report::print_row)
        .collect()
        .await
}

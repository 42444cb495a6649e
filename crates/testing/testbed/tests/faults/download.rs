//! Faults of the gateway during a download.

use std::path::Path;
use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use trawl_testbed::analyst;
use trawl_testbed::interpose::Action;
use trawl_testbed::objects::wait_until;

use crate::installation::Installation;
use crate::invariants;
use crate::points::Point;
use crate::run::{Subject, ended, kill_stalled, stop};
use crate::table::{Component, DownloadFault, MANY};

/// Timeout for an exchange of the download, and for the restart of a killed gateway.
const SOON: Duration = Duration::from_secs(120);

/// The first download waits, or fails and leaves no file; the next one must succeed.
pub async fn inject(installation: &Installation, fault: DownloadFault, target: &Subject) -> Result<String> {
    let job = ended(installation, target).await?.context("the job is gone")?;
    let folder = tempfile::tempdir()?;
    let (first, second) = (
        folder.path().join("first.pcapng"),
        folder.path().join("second.pcapng"),
    );
    let asked = analyst::download(&installation.cluster, &job, &first);
    let (proof, asked) = match fault {
        DownloadFault::Stopped(seconds) => {
            let later = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                asked.await
            };
            tokio::join!(stop(installation, Component::Gateway, target, seconds), later)
        }
        DownloadFault::KilledAt(Point(exchange, side)) => {
            let rule_in_force =
                installation.add_rule(&exchange, &target.name, &target.uid, Action::Stall(side), MANY)?;
            tokio::join!(
                kill_stalled(installation, Component::Gateway, target, &rule_in_force),
                asked
            )
        }
        DownloadFault::Interfered(exchange, action) => {
            let rule_in_force = installation.add_rule(&exchange, &target.name, &target.uid, action, 1)?;
            let (begun, mut asked) = (Instant::now(), asked.await);
            // Another row may have stopped the gateway just now.
            while rule_in_force.rule.hits() == 0 {
                if begun.elapsed() > SOON {
                    bail!("no download needed {} {}", exchange.method, exchange.path);
                }
                asked = analyst::download(&installation.cluster, &job, &first).await;
            }
            (
                Ok(format!("{} {}: {action:?}", exchange.method, exchange.path)),
                asked,
            )
        }
    };
    let (proof, waited) = (proof?, brought(installation, target, &asked?, &first)?);
    wait_until(
        "a download works",
        SOON,
        async || {
            let asked = analyst::download(&installation.cluster, &job, &second).await?;
            let said = String::from_utf8_lossy(&asked.stderr).into_owned();
            Ok((brought(installation, target, &asked, &second)?, said))
        },
        |(worked, _)| *worked,
    )
    .await?;
    let how = if waited { "waited" } else { "failed" };
    Ok(format!("{proof}; the download {how}"))
}

/// Whether the download succeeded. A failed one must not leave a file.
fn brought(installation: &Installation, target: &Subject, asked: &Output, file: &Path) -> Result<bool> {
    if !asked.status.success() {
        if file.exists() {
            bail!("a failed download left a file");
        }
        return Ok(false);
    }
    let stored = invariants::folder(installation, &target.uid).join("capture.pcapng");
    if std::fs::read(file)? != std::fs::read(stored)? {
        bail!("the download is not what is stored");
    }
    Ok(true)
}

//! What the running programs measure, beside the page that describes it and the alerts that are made of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::objects;
use trawl_testbed::tap::ALERT_PORT;
use trawl_testbed::traffic::{Sender, frame};

use crate::privileges::with_everything_running;
use crate::support::*;

/// Type and label names of each family.
type Families = BTreeMap<String, (String, BTreeSet<String>)>;

/// The families on a page in the text format of OpenMetrics.
fn families(page: &str) -> Result<Families> {
    let mut found = Families::new();
    for line in page.lines().filter_map(|l| l.strip_prefix("# TYPE ")) {
        let (name, kind) = line.split_once(' ').context("a type")?;
        found.insert(name.to_owned(), (kind.to_owned(), BTreeSet::new()));
    }
    for line in page.lines().filter(|l| !l.starts_with('#')) {
        let Some((sample, rest)) = line.split_once('{') else {
            continue;
        };
        let labels = rest.split_once('}').context("labels")?.0;
        let family = ["", "_total", "_bucket", "_sum", "_count"]
            .iter()
            .find_map(|ending| sample.strip_suffix(ending).filter(|f| found.contains_key(*f)))
            .with_context(|| format!("{sample} belongs to no family"))?
            .to_owned();
        let names = labels.split("\",").filter_map(|l| l.split('=').next());
        let known = &mut found.get_mut(&family).context("family")?.1;
        known.extend(names.filter(|n| *n != "le").map(str::to_owned));
    }
    Ok(found)
}

/// What the page says of one program.
fn documented(program: &str) -> Result<Families> {
    let page = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../docs/reference/metrics.md"
    ))?;
    let rows = page.lines().filter(|l| l.starts_with("| `trawl_"));
    let rows = rows.map(|l| {
        l.trim_matches('|')
            .split('|')
            .map(|c| c.replace('`', ""))
            .collect::<Vec<_>>()
    });
    let of_program = rows.filter(|cells| cells[3].trim() == program);
    Ok(of_program
        .map(|cells| {
            let labels = cells[2].split(',').map(str::trim).filter(|l| !l.is_empty());
            let labels = labels.map(str::to_owned).collect();
            (cells[0].trim().to_owned(), (cells[1].trim().to_owned(), labels))
        })
        .collect())
}

fn compare_with_documentation(cluster: &Cluster, program: &str, pid: u32) -> Result<()> {
    let network = format!("--net=/proc/{pid}/ns/net");
    let curl = ["curl", "-sS", "--noproxy", "*", "http://127.0.0.1:8081/metrics"];
    let answer = Command::new("nsenter").arg(network).args(curl).output()?;
    let page = String::from_utf8(answer.stdout)?;
    ensure!(page.ends_with("# EOF\n"), "{program}: {page}");
    for secret in [TAP, FILTER, cluster.node.as_str(), cluster.mirror_iface.as_str()] {
        assert!(!page.contains(secret), "{program} measures {secret} by name");
    }
    let [found, documented] = [families(&page)?, documented(program)?].map(|mut families| {
        // Absent without a proof. The test of drills reads it.
        families.remove("trawl_policy_oldest_proof_timestamp_seconds");
        // Absent without the component. Its tests read them.
        families.retain(|name, _| !name.starts_with("trawl_sensor_disk_history"));
        // Absent without an archiving policy.
        families.retain(|name, _| !name.starts_with("trawl_sensor_archive"));
        // Absent without a policy that keeps the flow history on disk.
        families.remove("trawl_sensor_flow_history_disk_healthy");
        // Without a sample, and so without labels: the tap has no filter and no cut-off, and a veth counts no causes.
        for name in ["trawl_sensor_analyzer_skipped_packets", "trawl_sensor_nic_losses"] {
            if let Some((_, labels)) = families.get_mut(name) {
                labels.clear();
            }
        }
        families
    });
    ensure!(found == documented, "found {found:?}, documented {documented:?}");
    Ok(())
}

#[tokio::test]
async fn every_program_measures_what_the_documentation_says_and_nothing_else() -> Result<()> {
    let (cluster, job, running) = with_everything_running().await?;
    send_pairs(&cluster, 10, 100)?;
    Sender::open(&cluster.mirror_peer)?.send(&frame(0, ALERT_PORT, 100))?;
    for program in ["operator", "gateway", "sensor", "worker", "mirror"] {
        // Some families get their first sample from the packets above.
        let compare = async || compare_with_documentation(&cluster, program, running[program]);
        objects::wait_until(program, SOON, compare, |()| true).await?;
    }
    objects::delete_job(&cluster.client, &job).await
}

//! Proves that a sensor works: Suricata raises an alert on a packet of the link, the archive stores its flow, and the
//! exported file is signed and has that packet.
//!
//! A sensor must send nothing on a mirror port. So a temporary rule matches the traffic that is there.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use jiff::Timestamp;
use tokio::process::Command;
use trawl_api::AnalyzerName;
use trawl_artifact::Verifier;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_artifact::verdict::Verdict;
use trawl_control::{Client, DEFAULT_SOCKET};
use trawl_coverage::{Kind, Problem};
use trawl_policy::archive::ArchivedEvent;

use super::plan::Paths;
use crate::captured::find_attachment;
use crate::directory::ArchiveSource;
use crate::export::Listing;
use crate::health::socket;
use crate::managed::site_files::TEST_RULES;
use crate::{print, service_files};

const SID: u32 = 3_999_999_999;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A fault that lasts this long ends the test. The first failures of a download are retried within this time.
const FAULT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a link may carry no packet at all.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// Includes the check and the reload of a large rule set.
const ALERT_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const START_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// The sensor loads the rule until this is dropped.
pub struct TestRule {
    file: PathBuf,
    added_at: Timestamp,
}

impl Drop for TestRule {
    fn drop(&mut self) {
        // The sensor ignores an old file.
        let _ = fs::remove_file(&self.file);
    }
}

impl TestRule {
    pub fn add(paths: &Paths) -> anyhow::Result<Self> {
        let new = Self {
            file: paths.suricata.join(TEST_RULES),
            added_at: Timestamp::now(),
        };
        let rule = format!(
            "alert ip any any -> any any (msg:\"{}\"; dsize:>0; \
             threshold:type limit,track by_rule,count 1,seconds 60; priority:3; sid:{SID};)\n",
            new.message()
        );
        let write = || {
            rustix::process::umask(rustix::fs::Mode::WGRP | rustix::fs::Mode::WOTH);
            fs::create_dir_all(&paths.suricata)?;
            // A random name, because root must follow no link of the service's user.
            let mut file = tempfile::NamedTempFile::new_in(&paths.suricata)?;
            file.write_all(rule.as_bytes())?;
            file.as_file().set_permissions(Permissions::from_mode(0o644))?;
            file.persist(&new.file)?;
            std::io::Result::Ok(())
        };
        write().with_context(|| format!("cannot write {}", new.file.display()))?;
        Ok(new)
    }

    /// Suricata starts with its last good rules, which may have the rule of an earlier test. An alert of that rule would not
    /// prove that the new rules are loaded.
    fn message(&self) -> String {
        format!("Trawl test alert of {:.0}", self.added_at)
    }

    /// Returns the verified file, or `None` if the link is silent.
    pub async fn prove(&self, paths: &Paths) -> anyhow::Result<Option<PathBuf>> {
        print("Waiting for Suricata to check and load its rules. A large rule set takes some minutes.");
        wait_until_analyzing(&paths.output).await?;
        print("Waiting for an alert of a temporary rule that matches any payload.");
        let (began, packets_before) = (Instant::now(), packets(&paths.output).await);
        let id = loop {
            if let Some(id) = self.archived_alert(&paths.output).await {
                break id;
            }
            if began.elapsed() > SILENCE_TIMEOUT
                && packets_before.is_some()
                && packets(&paths.output).await == packets_before
            {
                return Ok(None);
            }
            ensure!(
                began.elapsed() < ALERT_TIMEOUT,
                "packets arrive, but the archive has no test alert; check that they are IP with payload, and that a policy archives alerts of severity 3"
            );
            wait_until_analyzing(&paths.output).await?;
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let exported = export(&paths.output, &id).await?;
        let name = PathBuf::from(format!("alert-{id}.pcapng"));
        let file = paths.output.join(&name);
        ensure!(
            file.exists(),
            "the test alert was not exported: {}",
            exported.trim()
        );
        verify(&paths.output, &name).with_context(|| file.display().to_string())?;
        Ok(Some(file))
    }

    /// The ID of a test alert whose packets are in the archive.
    async fn archived_alert(&self, output: &Path) -> Option<String> {
        let (tap, mut listing) = (ArchiveSource::load(output).ok()?.tap, Listing::default());
        let daemon = Client::new(DEFAULT_SOCKET);
        listing
            .read_tap(&daemon, &tap, None, Some(self.added_at))
            .await
            .ok()?;
        let is_test = |alert: &&ArchivedEvent| {
            let rule = alert.trigger.suricata.as_ref();
            rule.is_some_and(|rule| rule.message == Some(self.message()))
        };
        listing
            .with_packets()
            .filter(is_test)
            .last()
            .map(|alert| alert.id.clone())
    }
}

/// Whether a problem keeps the test from succeeding. A loss of some packets does not.
fn is_obstacle(problem: &Problem) -> bool {
    let of_suricata = [
        Kind::AnalyzerDown,
        Kind::AnalyzerStarting,
        Kind::NoRules,
        Kind::ContentIncomplete,
    ];
    let of_sensor = [
        Kind::NoReport,
        Kind::LogUnreadable,
        Kind::ArchiveFailing,
        Kind::ArchiveKeyMissing,
    ];
    of_sensor.contains(&problem.kind)
        || of_suricata.contains(&problem.kind) && problem.is_of_analyzer(AnalyzerName::Suricata)
}

async fn wait_until_analyzing(output: &Path) -> anyhow::Result<()> {
    let (began, mut faultless_at) = (Instant::now(), Instant::now());
    loop {
        let mut entries = socket::ask(output).await?;
        entries.retain(|entry| is_obstacle(&entry.problem));
        let fault = entries.iter().find(|entry| !entry.is_progress);
        match (
            fault.map(|entry| &entry.problem),
            entries.first().map(|entry| &entry.problem),
        ) {
            (_, None) => return Ok(()),
            (Some(fault), _) if faultless_at.elapsed() > FAULT_TIMEOUT => bail!("{fault}"),
            (_, Some(problem)) if began.elapsed() > START_TIMEOUT => bail!("{problem}"),
            (Some(_), _) => {}
            (None, _) => faultless_at = Instant::now(),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The packets that the daemon has counted for this sensor.
async fn packets(output: &Path) -> Option<u64> {
    let tap = ArchiveSource::load(output).ok()?.tap;
    let own = find_attachment(&Client::new(DEFAULT_SOCKET), &tap).await?;
    Some(own.counters.packets)
}

/// Exports an alert, and returns the printed text. `export` needs its own process, because it becomes the user of the service.
async fn export(output: &Path, id: &str) -> anyhow::Result<String> {
    let mut command = Command::new(std::env::current_exe()?);
    let ran = command
        .args(["export", "-o"])
        .arg(output)
        .args(["--for", id])
        .kill_on_drop(true)
        .output()
        .await?;
    Ok(String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into())
}

/// Verifies the file with this `name` in the output directory.
fn verify(output: &Path, name: &Path) -> anyhow::Result<()> {
    let manifest = service_files::read(output, &name.with_added_extension("manifest.json"))?;
    let manifest = Manifest::from_json(&manifest)?;
    let key = String::from_utf8(service_files::read(output, "public-key".as_ref())?)?;
    TrustedKeys::parse(&[key.trim()])?.check(&manifest)?;
    let (mut verifier, mut reader) = (
        Verifier::new(),
        BufReader::new(service_files::open(output, name)?),
    );
    while !reader.fill_buf()?.is_empty() {
        verifier.push(reader.buffer());
        reader.consume(reader.buffer().len());
    }
    let report = verifier.finish(&manifest)?;
    let verdict = Verdict::of_file(&report.file.comments, report.packet_count, Some(&manifest))
        .context("it has no verdict")?;
    ensure!(verdict.finding.is_captured() == Some(true), "{verdict}");
    Ok(())
}

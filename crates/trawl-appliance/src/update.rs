//! Reboots into a version that systemd-sysupdate has installed, verifies it, and rolls it back.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::{Instant, sleep, timeout};

use crate::boot_entries::{self, State};
use crate::checks::{self, CAPTURED, CLOCK, Check, DISK, VERSION};
use crate::settings::Settings;
use crate::state::{load, save};
use crate::{configure, console, facts};

/// The names of the checks that passed before the last update, a line each. Later versions read it.
const BASELINE: &str = "baseline";
/// The last version that caused a reboot.
const REBOOTED_FOR: &str = "rebooted-for";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a new version must pass without a break, so that one that crashes under traffic fails.
const MIN_READY_TIME: Duration = Duration::from_secs(30);
/// No capture is longer, but a busy sensor may never be without one.
const MAX_CAPTURE_WAIT: Duration = Duration::from_secs(3600);
/// A capture ends before its file is stored.
const UPLOAD_TIME: Duration = Duration::from_secs(120);

pub async fn save_baseline(settings: &Settings) -> Result<()> {
    let passing = checks::run(settings).await.into_iter().filter(Check::works);
    save(
        BASELINE,
        &String::from_iter(passing.map(|check| format!("{}\n", check.name))),
    )
}

pub async fn reboot_into_new_version(settings: &Settings) -> Result<()> {
    let entries = boot_entries::list(&settings.image()?.id).context("cannot list the kernel images")?;
    // Once only, in case the boot loader does not choose it.
    let Some(new) = entries
        .iter()
        .find(|entry| entry.state == State::New && entry.version != load(REBOOTED_FOR))
    else {
        return Ok(());
    };
    println!("version {} waits for the running captures to end", new.version);
    let _ = timeout(MAX_CAPTURE_WAIT, wait_for_captures()).await;
    save(REBOOTED_FOR, &new.version)?;
    println!("rebooting into version {}", new.version);
    settings.reboot()
}

/// Returns when there is no tap, or when no capture has run for [`UPLOAD_TIME`].
async fn wait_for_captures() {
    let mut last_active = Instant::now();
    while last_active.elapsed() < UPLOAD_TIME {
        match &facts::attachments().await.unwrap_or_default()[..] {
            [] => return,
            all if all.iter().any(|found| found.active_captures > 0) => last_active = Instant::now(),
            _ => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub async fn verify_boot(settings: &Settings, limit: Duration) -> Result<()> {
    let (start, baseline, mut trial) = (Instant::now(), load(BASELINE), Trial::default());
    loop {
        let failed = regressions(checks::run(settings).await, &baseline);
        match trial.verdict(start.elapsed(), limit, failed.is_empty()) {
            Some(true) => return Ok(()),
            Some(false) => bail!("this version fails its checks:\n{}", console::render(&failed)),
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

#[derive(Default)]
struct Trial {
    passing_since: Option<Duration>,
}

impl Trial {
    /// Whether the version is good; `None` while that is open.
    fn verdict(&mut self, now: Duration, limit: Duration, passes: bool) -> Option<bool> {
        self.passing_since = passes.then(|| self.passing_since.unwrap_or(now));
        match self.passing_since {
            Some(since) => (now >= since + MIN_READY_TIME).then_some(true),
            None => (now > limit).then_some(false),
        }
    }
}

/// A cluster that was unreachable before the update says nothing against the new version, and neither does a time server.
fn regressions(mut checks: Vec<Check>, baseline: &str) -> Vec<Check> {
    let is_required = |name| {
        [CAPTURED, DISK].contains(&name)
            || ![CLOCK, VERSION].contains(&name) && baseline.lines().any(|line| line == name)
    };
    checks.retain(|check| !check.works() && is_required(check.name));
    checks
}

/// Marks the version `from` as bad, by default the running one.
pub fn roll_back(settings: &Settings, from: Option<&str>) -> Result<()> {
    let image = settings.image()?;
    let from = from.unwrap_or(&image.version);
    let entries = boot_entries::list(&image.id).context("cannot list the kernel images")?;
    let bad = entries.iter().find(|entry| entry.version == from);
    let bad = bad.with_context(|| format!("version {from} is not installed; see ls /boot/EFI/Linux"))?;
    let good = entries
        .iter()
        .find(|entry| entry.version != from && entry.state == State::Good);
    let good = good.context(
        "the other slot has no version that has passed its checks; publish a new one, or flash the disk",
    )?;
    let unknown = configure::fields_unknown_to(&good.version, settings);
    if !unknown.is_empty() {
        bail!(
            "version {} would refuse trawl.json, and start without a network; remove these fields first: {}",
            good.version,
            unknown.join(", ")
        );
    }
    fs::rename(
        &bad.path,
        bad.path.with_file_name(format!("{}_{from}+0-1.efi", image.id)),
    )?;
    println!("from now on version {} boots", good.version);
    if from == image.version {
        settings.reboot()
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_that_keeps_crashing_fails_and_a_slow_one_passes() {
        let verdict = |passes: fn(u64) -> bool| {
            let (mut trial, time) = (Trial::default(), Duration::from_secs);
            (0..1000).find_map(|second| trial.verdict(time(second), time(600), passes(second)))
        };
        assert_eq!(verdict(|second| second > 590), Some(true));
        assert_eq!(verdict(|second| second % 25 != 24), Some(false));
    }

    #[test]
    fn new_version_must_pass_what_passed_before() {
        let required = |baseline| {
            let failed = [VERSION, DISK, "management", CAPTURED, "cluster"].map(|name| Check {
                name,
                is_ok: false,
                is_idle: false,
                text: String::new(),
            });
            Vec::from_iter(
                regressions(failed.into(), baseline)
                    .iter()
                    .map(|check| check.name),
            )
        };
        assert_eq!(required(""), [DISK, CAPTURED]);
        assert_eq!(
            required("version\ncluster\nremoved\n"),
            [DISK, CAPTURED, "cluster"]
        );
    }
}

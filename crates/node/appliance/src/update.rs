//! Verifies a version that systemd-sysupdate has installed, and rolls it back.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use crate::boot_entries::{self, State};
use crate::checks::{self, LinkMonitors};
use crate::settings::Settings;
use crate::state::{load, save};
use crate::{baseline, configure, console, facts};

/// What worked before the last update. Later versions read it.
const BASELINE: &str = "baseline";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a new version must pass without a break, so that one that crashes under traffic fails.
const MIN_READY_TIME: Duration = Duration::from_secs(30);

pub async fn save_baseline(settings: &Settings) -> Result<()> {
    let checks = checks::run(settings, &mut LinkMonitors::default()).await;
    save_with_traffic(&baseline::of_checks(&checks)).await
}

async fn save_with_traffic(baseline: &str) -> Result<()> {
    let attachments = facts::attachments().await.unwrap_or_default();
    save(
        BASELINE,
        &baseline::with_traffic(baseline, &attachments, Timestamp::now()),
    )
}

/// Records again which taps have traffic, and keeps the rest of the baseline.
pub async fn refresh_traffic() -> Result<()> {
    save_with_traffic(&load(BASELINE)).await
}

pub async fn verify_boot(settings: &Settings, limit: Duration) -> Result<()> {
    let (start, baseline, mut trial) = (Instant::now(), load(BASELINE), Trial::default());
    let mut monitors = LinkMonitors::default();
    loop {
        let mut failed = baseline::regressions(checks::run(settings, &mut monitors).await, &baseline);
        let attachments = facts::attachments().await.unwrap_or_default();
        failed.extend(baseline::blinded_taps(&attachments, &baseline, limit));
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
}

//! Starts trawl-mirror as a process, so that tests can kill and freeze it.
//!
//! The program has no flags for its timers. A replica with other timers is therefore this test program, started again
//! to run only [`process_with_short_timers`], which calls the same entry point as `main`.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use clap::Parser;
use trawl_kube::lease::LeaseTiming;
use trawl_mirror::{Timing, cli};

/// Has the flags as JSON.
const FLAGS: &str = "TRAWL_TEST_MIRROR_FLAGS";
/// Is set for [`Timers::ShortLease`].
const SHORT_LEASE: &str = "TRAWL_TEST_MIRROR_SHORT_LEASE";
/// Has the seconds of [`Timing::resync`].
pub const RESYNC: &str = "TRAWL_TEST_MIRROR_RESYNC";
/// Has the seconds of [`Timing::device_timeout`].
pub const DEVICE_TIMEOUT: &str = "TRAWL_TEST_MIRROR_DEVICE_TIMEOUT";

pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timers {
    /// The program `trawl-mirror` itself.
    Default,
    /// Short backoffs and sample intervals.
    Short,
    /// Also a short Lease. Only for tests of the election: on a busy machine a leader can lose it.
    ShortLease,
}

pub fn command(timers: Timers, flags: &[&str]) -> Result<Command> {
    if timers == Timers::Default {
        let mut command = Command::new(env!("CARGO_BIN_EXE_trawl-mirror"));
        command.args(flags);
        return Ok(command);
    }
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args([
            "--exact",
            "replica::process_with_short_timers",
            "--ignored",
            "--nocapture",
        ])
        .env(FLAGS, serde_json::to_string(flags)?)
        .envs((timers == Timers::ShortLease).then_some((SHORT_LEASE, "1")));
    Ok(command)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not a test: the other tests start it as a process"]
async fn process_with_short_timers() -> Result<()> {
    let Ok(flags) = std::env::var(FLAGS) else {
        return Ok(());
    };
    let mut timing = Timing {
        // Longer than the default: some tests count the logins, and a late watch would add one.
        secret_wait: Duration::from_secs(5),
        first_backoff: Duration::from_millis(200),
        max_backoff: Duration::from_secs(2),
        sample_interval: SAMPLE_INTERVAL,
        // The last of a burst's three samples must be more than a second after the end of the capture.
        burst_interval: Duration::from_millis(600),
        ..Timing::default()
    };
    timing.lease.retry_period = Duration::from_millis(200);
    if std::env::var_os(SHORT_LEASE).is_some() {
        timing.lease = LeaseTiming {
            lease_duration: Duration::from_secs(6),
            renew_deadline: Duration::from_secs(5),
            renew_interval: Duration::from_millis(200),
            ..timing.lease
        };
    }
    for (variable, timer) in [
        (RESYNC, &mut timing.resync),
        (DEVICE_TIMEOUT, &mut timing.device_timeout),
    ] {
        if let Ok(seconds) = std::env::var(variable) {
            *timer = Duration::from_secs(seconds.parse()?);
        }
    }
    let flags: Vec<String> = serde_json::from_str(&flags)?;
    let flags = cli::Flags::try_parse_from(["trawl-mirror".into()].into_iter().chain(flags))?;
    cli::run(flags, timing).await
}

//! What worked before an update, and so must work in the new version.
//!
//! The problem `Silent` cannot decide a trial. It appears only after minutes, when a blind version has already passed, and
//! a mirror that was dead before says nothing against the version. The baseline therefore lists the taps that had traffic,
//! and the new version must receive a unicast frame on each.

use std::time::Duration;

use jiff::Timestamp;
use trawl_control::AttachmentStatus;
use trawl_coverage::DEFAULT_MAX_SILENCE;
use trawl_coverage::mirror::last_unicast_ns;

use crate::checks::{CAPTURED, CLOCK, Check, DISK, TAPS, VERSION};

/// Precedes the name of a tap that had traffic. Every other line is the name of a check.
const TRAFFIC: &str = "traffic ";

pub fn of_checks(checks: &[Check]) -> String {
    String::from_iter(
        checks
            .iter()
            .filter(|check| check.works())
            .flat_map(|check| [check.name, "\n"]),
    )
}

/// Replaces the taps of a baseline by those that have traffic now.
pub fn with_traffic(baseline: &str, attachments: &[AttachmentStatus], now: Timestamp) -> String {
    let is_recent = |ns: u64| i128::from(ns) >= (now - DEFAULT_MAX_SILENCE).as_nanosecond();
    let checks = baseline.lines().filter(|line| !line.starts_with(TRAFFIC));
    let busy = attachments
        .iter()
        .filter(|found| last_unicast_ns(found).is_some_and(is_recent));
    let taps = busy.flat_map(|found| [TRAFFIC, &found.tap.name, "\n"]);
    checks.flat_map(|name| [name, "\n"]).chain(taps).collect()
}

/// A cluster that was unreachable before the update says nothing against the new version, and neither does a time server.
pub fn regressions(mut checks: Vec<Check>, baseline: &str) -> Vec<Check> {
    let is_required = |name| {
        [CAPTURED, DISK].contains(&name)
            || ![CLOCK, VERSION].contains(&name) && baseline.lines().any(|line| line == name)
    };
    checks.retain(|check| !check.works() && is_required(check.name));
    checks
}

/// A failed check for each tap that has lost its traffic. A link that may be quiet for the whole trial needs none.
pub fn blinded_taps(attachments: &[AttachmentStatus], baseline: &str, trial: Duration) -> Vec<Check> {
    let passes = |found: &AttachmentStatus| {
        last_unicast_ns(found).is_some()
            || found.max_silence_ms.map(Duration::from_millis) > Some(trial.max(DEFAULT_MAX_SILENCE))
    };
    baseline
        .lines()
        .filter_map(|line| line.strip_prefix(TRAFFIC))
        .filter(|name| {
            !attachments
                .iter()
                .any(|found| found.tap.name == *name && passes(found))
        })
        .map(|name| format!("tap {name} had traffic before the update, and receives no unicast frame now"))
        .map(|text| Check::new(TAPS, Err(text)))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::checks::tests::attachment;

    #[test]
    fn new_version_must_pass_what_passed_before() {
        let required = |baseline| {
            let failed = [VERSION, DISK, "management", CAPTURED, "cluster"]
                .map(|name| Check::new(name, Err(String::new())));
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

    #[test]
    fn new_version_needs_traffic_only_where_there_was_some() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (busy, silent) = (
            [attachment(&json!({"lastPacketNs": 2}))],
            [attachment(&json!({}))],
        );
        let passes =
            |after: &[_], baseline: &str| blinded_taps(after, baseline, Duration::from_secs(600)).is_empty();

        let baseline = with_traffic("taps\n", &busy, at(1));
        assert_eq!(baseline, "taps\ntraffic mirror\n");
        assert!(passes(&busy, &baseline));
        assert!(!passes(&silent, &baseline));
        assert!(!passes(&[], &baseline));
        assert!(passes(
            &[attachment(&json!({"maxSilenceMs": 3_600_000}))],
            &baseline
        ));

        assert_eq!(with_traffic(&baseline, &busy, at(301)), "taps\n");
        assert_eq!(with_traffic(&baseline, &silent, at(1)), "taps\n");
        assert!(passes(&silent, "taps\n"));
    }
}

//! Compares the versions that the analyzers report with the table of supported series.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use semver::Version;
use serde::Deserialize;
use trawl_api::{NetworkTap, clean};

use super::check::{Check, names};
use super::reports;
use crate::Platform;

const NAME: &str = "analyzers";
const PAGE: &str = "docs/detect/analyzers.md#supported-versions";
const TABLE: &str = include_str!("../../../../../images/analyzer-series.json");

#[derive(Deserialize)]
struct Table {
    date: String,
    /// The series of each analyzer, the oldest first.
    analyzers: BTreeMap<String, Vec<Series>>,
}

#[derive(Deserialize)]
struct Series {
    /// Its first version without known vulnerabilities.
    minimum: Version,
}

/// Says why a version is not supported. `None` if it is.
fn unsupported_reason(version: &str, supported: &[Series]) -> Option<String> {
    let Ok(own) = Version::parse(version) else {
        return Some("may lack security fixes".into());
    };
    let series = |version: &Version| (version.major, version.minor);
    let mut minimums = supported.iter().map(|series| &series.minimum);
    match minimums.find(|minimum| series(minimum) >= series(&own)) {
        None => Some("is newer than the series that Trawl supports".into()),
        Some(minimum) if series(minimum) > series(&own) => Some(format!(
            "is of a series that has ended, and needs an upgrade to {minimum}"
        )),
        Some(minimum) => (own < *minimum).then(|| format!("lacks the security fixes of {minimum}")),
    }
}

/// The taps and nodes that run each analyzer in each version.
fn places(taps: &[NetworkTap], now: Timestamp) -> BTreeMap<(&str, Option<&str>), Vec<String>> {
    let mut places = BTreeMap::<_, Vec<String>>::new();
    for (place, report) in reports::fresh(taps, now) {
        for analyzer in &report.analyzers {
            let key = (analyzer.name.as_str(), analyzer.version.as_deref());
            places.entry(key).or_default().push(place.clone());
        }
    }
    places
}

/// Warns of analyzers whose versions are not supported. `None` when no fresh report has an analyzer.
pub fn check(taps: &[NetworkTap], platform: Platform, now: Timestamp) -> Option<Check> {
    let table: Table = serde_json::from_str(TABLE).expect("the table is valid");
    let (mut supported, mut unsupported, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
    for ((name, version), places) in places(taps, now) {
        let Some(version) = version.map(|version| clean(version, 64)) else {
            unknown.push(format!("{name} reports no version: {}", names(&places)));
            continue;
        };
        match unsupported_reason(&version, &table.analyzers[name]) {
            Some(reason) => unsupported.push(format!("{name} {version} {reason}: {}", names(&places))),
            None => supported.push(format!("{name} {version}")),
        }
    }
    if !unsupported.is_empty() {
        let remedy = match platform {
            Platform::Cluster => "name a supported image below `analyzers`, or update the appliance",
            Platform::Machine => "install a supported Suricata, as from Debian 13's trixie-backports",
        };
        let found = [unsupported, unknown].concat().join("; ");
        return Some(Check::warn(NAME, found, format!("{remedy}; see {PAGE}")));
    }
    if !unknown.is_empty() {
        let advice = format!("if you run that analyzer yourself, compare its version with {PAGE}");
        return Some(Check::skip(NAME, unknown.join("; "), advice));
    }
    let found = format!(
        "{}: supported, with the fixes known on {}",
        supported.join(", "),
        table.date
    );
    (!supported.is_empty()).then(|| Check::ok(NAME, found))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_api::AnalyzerName;

    use super::*;
    use crate::doctor::Outcome;

    fn check_of(reports: &[(&str, Option<&str>)]) -> Option<Check> {
        check_at("2026-03-01T12:00:05Z", reports)
    }

    fn check_at(now: &str, reports: &[(&str, Option<&str>)]) -> Option<Check> {
        let targets = reports.iter().enumerate().map(|(number, (name, version))| {
            json!({"nodeName": format!("n{number}"), "interface": "i", "reporterInstance": "r", "packetsObserved": 7,
                "heartbeatTime": "2026-03-01T12:00:00Z", "duplication": "Unknown", "rejectedRecords": 0,
                "analyzers": [{"name": name, "healthy": true, "version": version}]})
        });
        let tap = json!({"metadata": {"name": "t"}, "spec": {"type": "MirrorInterface", "analyzers": {}},
            "status": {"targets": Vec::from_iter(targets)}});
        check(
            &[serde_json::from_value(tap).unwrap()],
            Platform::Cluster,
            now.parse().unwrap(),
        )
    }

    #[test]
    fn only_a_patched_version_of_a_listed_series_is_supported() {
        let supported = ["8.0.11", "9.0.1"].map(|minimum| Series {
            minimum: minimum.parse().unwrap(),
        });
        for case in include_str!("version-cases.txt").lines().skip(1) {
            let (version, verdict) = case.split_once(' ').unwrap();
            let reason = unsupported_reason(version, &supported).unwrap_or("is supported".into());
            assert!(reason.contains(verdict), "{version} {reason}");
        }
    }

    #[test]
    fn version_of_a_sensor_that_has_stopped_reporting_is_not_judged() {
        for version in ["7.0.10", "8.0.100"] {
            assert_eq!(
                check_at("2026-03-01T13:00:00Z", &[("Suricata", Some(version))]),
                None
            );
        }
    }

    #[test]
    fn every_minimum_of_the_table_passes_and_the_date_is_named() {
        let table: Table = serde_json::from_str(TABLE).unwrap();
        for name in AnalyzerName::ALL.iter().map(|name| name.as_str()) {
            assert!(table.analyzers[name].is_sorted_by_key(|series| series.minimum.clone()));
            for series in &table.analyzers[name] {
                let check = check_of(&[(name, Some(&series.minimum.to_string()))]).unwrap();
                assert_eq!(check.outcome, Outcome::Ok, "{check:?}");
                assert!(check.found.ends_with(&table.date), "{check:?}");
            }
        }
    }

    #[test]
    fn old_versions_warn_and_unknown_ones_are_not_checked() {
        let old = ("Suricata", Some("7.0.10"));
        let check = check_of(&[old, ("Zeek", None), old]).unwrap();
        assert_eq!(check.outcome, Outcome::Warn);
        for words in [
            "Suricata 7.0.10 is of a series that has ended",
            ": t on n0, t on n2; Zeek reports no version: t on n1",
        ] {
            assert!(check.found.contains(words), "{check:?}");
        }
        assert_eq!(check_of(&[("Suricata", None)]).unwrap().outcome, Outcome::Skip);
        assert_eq!(check_of(&[]), None);
    }
}

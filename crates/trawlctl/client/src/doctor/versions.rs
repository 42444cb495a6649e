//! Compares the versions that the analyzers report with the table of supported series.

use std::collections::{BTreeMap, HashMap};

use kube::ResourceExt;
use serde::Deserialize;
use trawl_api::{AnalyzerName, NetworkTap, clean};

use super::check::Check;
use super::objects::names;
use crate::Platform;

const NAME: &str = "analyzers";
const TABLE: &str = include_str!("../../../../../images/analyzer-series.json");

#[derive(Deserialize)]
struct Table {
    date: String,
    /// The series of each analyzer, the oldest first.
    analyzers: HashMap<AnalyzerName, Vec<Series>>,
}

#[derive(Deserialize)]
struct Series {
    /// Its first version without known vulnerabilities.
    minimum: String,
}

fn numbers(version: &str) -> Vec<u32> {
    Vec::from_iter(version.split(['.', '-']).map_while(|number| number.parse().ok()))
}

/// What speaks against a version. `None` if it is supported.
fn objection(version: &str, supported: &[Series]) -> Option<String> {
    let own = numbers(version);
    let Some(own_series) = own.get(..2) else {
        return Some("may lack security fixes".into());
    };
    let mut minimums = supported
        .iter()
        .map(|series| (&series.minimum, numbers(&series.minimum)));
    match minimums.find(|(_, minimum)| minimum[..2] >= *own_series) {
        None => Some("is newer than the series that Trawl supports".into()),
        Some((text, minimum)) if minimum[..2] > *own_series => Some(format!(
            "is of a series that has ended, and needs an upgrade to {text}"
        )),
        Some((text, minimum)) => (own < minimum).then(|| format!("lacks the security fixes of {text}")),
    }
}

/// `None` when no node reports an analyzer.
pub fn check(taps: &[NetworkTap], platform: Platform) -> Option<Check> {
    let table: Table = serde_json::from_str(TABLE).expect("the table is valid");
    let mut places_by_finding = BTreeMap::<_, Vec<String>>::new();
    for tap in taps {
        for target in tap.status.iter().flat_map(|status| &status.targets) {
            for analyzer in &target.analyzers {
                let version = analyzer.version.as_deref().unwrap_or("of an unknown version");
                let finding = (
                    format!("{} {}", analyzer.name, clean(version, 64)),
                    objection(version, &table.analyzers[&analyzer.name]),
                );
                let place = format!("{} on {}", tap.name_any(), clean(&target.node_name, 253));
                places_by_finding.entry(finding).or_default().push(place);
            }
        }
    }
    if places_by_finding.is_empty() {
        return None;
    }
    let objections = Vec::from_iter(places_by_finding.iter().filter_map(
        |((analyzer, objection), places)| {
            Some(format!("{analyzer} {}: {}", objection.as_ref()?, names(places)))
        },
    ));
    if objections.is_empty() {
        let analyzers = Vec::from_iter(places_by_finding.into_keys().map(|(analyzer, _)| analyzer));
        let found = format!(
            "{}: supported, with the fixes known on {}",
            analyzers.join(", "),
            table.date
        );
        return Some(Check::ok(NAME, found));
    }
    let remedy = match platform {
        Platform::Cluster => "name a supported image below `analyzers`, or update the appliance",
        Platform::Machine => "install a supported Suricata, as from Debian 13's trixie-backports",
    };
    let advice = format!("{remedy}; see docs/detect/analyzers.md#supported-versions");
    Some(Check::warn(NAME, objections.join("; "), advice))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::doctor::Outcome;

    fn check_of(reports: &[(&str, Option<&str>)]) -> Option<Check> {
        let targets = reports.iter().enumerate().map(|(number, (name, version))| {
            json!({"nodeName": format!("n{number}"), "interface": "i", "reporterInstance": "r", "packetsObserved": 7,
                "heartbeatTime": "2026-03-01T12:00:00Z", "duplication": "Unknown", "rejectedRecords": 0,
                "analyzers": [{"name": name, "healthy": true, "version": version}]})
        });
        let tap = json!({"metadata": {"name": "t"}, "spec": {"type": "MirrorInterface", "analyzers": {}},
            "status": {"targets": Vec::from_iter(targets)}});
        check(&[serde_json::from_value(tap).unwrap()], Platform::Cluster)
    }

    #[test]
    fn only_a_patched_version_of_a_listed_series_is_supported() {
        let supported = ["8.0.11", "9.0.1"].map(|minimum| Series {
            minimum: minimum.into(),
        });
        for version in ["8.0.11", "8.0.100", "9.0.1", "9.0.2-rc1"] {
            assert_eq!(objection(version, &supported), None, "{version}");
        }
        for (version, words) in [
            ("7.2.2", "has ended, and needs an upgrade to 8.0.11"),
            ("8.0.9", "fixes of 8.0.11"),
            ("8.0", "fixes of 8.0.11"),
            ("8.2.2", "has ended, and needs an upgrade to 9.0.1"),
            ("9.0.0", "fixes of 9.0.1"),
            ("9.1.0-dev.12", "is newer"),
            ("10.0.0", "is newer"),
            ("9", "may lack"),
            ("", "may lack"),
        ] {
            assert!(
                objection(version, &supported).unwrap().contains(words),
                "{version}"
            );
        }
    }

    #[test]
    fn every_minimum_of_the_table_passes_and_the_date_is_named() {
        let table: Table = serde_json::from_str(TABLE).unwrap();
        for name in AnalyzerName::ALL {
            assert!(table.analyzers[name].is_sorted_by_key(|series| numbers(&series.minimum)));
            for series in &table.analyzers[name] {
                let check = check_of(&[(name.as_str(), Some(&series.minimum))]).unwrap();
                assert_eq!(check.outcome, Outcome::Ok, "{check:?}");
                assert!(check.found.ends_with(&table.date), "{check:?}");
            }
        }
    }

    #[test]
    fn old_and_unknown_versions_warn_with_their_nodes() {
        let old = ("Suricata", Some("7.0.10"));
        let check = check_of(&[old, ("Zeek", None), old]).unwrap();
        assert_eq!(check.outcome, Outcome::Warn);
        for words in [
            "Suricata 7.0.10 is of a series that has ended",
            ": t on n0, t on n2; Zeek of an unknown version may lack",
        ] {
            assert!(check.found.contains(words), "{check:?}");
        }
        assert_eq!(check_of(&[]), None);
    }
}

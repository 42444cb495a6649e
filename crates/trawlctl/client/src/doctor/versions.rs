//! Compares the versions that the analyzers report with the table of supported series.

use std::collections::BTreeMap;

use kube::ResourceExt;
use serde::Deserialize;
use trawl_api::{NetworkTap, clean};

use super::check::Check;
use super::objects::names;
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

/// The taps and nodes that run each analyzer in each version.
fn places(taps: &[NetworkTap]) -> BTreeMap<(&str, Option<&str>), Vec<String>> {
    let mut places = BTreeMap::<_, Vec<String>>::new();
    for tap in taps {
        for target in tap.status.iter().flat_map(|status| &status.targets) {
            for analyzer in &target.analyzers {
                let place = format!("{} on {}", tap.name_any(), clean(&target.node_name, 253));
                let key = (analyzer.name.as_str(), analyzer.version.as_deref());
                places.entry(key).or_default().push(place);
            }
        }
    }
    places
}

/// `None` when no node reports an analyzer.
pub fn check(taps: &[NetworkTap], platform: Platform) -> Option<Check> {
    let table: Table = serde_json::from_str(TABLE).expect("the table is valid");
    let (mut supported, mut unsupported, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
    for ((name, version), places) in places(taps) {
        let Some(version) = version.map(|version| clean(version, 64)) else {
            unknown.push(format!("{name} reports no version: {}", names(&places)));
            continue;
        };
        match objection(&version, &table.analyzers[name]) {
            Some(objection) => unsupported.push(format!("{name} {version} {objection}: {}", names(&places))),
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
        for name in AnalyzerName::ALL.iter().map(|name| name.as_str()) {
            assert!(table.analyzers[name].is_sorted_by_key(|series| numbers(&series.minimum)));
            for series in &table.analyzers[name] {
                let check = check_of(&[(name, Some(&series.minimum))]).unwrap();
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

//! Says how far back the archives of alert flows reach.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{NetworkTap, clean};
use trawl_coverage::is_stale;

use super::check::Check;
use crate::tap::archive;

pub const NAME: &str = "archive";
/// Archives in one line.
const MAX_LISTED: usize = 3;

/// `None` when no node reports an archive.
pub fn summary(taps: &[NetworkTap], now: Timestamp) -> Option<Check> {
    let (mut healthy, mut warnings) = (Vec::new(), Vec::new());
    for tap in taps {
        for target in tap.status.iter().flat_map(|status| &status.targets) {
            let Some(found) = &target.archive else { continue };
            let place = format!("{} on {}", tap.name_any(), clean(&target.node_name, 253));
            match is_stale(target, now) {
                true => warnings.push(format!("{place}: the report is stale")),
                false => healthy.push(format!("{place}: {}", archive::reach(found, now))),
            }
        }
    }
    let advice = "see trawlctl tap describe NAME, and docs/investigate/archive.md";
    match warnings.is_empty() {
        true => (!healthy.is_empty()).then(|| Check::ok(NAME, line(&healthy))),
        false => Some(Check::warn(NAME, warnings.join("; "), advice)),
    }
}

fn line(parts: &[String]) -> String {
    match parts.len().saturating_sub(MAX_LISTED) {
        0 => parts.join("; "),
        more => format!("{}; and {more} more", parts[..MAX_LISTED].join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Platform;
    use crate::resource::Printable;
    use trawl_testbed::reports::{ago, archive, tap};

    #[test]
    fn check_and_description_name_reach_losses_and_problems() {
        let loss = json!({"cause": "Damaged", "ruleID": 7, "from": ago(60), "until": ago(0), "events": 3});
        for (changes, outcome, words) in [
            (json!({}), "ok", "9 events, back to 7d"),
            (json!({"events": null}), "warn", "does not report what"),
            (json!({"missedEvents": 1}), "ok", "1 event were not archived"),
            (json!({"losses": [loss]}), "warn", "3 events of rule 7"),
            (
                json!({"losses": [loss], "problem": "the disk hangs"}),
                "warn",
                "the disk hangs",
            ),
        ] {
            let taps = [tap(archive(changes))];
            let found = crate::doctor::coverage::check_taps(&taps, Platform::Cluster, None, ago(0))[2].text();
            assert!(found.starts_with(outcome) && found.contains(words), "{found}");
            assert!(taps[0].describe(Platform::Cluster, ago(0)).text().contains(words));
            assert!(summary(&taps, ago(-100)).unwrap().text().contains("stale"));
        }
        assert!(summary(&[tap(json!({}))], ago(0)).is_none());
    }
}

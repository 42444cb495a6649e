//! Checks the clock, the certificates of k3s, and the tap and policy of `trawl.json`.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::Outcome;
use crate::configuration::Configuration;
use crate::facts::Facts;
use crate::installation::{POLICY, TAP};

/// k3s renews a certificate in its last 120 days, so one with less than this left was missed several times.
const MIN_VALIDITY: SignedDuration = SignedDuration::from_hours(60 * 24);

pub fn clock(facts: &Facts) -> Outcome {
    match &facts.is_clock_synchronized {
        Ok(true) => Ok("synchronized".into()),
        Ok(false) => Err(format!(
            "not synchronized, and its date is {}; captures carry its time; set management.ntp, or allow UDP port 123",
            date(facts.now)
        )),
        Err(error) => Err(format!("unknown whether it is synchronized ({error})")),
    }
}

pub fn certificates((start, end): (Timestamp, Timestamp), now: Timestamp) -> Outcome {
    let advice = "check the clock, and see journalctl -u trawl-renew-certificates";
    match () {
        () if now < start => Err(format!("not valid before {}; {advice}", date(start))),
        () if now > end => Err(format!("expired on {}; {advice}", date(end))),
        () if end.duration_since(now) < MIN_VALIDITY => {
            Err(format!("not renewed, and they expire on {}; {advice}", date(end)))
        }
        () => Ok(format!("valid until {}, and renewed before", date(end))),
    }
}

/// Whether the tap and the policy of `trawl.json` work. `objects` are those of the cluster.
pub fn detection(configuration: &Configuration, objects: &Result<Vec<Value>, String>) -> Outcome {
    let objects = objects
        .as_ref()
        .map_err(|_| "unknown, because the cluster does not answer")?;
    let state_of = |kind: &str, noun: &str, name: &str, wanted: &str| {
        let object = objects
            .iter()
            .find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
        let object = object.ok_or_else(|| {
            format!("the {noun} {name} is not created yet; if this lasts, see kubectl -n kube-system describe addon trawl-starter")
        })?;
        let status = &object["status"];
        let is_current = status["observedGeneration"] == object["metadata"]["generation"];
        match status["phase"]
            .as_str()
            .filter(|_| is_current)
            .unwrap_or("Pending")
        {
            // A policy at its hourly limit works, and must not fail the trial of a new version.
            phase if phase == wanted || phase == "RateLimited" => Ok(format!("the {noun} {name} is {phase}")),
            phase => Err(format!(
                "the {noun} {name} is {phase}; see trawlctl {noun} describe {name}"
            )),
        }
    };
    let tap = state_of("NetworkTap", "tap", TAP, "Active")?;
    match configuration.policy {
        Some(_) => Ok(format!(
            "{tap}, and {}",
            state_of("CapturePolicy", "policy", POLICY, "Armed")?
        )),
        None => Ok(tap),
    }
}

fn date(time: Timestamp) -> impl std::fmt::Display {
    time.strftime("%Y-%m-%d")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::embedded;

    #[test]
    fn certificates_are_a_problem_before_they_expire() {
        let time = |date: &str| format!("{date}T00:00:00Z").parse().unwrap();
        let on = |date| certificates((time("2026-01-01"), time("2027-01-01")), time(date));
        assert_eq!(
            on("2026-10-01").unwrap(),
            "valid until 2027-01-01, and renewed before"
        );
        for (date, start) in [
            ("2025-12-31", "not valid before 2026-01-01"),
            ("2026-11-15", "not renewed"),
            ("2027-02-05", "expired on"),
        ] {
            assert!(on(date).unwrap_err().starts_with(start), "{date}");
        }
    }

    #[test]
    fn detection_needs_an_active_tap_and_an_armed_policy() {
        let file = embedded(&json!({"tap": {"interface": "enp5s0"}, "policy": {}}));
        let object = |kind, name, phase, observed| json!({"kind": kind, "metadata": {"name": name, "generation": 2}, "status": {"phase": phase, "observedGeneration": observed}});
        let (tap, policy) = (
            |phase, observed| object("NetworkTap", TAP, phase, observed),
            |phase| object("CapturePolicy", POLICY, phase, 2),
        );
        for phase in ["Armed", "RateLimited"] {
            assert!(
                detection(&file, &Ok(vec![tap("Active", 2), policy(phase)]))
                    .unwrap()
                    .ends_with(phase)
            );
        }
        for (objects, words) in [
            (Err("refused".to_owned()), "unknown"),
            (Ok(vec![]), "the tap mirror is not created"),
            (
                Ok(vec![tap("Degraded", 2), policy("Armed")]),
                "the tap mirror is Degraded",
            ),
            (
                Ok(vec![tap("Active", 1), policy("Armed")]),
                "the tap mirror is Pending",
            ),
            (Ok(vec![tap("Active", 2)]), "the policy alerts is not created"),
            (
                Ok(vec![tap("Active", 2), policy("Disarmed")]),
                "the policy alerts is Disarmed",
            ),
        ] {
            assert!(
                detection(&file, &objects).unwrap_err().starts_with(words),
                "{words}"
            );
        }
    }
}

//! Muting and unmuting a rule on a tap, for the command line and the pages. This file decides what changes.

pub mod command;
mod patch;
pub mod preview;
pub mod status;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use serde_json::json;
use trawl_api::limits::MAX_MUTES;
use trawl_api::{Mute, NetworkTap};
use trawl_search::filter::Network;

use crate::Failure;
use crate::search::describe::visible;
pub use patch::apply;

pub const DEFAULT_DURATION: &str = "7d";
/// Expired mutes that stay in the list, so that the next shift sees why a rule is back.
const KEPT_EXPIRED: usize = 10;

/// The beginnings of the labels and annotations that a tool puts on what it applies.
const MANAGERS: [(&str, &str); 5] = [
    ("argocd.argoproj.io/", "Argo CD"),
    ("kustomize.toolkit.fluxcd.io/", "Flux"),
    ("helm.toolkit.fluxcd.io/", "Flux"),
    ("meta.helm.sh/", "Helm"),
    ("objectset.rio.cattle.io/", "The appliance, k3s or Fleet"),
];

#[derive(Clone, Debug)]
pub enum Change {
    Mute(Mute),
    /// Only its rule and its network count.
    Unmute(Mute),
}

/// A mute without reason and end.
pub fn scope(rule: u32, network: Option<Network>) -> Mute {
    Mute {
        rule_id: rule.into(),
        network: network.map(|network| network.to_string()),
        reason: None,
        until: None,
    }
}

/// Adds the reason and the duration that a user has typed. An error begins with the name of its input.
pub fn complete(scope: Mute, reason: &str, duration: &str, now: Timestamp) -> Result<Mute, Failure> {
    let invalid = || {
        Failure::invalid_input(
            "duration",
            "must be from 1s to 3650d, such as 30m, 12h or 7d, or forever",
        )
    };
    let until = match duration.trim() {
        "forever" => None,
        text => {
            let seconds = trawl_text::parse_duration(text).map_err(|_| invalid())?.as_secs();
            if !(1..=3650 * 86_400).contains(&seconds) {
                return Err(invalid());
            }
            Some(Timestamp::from_second(now.as_second() + seconds.cast_signed()).map_err(|_| invalid())?)
        }
    };
    let mute = Mute {
        reason: Some(reason.trim().into()),
        until: until.map(Time),
        ..scope
    };
    match mute.problems().first() {
        Some(problem) => Err(Failure::invalid_input(&problem.field, &problem.message)),
        None => Ok(mute),
    }
}

impl Change {
    /// The mutes of the tap after this change.
    pub fn applied_to(&self, tap: &NetworkTap, now: Timestamp) -> Result<Vec<Mute>, Failure> {
        let (Self::Mute(mute) | Self::Unmute(mute)) = self;
        let (name, mut mutes) = (tap.name_any(), tap.mutes().to_vec());
        let listing = format!("see its mutes: trawlctl tap describe {name}");
        mutes.retain(|other| !other.has_scope_of(mute));
        match self {
            Self::Unmute(_) if mutes.len() == tap.mutes().len() => {
                return Err(Failure::new(format!("tap {name} has no mute of {mute}")).hint(listing));
            }
            Self::Unmute(_) => return Ok(mutes),
            Self::Mute(_) if !tap.spec.analyzers.suricata.enabled => {
                return Err(Failure::new(format!(
                    "tap {name} does not run Suricata, so it has no rules"
                )));
            }
            Self::Mute(_) => mutes.push(mute.clone()),
        }
        let (mut expired, active): (Vec<_>, Vec<_>) =
            mutes.into_iter().partition(|mute| mute.is_expired(now));
        let Some(room) = MAX_MUTES.checked_sub(active.len()) else {
            return Err(Failure::new(format!(
                "tap {name} has {MAX_MUTES} active mutes, which is the limit"
            ))
            .hint(format!("unmute a rule, or move it to disabledRules; {listing}")));
        };
        expired.sort_by_key(|mute| mute.until.as_ref().map(|until| until.0));
        expired.drain(..expired.len().saturating_sub(room.min(KEPT_EXPIRED)));
        Ok([expired, active].concat())
    }
}

/// The part of a tap's manifest with these mutes. It is also a merge patch.
pub fn yaml(mutes: &[Mute]) -> String {
    let empty = if mutes.is_empty() { " []" } else { "" };
    let mut lines = vec![format!("spec:\n  analyzers:\n    suricata:\n      mutes:{empty}")];
    for mute in mutes {
        lines.push(format!("        - ruleID: {}", mute.rule_id));
        let fields = json!(mute);
        for name in ["network", "reason", "until"] {
            lines.extend(
                fields[name]
                    .as_str()
                    .map(|value| format!("          {name}: {}", quoted(value))),
            );
        }
    }
    lines.join("\n")
}

/// A string that means the same in every version of YAML, and hides no character from its reader.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|c| match c.to_string() {
        _ if matches!(c, '"' | '\\') => format!("\\{c}"),
        plain if visible(&plain) == plain => plain,
        _ => format!("\\U{:08x}", u32::from(c)),
    });
    format!("\"{}\"", String::from_iter(escaped))
}

/// Warns that the tool which applies this tap may undo a change.
pub fn revert_warning(tap: &NetworkTap) -> Option<String> {
    let keys = || tap.labels().keys().chain(tap.annotations().keys());
    let marked = MANAGERS
        .iter()
        .find(|(prefix, _)| keys().any(|key| key.starts_with(prefix)));
    let labelled = || {
        tap.labels()
            .get("app.kubernetes.io/managed-by")
            .map(String::as_str)
    };
    let tool = marked.map(|(_, tool)| *tool).or_else(labelled)?;
    Some(format!(
        "{tool} manages this tap, and undoes the change if its manifest lists mutes or if it replaces the tap; \
         in that case, change the manifest instead"
    ))
}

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
use trawl_search::typed;
use trawl_text::{parse_cidr, parse_network, refang, short_digest, unwrap_pasted};

use crate::Failure;
use crate::search::describe::visible;
pub use patch::{apply, user};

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

/// Reads the host or network that a user has typed; `None` for all hosts. The error names the input `network`.
pub fn parse_hosts(text: &str) -> Result<Option<Network>, Failure> {
    let invalid = |problem: &dyn std::fmt::Display| Failure::invalid_input("network", problem);
    if text.trim().is_empty() {
        return Ok(None);
    }
    let [end] = &typed::ends(text).map_err(|error| invalid(&error))?[..] else {
        return Err(invalid(
            &"a mute has one host or one CIDR block; add a mute for each",
        ));
    };
    // Both would silence more than the user has named.
    let network = end.network;
    if end.port.is_some() {
        return Err(invalid(&format_args!(
            "a mute covers every port; write {network}"
        )));
    }
    match parse_cidr(&refang(&unwrap_pasted(text))).filter(|typed| *typed != typed.trunc()) {
        Some(typed) => Err(invalid(&format_args!(
            "write {} for that host, or {network} for its whole block",
            typed.addr()
        ))),
        None => Ok(Some(network)),
    }
}

/// Like [`parse_hosts`], but also takes a block with host bits, as the mute of a manifest may have.
pub fn parse_hosts_of_existing(text: &str) -> Result<Option<Network>, Failure> {
    parse_hosts(text).or_else(|failure| text.trim().parse().map(Some).map_err(|_| failure))
}

/// The mute of the tap, expired or not, for the rule and the hosts of `scope`.
pub fn find<'a>(tap: &'a NetworkTap, scope: &Mute) -> Option<&'a Mute> {
    tap.mutes().iter().find(|mute| mute.has_scope_of(scope))
}

/// The active mutes of the rule of `scope` that cover some of its hosts.
pub fn overlapping<'a>(tap: &'a NetworkTap, scope: &Mute, now: Timestamp) -> Vec<&'a Mute> {
    let hosts = |mute: &Mute| mute.network.as_deref().and_then(parse_network);
    let overlaps = |mute: &Mute| {
        let both = hosts(mute).zip(hosts(scope));
        both.is_none_or(|(a, b)| a.contains(&b) || b.contains(&a))
    };
    let active = tap.mutes().iter().filter(|mute| !mute.is_expired(now));
    active
        .filter(|mute| mute.rule_id == scope.rule_id && overlaps(mute))
        .collect()
}

/// Identifies a mute with its reason and its end, so that an action can name the one that the user has seen.
pub fn version(mute: &Mute) -> String {
    short_digest(json!(mute).to_string())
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

/// Who asks for a change.
#[derive(Clone, Debug, Default)]
pub struct Requester {
    /// `None` if the name is unknown.
    pub user: Option<String>,
    /// The [`version`] of the mute that the user has agreed to replace or to lift.
    pub confirmed: Option<String>,
}

impl Change {
    /// The mute that this change would replace or lift without the requester's consent.
    pub fn unconfirmed<'a>(
        &self,
        tap: &'a NetworkTap,
        requester: &Requester,
        now: Timestamp,
    ) -> Option<&'a Mute> {
        let (Self::Mute(new) | Self::Unmute(new)) = self;
        let old = find(tap, new).filter(|old| requester.confirmed != Some(version(old)))?;
        let end = |mute: &Mute| mute.until.as_ref().map_or(Timestamp::MAX, |until| until.0);
        let is_unconfirmed = match self {
            Self::Unmute(_) => requester.confirmed.is_some(),
            Self::Mute(_) if old == new || old.is_expired(now) => false,
            Self::Mute(_) => match tap.mute_authors().of(old).zip(requester.user.as_deref()) {
                Some((author, user)) => author != user,
                // If the author or the user is unknown, asks when the reason changes or the mute ends earlier.
                None => old.reason != new.reason || end(new) < end(old),
            },
        };
        is_unconfirmed.then_some(old)
    }

    /// The mutes of the tap after this change.
    pub fn applied_to(&self, tap: &NetworkTap, now: Timestamp) -> Result<Vec<Mute>, Failure> {
        let (Self::Mute(mute) | Self::Unmute(mute)) = self;
        let (name, mut mutes) = (tap.name_any(), tap.mutes().to_vec());
        let listing = format!("see its mutes: trawlctl tap describe {name}");
        mutes.retain(|other| !other.has_scope_of(mute));
        match self {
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

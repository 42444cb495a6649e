//! What a tap silences, and whether its sensors have confirmed that.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{AnalyzerName, Mute, NetworkTap, Suppressions, TargetStatus};
use trawl_coverage::is_stale;
use trawl_events::details::ObservationType::Signature;
use trawl_search::filter::selects;
use trawl_view::table::age;

use crate::resource::Description;
use crate::search::completeness::SearchOutcome;
use crate::search::describe::visible;

const IDS_PER_LINE: usize = 10;
/// Most mutes that the warning of a search names.
const MAX_NAMED: usize = 10;

/// Why the mutes of the spec may not be those in force. `None` when every sensor reports that it has loaded them.
pub fn unconfirmed(tap: &NetworkTap, now: Timestamp) -> Option<String> {
    let wanted = Suppressions::of(tap.mutes(), now).digest();
    let targets = tap.status.as_ref().map_or(&[][..], |status| &status.targets);
    let loaded = |target: &TargetStatus| {
        let suricata = target
            .analyzers
            .iter()
            .find(|analyzer| analyzer.name == AnalyzerName::Suricata);
        suricata?.mutes_digest.clone()
    };
    if tap.mutes().is_empty() && targets.iter().all(|target| loaded(target).is_none()) {
        return None;
    }
    let confirmed = targets
        .iter()
        .filter(|target| !is_stale(target, now) && loaded(target) == wanted)
        .count();
    let matched = tap
        .status
        .as_ref()
        .and_then(|status| usize::try_from(status.matched_targets?).ok());
    let all = matched.unwrap_or(0).max(targets.len()).max(1);
    (confirmed < all).then(|| {
        format!(
            "{} of {all} sensors have not confirmed the current mutes; that can take a minute",
            all - confirmed
        )
    })
}

/// What may differ from the settings as they read.
pub fn warnings(tap: &NetworkTap, now: Timestamp) -> Vec<String> {
    let unknown = tap
        .unknown_rules()
        .into_iter()
        .map(|id| format!("no rule has the ID {id}"));
    unconfirmed(tap, now).into_iter().chain(unknown).collect()
}

/// The rule, the hosts, the end and the reason.
pub fn line(mute: &Mute, now: Timestamp) -> String {
    let end = match mute.until.as_ref().map(|until| until.0) {
        None => "without expiry".into(),
        Some(until) if mute.is_expired(now) => format!("until {until:.0} ({} ago)", age(until, now)),
        Some(until) => format!("until {until:.0} (in {})", age(now, until)),
    };
    let reason = mute.reason.as_ref().map(|reason| format!(": {reason}"));
    visible(&format!("{mute} {end}{}", reason.unwrap_or_default()))
}

/// The mute with its author, where one is recorded.
pub fn line_with_author(tap: &NetworkTap, mute: &Mute, now: Timestamp) -> String {
    match tap.mute_authors().of(mute) {
        Some(user) => format!("{} (by {})", line(mute, now), visible(user)),
        None => line(mute, now),
    }
}

/// Adds a section, if the tap silences a rule.
pub fn describe(description: &mut Description, tap: &NetworkTap, now: Timestamp) {
    let suricata = &tap.spec.analyzers.suricata;
    let mut fields = Vec::new();
    for mute in tap.mutes().iter().rev() {
        fields.push((
            if mute.is_expired(now) { "Expired" } else { "Muted" },
            line_with_author(tap, mute, now),
        ));
    }
    for line in suricata.thresholds.iter().flatten() {
        fields.push((
            if line.starts_with("suppress") {
                "Suppressed"
            } else {
                "Threshold"
            },
            line.clone(),
        ));
    }
    for ids in suricata
        .disabled_rules
        .iter()
        .flat_map(|ids| ids.chunks(IDS_PER_LINE))
    {
        fields.push((
            "Disabled",
            Vec::from_iter(ids.iter().map(i64::to_string)).join(", "),
        ));
    }
    fields.extend(warnings(tap, now).into_iter().map(|warning| ("Warning", warning)));
    if !fields.is_empty() {
        description.section("Silenced rules");
    }
    for (name, value) in fields {
        description.field(name, value);
    }
}

/// Names the mutes that may have kept alerts from an answer. No address rules one out, because it may be for the other end.
pub fn search_warning(outcome: &SearchOutcome<'_>) -> Option<String> {
    let filter = outcome.filter;
    let expects_alerts = match filter.types.as_slice() {
        [] => outcome.is_empty || !filter.depends_on(Some("Zeek")) || !filter.addresses.is_empty(),
        types => types.contains(&Signature),
    };
    let is_searched =
        |id| (filter.rules.is_empty() || filter.rules.contains(&id)) && !filter.excluded.rules.contains(&id);
    let matters = |mute: &&Mute| {
        u32::try_from(mute.rule_id).is_ok_and(is_searched)
            && filter.since.is_none_or(|since| !mute.is_expired(since))
    };
    let mut found = Vec::new();
    for tap in outcome
        .taps?
        .iter()
        .filter(|tap| expects_alerts && selects(&filter.taps, &tap.name_any()))
    {
        found.extend(
            tap.mutes()
                .iter()
                .rev()
                .filter(matters)
                .map(|mute| format!("{mute} on tap {}", tap.name_any())),
        );
    }
    if found.len() > MAX_NAMED {
        let more = found.drain(MAX_NAMED..).len();
        found.push(format!("and {more} more, which trawlctl tap describe lists"));
    }
    (!found.is_empty()).then(|| format!("mutes may have hidden alerts: {}", found.join(", ")))
}

/// Says how the tap silences each of these rules.
pub fn of_rules(tap: &NetworkTap, rules: &[u32], now: Timestamp) -> Vec<String> {
    let suricata = &tap.spec.analyzers.suricata;
    let is_named = |id: i64| u32::try_from(id).is_ok_and(|id| rules.contains(&id));
    let muted = tap
        .mutes()
        .iter()
        .filter(|mute| is_named(mute.rule_id) && !mute.is_expired(now));
    let limited = suricata
        .thresholds
        .iter()
        .flatten()
        .filter(|line| trawl_api::rule_of_threshold(line).is_some_and(is_named));
    let disabled = suricata
        .disabled_rules
        .iter()
        .flatten()
        .filter(|id| is_named(**id));
    muted
        .map(|mute| format!("the tap mutes {}", line(mute, now)))
        .chain(limited.map(|line| format!("the tap has the threshold \"{}\"", visible(line))))
        .chain(disabled.map(|id| format!("the tap disables rule {id}")))
        .collect()
}

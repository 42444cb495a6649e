//! The form that mutes a rule, the list of mutes, and the links to both.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::{Mute, NetworkTap};
use trawl_client::roles::Permission;
use trawl_client::search::describe::visible;
use trawl_client::tap::mute::preview::Preview;
use trawl_client::tap::mute::{self, Change, Requester, status};
use trawl_client::{Failure, Platform};
use trawl_events::Observation;
use trawl_events::details::Details;

use crate::html::{self, Level, badge, notice, section};
use crate::mute_form::{MuteForm, link, link_to_renew};
use crate::rule_names::RuleNames;

/// The entries of a record's list that mute its rule and share its page.
pub fn record_actions(record: &Observation) -> Markup {
    let tap = record.tap.name.as_str();
    let mut hosts = Vec::from_iter(
        record
            .flow
            .iter()
            .flat_map(|flow| [flow.source.ip, flow.destination.ip]),
    );
    hosts.dedup();
    html! {
        dt { "Share" } dd { code.command { "trawlctl ui --open " (record.id) } }
        @if let Details::Signature(alert) = &*record.typed_details() {
            @let all = mute::scope(alert.rule_id, None);
            dt { "Mute" }
            @if alert.generator_id.is_some_and(|id| id != 1) {
                dd.muted { "Only rules with gid 1 can be muted. Use the tap's thresholds." }
            } @else {
                @for host in hosts {
                    @let one = Mute { network: Some(host.to_string()), ..all.clone() };
                    @if alert.unverified_ip == Some(host) || alert.ipv4_mapped == Some(true) {
                        dd.muted { "A mute for " (host) " may not match, because the packets may have another address." }
                    } @else {
                        dd { a href=(link("mute", tap, &one)) { "Mute this rule for " (host) } }
                    }
                }
                dd { a href=(link("mute", tap, &all)) { "Mute this rule for all hosts" } }
            }
        }
    }
}

/// Links a page about these taps to their mutes.
pub fn reminder(taps: &[NetworkTap], now: Timestamp) -> Markup {
    let mutes = || taps.iter().flat_map(NetworkTap::mutes);
    let expired = mutes().filter(|mute| mute.is_expired(now)).count();
    html! {
        @if mutes().next().is_some() {
            @let active = mutes().count() - expired;
            p.mute-count {
                a href="mutes" { (html::counted(active, "active mute")) }
                @if expired > 0 { ", and " (expired) " expired" } "."
            }
        }
    }
}

pub struct MutePage<'a> {
    pub form: &'a MuteForm,
    pub tap: &'a NetworkTap,
    pub platform: Platform,
    pub may_change: bool,
    /// `None` if the name is unknown.
    pub user: Option<String>,
    /// `None` when the rule or the network is invalid.
    pub preview: Option<Preview>,
    pub failure: Option<Failure>,
}

impl MutePage<'_> {
    pub fn content(&self, now: Timestamp) -> Markup {
        let Self { form, tap, .. } = self;
        let scope = form.scope().ok();
        let existing = scope.as_ref().and_then(|scope| mute::find(tap, scope));
        let existing = existing.filter(|mute| !mute.is_expired(now));
        let requester = Requester {
            user: self.user.clone(),
            confirmed: None,
        };
        let planned = form.mute(now).ok().or(scope);
        let needs_consent =
            planned.is_some_and(|new| Change::Mute(new).unconfirmed(tap, &requester, now).is_some());
        html! {
            p {
                "On tap " a href=(html::link("tap", &form.tap)) { (form.tap) } ", a muted rule raises no alerts, "
                "so it starts no captures and archives no flows. " a href="mutes" { "All mutes" }
            }
            @if let Some(failure) = &self.failure { div #problem role="alert" { (html::failure(failure)) } }
            @if let Some(old) = existing {
                div #existing { (notice(Level::Warn, "This replaces a mute.", html! { (sentence(&status::line_with_author(tap, old, now))) })) }
            }
            form.card.filters #mute action="mute" {
                input type="hidden" name="tap" value=(form.tap);
                (self.input("rule", "Rule ID", &form.rule, ""))
                (self.input("network", "Host or network", &form.network, "all hosts"))
                (self.input("reason", "Reason", &form.reason, ""))
                (self.input("duration", "Duration", form.duration(), "12h, 7d or forever"))
                button formnovalidate name="preview" { "Preview" }
                @if self.may_change {
                    @if let Some(old) = existing.filter(|_| needs_consent) {
                        button.primary formmethod="post" name="confirmed" value=(mute::version(old)) { "Replace" }
                    } @else {
                        button.primary formmethod="post" { "Mute" }
                    }
                }
            }
            @if !self.may_change {
                (html::not_allowed("change this tap", Permission::CHANGE_TAP))
                p { "A user who has that role can also apply the YAML below." }
            }
            (warnings(mute::revert_warning(tap)))
            @if let Some(found) = &self.preview { div #preview { (preview(found)) } }
            @match form.mute(now) {
                // One machine has no manifest of the tap that could take the YAML.
                _ if !self.platform.is_cluster() => {},
                Ok(mute) => (yaml(tap, &Change::Mute(mute), now)),
                Err(_) => (section("YAML", html! { p.muted { "Fill in the form and choose Preview to get the mute as YAML." } })),
            }
        }
    }

    fn input(&self, name: &str, label: &str, value: &str, placeholder: &str) -> Markup {
        let is_invalid = self
            .failure
            .as_ref()
            .is_some_and(|failure| failure.is_of_input(name));
        html! {
            div {
                label for=(name) { (label) }
                input id=(name) name=(name) value=(value) placeholder=(placeholder) required[name != "network"]
                    aria-invalid=[is_invalid.then_some("true")] aria-describedby=[is_invalid.then_some("problem")];
            }
        }
    }
}

fn sentence(text: &str) -> String {
    format!("{}.", html::capitalized(&visible(text)))
}

fn warnings(texts: impl IntoIterator<Item = String>) -> Markup {
    html! { div { @for text in texts { (notice(Level::Warn, "Warning:", html! { (sentence(&text)) })) } } }
}

fn preview(preview: &Preview) -> Markup {
    let level = preview.hidden.map_or(Level::Unknown, |_| Level::Info);
    let details = html! { @for warning in &preview.warnings { p { (sentence(warning)) } } };
    notice(level, &sentence(&preview.sentence()), details)
}

/// The change for Git, or for a user who may make it.
pub fn yaml(tap: &NetworkTap, change: &Change, now: Timestamp) -> Markup {
    let content = match change.applied_to(tap, now) {
        Err(failure) => html::failure(&failure),
        Ok(mutes) => html! {
            p { "This is the tap's whole list after the change. Put it into the tap's manifest, or save it as mutes.yaml and apply it." }
            pre #yaml { (mute::yaml(&mutes)) }
            pre {
                "kubectl -n " (tap.namespace().unwrap_or_default()) " patch networktap " (tap.name_any())
                " --type merge --patch-file mutes.yaml"
            }
        },
    };
    section("YAML", content)
}

/// The mutes of all taps, each with whether the user may change it. `last` names the mute of the user's last action.
pub fn list(taps: &[(NetworkTap, bool)], last: &MuteForm, names: &RuleNames, now: Timestamp) -> Markup {
    let acted_on = taps.iter().find(|(tap, _)| tap.name_any() == last.tap);
    html! {
        div #result role="status" { @if let Some((tap, _)) = acted_on { (result(tap, last, now)) } }
        p.muted { "To mute a rule, open one of its " a href="alerts" { "alerts" } "." }
        @for (tap, may_change) in taps {
            div id={ "tap-" (tap.name_any()) } { (section(&format!("Tap {}", tap.name_any()), of_tap(tap, *may_change, names, now))) }
        }
    }
}

/// Says what holds now for the rule and the hosts of the last action, so that it stays true on a live page.
fn result(tap: &NetworkTap, last: &MuteForm, now: Timestamp) -> Markup {
    let (Ok(scope), name) = (last.existing_scope(), tap.name_any()) else {
        return html! {};
    };
    if let Some(mute) = mute::find(tap, &scope).filter(|mute| !mute.is_expired(now)) {
        return notice(
            Level::Info,
            &format!("Tap {name} mutes {scope}."),
            html! {
                @if let Some(until) = &mute.until { "That ends at " (html::time(until.0)) "." } @else { "That never ends by itself." }
            },
        );
    }
    notice(
        Level::Info,
        &format!("Tap {name} no longer has a mute of {scope}."),
        html! {
            @for other in mute::overlapping(tap, &scope, now) { "It still mutes " (other) ". " }
            @let (reason, duration) = (html::encode(&last.reason), html::encode(last.duration()));
            a href={ (link("mute", &name, &scope)) "&reason=" (reason) "&duration=" (duration) } { "Mute it again" }
        },
    )
}

fn of_tap(tap: &NetworkTap, may_change: bool, names: &RuleNames, now: Timestamp) -> Markup {
    const COLUMNS: [&str; 7] = ["Rule", "Hosts", "State", "Until", "Reason", "Muted by", "Actions"];
    let authors = tap.mute_authors();
    let (name, is_confirmed) = (tap.name_any(), status::unconfirmed(tap, now).is_none());
    let rows = html! {
        @for mute in tap.mutes().iter().rev() {
            @let is_expired = mute.is_expired(now);
            @let version = mute::version(mute);
            tr id={ "mute-" (name) "-" (version) } {
                th.prose scope="row" { (mute.rule_id) @if let Some(name) = names.of(mute.rule_id) { small { (visible(&name)) } } }
                td { (mute.network.as_deref().unwrap_or("all")) }
                td {
                    (match (is_expired, is_confirmed) {
                        (false, true) => badge(Level::Info, "Active"),
                        (true, true) => badge(Level::Good, "Expired"),
                        (false, false) => badge(Level::Unknown, "Unconfirmed"),
                        (true, false) => badge(Level::Unknown, "End unconfirmed"),
                    })
                }
                td { @if let Some(until) = &mute.until { (html::time(until.0)) } @else { "no expiry" } }
                td.prose.wide { (visible(mute.reason.as_deref().unwrap_or("-"))) }
                td.prose { @if let Some(user) = authors.of(mute) { (visible(user)) } @else { span.muted { "not recorded" } } }
                td {
                    form aria-label={ (name) ", rule " (mute.rule_id) ", " (mute.network.as_deref().unwrap_or("all hosts")) } method="post" action={ (link("unmute", &name, mute)) "&confirmed=" (version) } {
                        @if may_change { button { @if is_expired { "Remove" } @else { "Unmute" } } }
                        a href=(link_to_renew("mute", &name, mute, now)) {
                            @if !may_change { "Propose a change" } @else if mute.until.is_some() { "Renew" } @else { "Change" }
                        }
                    }
                }
            }
        }
    };
    html! {
        (warnings(status::warnings(tap, now)))
        @if tap.mutes().is_empty() { p { "This tap has no mutes." } }
        @else {
            (html::table("mutes", &format!("Mutes of tap {name}"), &COLUMNS, rows))
            @if !may_change { (html::not_allowed("lift these mutes", Permission::CHANGE_TAP)) }
            @if let Some(warning) = mute::revert_warning(tap) { p.muted { (sentence(&warning)) } }
        }
        p.muted { a href=(html::link("tap", &name)) { "The tap's page" } " also lists its thresholds and disabled rules." }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_testbed::reports::{self, ago};

    use super::*;

    fn form() -> MuteForm {
        MuteForm {
            tap: "north-south".into(),
            rule: "7".into(),
            reason: "\"><script>".into(),
            ..MuteForm::default()
        }
    }

    #[test]
    fn user_without_the_right_gets_yaml_and_no_button() {
        for may_change in [true, false] {
            let page = MutePage {
                form: &form(),
                tap: &reports::tap(json!({})),
                platform: Platform::Cluster,
                may_change,
                user: None,
                preview: None,
                failure: None,
            };
            let text = page.content(ago(0)).0;
            assert_eq!(text.contains(">Mute</button>"), may_change);
            assert!(
                text.contains("- ruleID: 7") && !text.contains("<script"),
                "{text}"
            );
        }
    }

    #[test]
    fn mute_that_no_sensor_reports_is_not_shown_as_active() {
        let mut tap = reports::tap(json!({}));
        let mute = MuteForm {
            duration: Some("30s".into()),
            ..form()
        }
        .mute(ago(0));
        tap.spec.analyzers.suricata.mutes = Some(vec![mute.unwrap()]);
        let text = of_tap(&tap, true, &RuleNames::default(), ago(0)).0;
        assert!(
            text.contains(">Unconfirmed<") && !text.contains("<script"),
            "{text}"
        );
        assert!(
            of_tap(&tap, true, &RuleNames::default(), ago(-30))
                .0
                .contains(">Expired<")
        );
    }

    #[test]
    fn row_keeps_its_id_until_its_mute_changes() {
        let ids = |reasons: &[(&str, &str)]| {
            let mut tap = reports::tap(json!({}));
            let mute = |(rule, reason): &(&str, &str)| {
                MuteForm {
                    rule: (*rule).into(),
                    reason: (*reason).into(),
                    ..form()
                }
                .mute(ago(0))
                .unwrap()
            };
            tap.spec.analyzers.suricata.mutes = Some(reasons.iter().map(mute).collect());
            let text = of_tap(&tap, true, &RuleNames::default(), ago(0)).0;
            Vec::from_iter(
                text.split("<tr id=")
                    .skip(1)
                    .map(|row| row.split('>').next().unwrap().to_owned()),
            )
        };
        let (one, two) = (ids(&[("7", "a")]), ids(&[("7", "a"), ("8", "a")]));
        assert!(two.len() == 2 && two[1] == one[0] && two[0] != one[0], "{two:?}");
        assert_ne!(ids(&[("7", "b")]), one);
    }

    #[test]
    fn offers_only_hosts_that_are_in_the_packets() {
        let links = |field: &str, value| {
            let mut alert = trawl_fixtures::observations::alert(1, ago(0));
            alert["flow"]["source"]["ip"] = json!("192.0.2.99");
            alert["details"]["signature"][field] = value;
            record_actions(&serde_json::from_value(alert).unwrap())
                .0
                .matches("<a ")
                .count()
        };
        assert_eq!(links("generator_id", json!(1)), 3);
        assert_eq!(links("unverified_ip", json!("192.0.2.99")), 2);
        assert_eq!(links("ipv4_mapped", json!(true)), 1);
        assert_eq!(links("generator_id", json!(3)), 0);
    }

    #[test]
    fn mistyped_network_does_not_mute_all_hosts() {
        let failure = MuteForm {
            network: "10.0.0".into(),
            ..form()
        }
        .mute(ago(0))
        .unwrap_err();
        assert!(failure.to_string().starts_with("network:"));
    }
}

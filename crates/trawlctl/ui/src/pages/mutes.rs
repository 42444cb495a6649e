//! The form that mutes a rule, the list of mutes, and the links to both.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::{Mute, NetworkTap};
use trawl_client::search::describe::visible;
use trawl_client::tap::mute::preview::Preview;
use trawl_client::tap::mute::{self, Change, status};
use trawl_client::{Failure, Platform};
use trawl_events::details::Details;
use trawl_events::{AddresslessAlert, Observation};

use crate::html::{self, Level, badge, notice, section};
use crate::mute_form::{MuteForm, link};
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
        @if let Details::Signature(alert) = &record.details {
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
        } @else if let Some(alert) = AddresslessAlert::of(record) {
            dt { "Mute" } dd { a href=(link("mute", tap, &mute::scope(alert.signature_id, None))) { "Mute this rule for all hosts" } }
        }
    }
}

/// Links a list of alerts to the mutes.
pub fn reminder(taps: &[NetworkTap], now: Timestamp) -> Markup {
    let mutes = || taps.iter().flat_map(NetworkTap::mutes);
    let expired = mutes().filter(|mute| mute.is_expired(now)).count();
    html! {
        @if mutes().next().is_some() {
            p #mute-count {
                a href="mutes" { "Mutes" } ": " (mutes().count() - expired) " active, " (expired) " expired."
            }
        }
    }
}

pub struct MutePage<'a> {
    pub form: &'a MuteForm,
    pub tap: &'a NetworkTap,
    pub platform: Platform,
    pub may_change: bool,
    /// `None` when the rule or the network is invalid.
    pub preview: Option<Preview>,
    pub failure: Option<Failure>,
}

impl MutePage<'_> {
    pub fn content(&self, now: Timestamp) -> Markup {
        let Self { form, tap, .. } = self;
        html! {
            p {
                "On tap " a href=(html::link("tap", &form.tap)) { (form.tap) } ", a muted rule raises no alerts, "
                "so it starts no captures and archives no flows. " a href="mutes" { "All mutes" }
            }
            @if let Some(failure) = &self.failure { div #problem role="alert" { (html::failure(failure)) } }
            form.card.filters #mute action="mute" {
                input type="hidden" name="tap" value=(form.tap);
                (self.input("rule", "Rule ID", &form.rule, ""))
                (self.input("network", "Host or network", &form.network, "all hosts"))
                (self.input("reason", "Reason", &form.reason, ""))
                (self.input("duration", "Duration", form.duration(), "12h, 7d or forever"))
                button formnovalidate { "Preview" }
                @if self.may_change { button.primary formmethod="post" { "Mute" } }
            }
            @if !self.may_change {
                (notice(Level::Unknown, "You may not change this tap.", html! { "Give the YAML below to an administrator." }))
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

/// The mutes of all taps.
pub fn list(taps: &[NetworkTap], names: &RuleNames, now: Timestamp) -> Markup {
    html! {
        p.muted { "To mute a rule, open one of its " a href="alerts" { "alerts" } "." }
        @for tap in taps { (section(&format!("Tap {}", tap.name_any()), of_tap(tap, names, now))) }
    }
}

fn of_tap(tap: &NetworkTap, names: &RuleNames, now: Timestamp) -> Markup {
    const COLUMNS: [&str; 7] = ["Rule", "Hosts", "State", "Until", "Reason", "Muted by", "Actions"];
    let authors = tap.mute_authors();
    let (name, is_confirmed) = (tap.name_any(), status::unconfirmed(tap, now).is_none());
    let rows = html! {
        @for mute in tap.mutes().iter().rev() {
            @let is_expired = mute.is_expired(now);
            tr {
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
                    form aria-label={ (name) ", rule " (mute.rule_id) ", " (mute.network.as_deref().unwrap_or("all hosts")) } method="post" action=(link("unmute", &name, mute)) {
                        button { @if is_expired { "Remove" } @else { "Unmute" } }
                        a href=(link("mute", &name, mute)) { "Renew" }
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
        let text = of_tap(&tap, &RuleNames::default(), ago(0)).0;
        assert!(
            text.contains(">Unconfirmed<") && !text.contains("<script"),
            "{text}"
        );
        assert!(
            of_tap(&tap, &RuleNames::default(), ago(-30))
                .0
                .contains(">Expired<")
        );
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

//! Alerts grouped by rule, with links that select or hide a rule.

use maud::{Markup, html};
use trawl_search::answer::RuleCount;

use super::observation;
use crate::html;
use crate::search_form::{Input, SearchForm};

pub fn table(rules: &[RuleCount], is_truncated: bool, form: &SearchForm) -> Markup {
    let rows = html! {
        @for rule in rules {
            @if let Some(alert) = rule.alert() {
                @let message = Some(alert.message.as_str()).filter(|text| !text.trim().is_empty());
                tr {
                    td { (observation::severity(alert.severity.get())) }
                    th.prose.wide scope="row" {
                        a href=(form.clone().with(Input::Rule, alert.rule_id).link()) { (message.unwrap_or("no message")) }
                        small { (alert.rule_id) @if !alert.category.as_str().is_empty() { " · " (alert.category.as_str()) } }
                    }
                    td { (observation::count(rule.count, format_args!("of rule {}", alert.rule_id), &observation::alerts(form).with(Input::Rule, alert.rule_id))) }
                    td { a href=(observation::link(&rule.newest, form)) { (html::time(rule.newest.event_time)) } }
                    td { a href=(form.clone().hiding(alert.rule_id).link()) aria-label={ "Hide rule " (alert.rule_id) } { "Hide" } }
                }
            }
        }
    };
    html! {
        (html::table("rules", "Alerts by rule", &["Severity", "Rule", "Alerts", "Newest", "Filter"], rows))
        @if is_truncated {
            p { "This list was cut after the " (rules.len()) " most severe rules. Narrow the search to see the others." }
        }
    }
}

//! The frame of every page, and the parts that pages share. The templates escape all text.

use http::StatusCode;
use jiff::Timestamp;
use maud::{DOCTYPE, Markup, Render, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use trawl_view::Field;

use super::connection::NoData;
use trawl_client::Failure;
use trawl_client::resource::Description;
use trawl_client::roles::{self, Permission};

pub const STYLE: &str = include_str!("style.css");
pub const SCRIPT: &str = include_str!("live.js");

pub struct Page {
    pub title: String,
    pub status: StatusCode,
    pub navigation: Option<Navigation>,
    /// Errors of the connection to the API server, shown at the top.
    pub failures: Vec<Failure>,
    pub content: Markup,
}

pub struct Navigation {
    pub tab: Tab,
    /// Each with its name and its path.
    pub tabs: &'static [(Tab, &'static str, &'static str)],
    /// What the pages show: an installation, or a file.
    pub subject: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tab {
    Now,
    Alerts,
    Records,
    Hunt,
    Captures,
    Policies,
    Mutes,
    Health,
    File,
}

pub const FILE_TABS: &[(Tab, &str, &str)] = &[
    (Tab::File, "File", "."),
    (Tab::Alerts, "Alerts", "alerts"),
    (Tab::Records, "Records", "records"),
    (Tab::Hunt, "Hunt", "hunt"),
];

pub const TABS: &[(Tab, &str, &str)] = &[
    (Tab::Now, "Now", "."),
    (Tab::Alerts, "Alerts", "alerts"),
    (Tab::Records, "Records", "records"),
    (Tab::Hunt, "Hunt", "hunt"),
    (Tab::Captures, "Captures", "captures"),
    (Tab::Policies, "Policies", "policies"),
    (Tab::Mutes, "Mutes", "mutes"),
    (Tab::Health, "Health", "health"),
];

/// Color and symbol of a state. Words always accompany it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Good,
    Info,
    Unknown,
    Warn,
    Bad,
}

impl Render for Level {
    fn render_to(&self, class: &mut String) {
        class.push_str(match self {
            Self::Good => "good",
            Self::Info => "info",
            Self::Unknown => "unknown",
            Self::Warn => "warn",
            Self::Bad => "bad",
        });
    }
}

impl Page {
    pub fn new(title: impl Into<String>, content: Markup) -> Self {
        Self {
            title: title.into(),
            status: StatusCode::OK,
            navigation: None,
            failures: Vec::new(),
            content,
        }
    }

    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// The part that live updates replace. They match elements by ID, action or position, so each row has an ID, and
    /// what comes and goes has a wrapper.
    pub fn main(&self) -> Markup {
        html! {
            main #main {
                h1 { (self.title) }
                div role="status" { @for found in &self.failures { (failure(found)) } }
                (self.content)
            }
        }
    }

    pub fn document(&self, is_live: bool) -> Markup {
        let head = html! {
            link rel="stylesheet" href="style.css";
            @if is_live { script src="live.js" defer {} }
        };
        let body = html! {
            header {
                a.skip href="#main" { "Skip to the content" }
                span.brand { "Trawl" }
                @if let Some(navigation) = &self.navigation {
                    nav aria-label="Pages" {
                        @for (tab, name, path) in navigation.tabs.iter().copied() {
                            a href=(path) aria-current=[(tab == navigation.tab).then_some("page")] { (name) }
                        }
                    }
                    span.context { (navigation.subject) }
                }
                @if is_live {
                    button #pause type="button" hidden { "Pause updates" }
                    p #connection role="status" {}
                    noscript { "Without scripts, reload the page for updates." }
                }
            }
            (self.main())
        };
        document(&self.title, head, body)
    }
}

pub fn document(title: &str, head: Markup, body: Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Trawl" }
                (head)
                link rel="icon" href="data:,";
            }
            body { (body) }
        }
    }
}

/// Percent-encodes a value for a query or a header.
pub fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}

/// The address of the page of an object.
pub fn link(page: &str, name: &str) -> String {
    format!("{page}?name={}", encode(name))
}

pub fn section(title: &str, content: Markup) -> Markup {
    html! { section.card { h2 { (title) } (content) } }
}

pub fn badge(level: Level, text: impl Render) -> Markup {
    html! { span.badge.(level) { (text) } }
}

pub fn notice(level: Level, title: &str, details: Markup) -> Markup {
    html! { div.notice.(level) { strong { (title) } " " (details) } }
}

/// One line with the first of the warnings, which opens to all of them. Nothing without warnings.
pub fn warnings(title: &str, all: &[String]) -> Markup {
    html! {
        @if let [first, others @ ..] = all {
            details.notice.warn.folded {
                summary {
                    strong { (title) @if !others.is_empty() { " " (all.len()) " warnings:" } } " " (capitalized(first)) "."
                }
                ul { @for warning in others { li { (capitalized(warning)) "." } } }
            }
        }
    }
}

/// What happened, and what to do.
pub fn failure(failure: &Failure) -> Markup {
    let advice = html! { @if let Some(advice) = failure.advice() { p { (capitalized(advice)) } } };
    notice(Level::Bad, &format!("Error: {failure}"), advice)
}

pub fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters
        .next()
        .iter()
        .flat_map(|first| first.to_uppercase())
        .chain(letters)
        .collect()
}

/// Stands in place of `what`. The cause of a failure is at the top of the page.
pub fn placeholder(what: &str, why: &NoData) -> Markup {
    match why {
        NoData::Loading => notice(Level::Unknown, &format!("Loading {what}…"), html! {}),
        NoData::Failed(_) => notice(
            Level::Unknown,
            &format!("Cannot show {what}."),
            html! { "See the error above." },
        ),
        NoData::Denied(message) => {
            let details =
                roles::advice(message).map_or_else(|| message.clone(), |advice| capitalized(&advice) + ".");
            notice(
                Level::Unknown,
                &format!("You may not see {what}."),
                html! { (details) },
            )
        }
    }
}

/// Stands in place of the buttons that need `permission`.
pub fn not_allowed(action: &str, permission: Permission<'_>) -> Markup {
    let advice = html! { (capitalized(&permission.advice())) "." };
    notice(Level::Unknown, &format!("You may not {action}."), advice)
}

/// A table that scrolls sideways where the window is too narrow. `kind` is its class in the stylesheet.
pub fn table(kind: &str, label: &str, columns: &[&str], rows: Markup) -> Markup {
    html! {
        div.scroll role="group" aria-label=(label) tabindex="0" {
            table.(kind) aria-label=(label) {
                thead { tr { @for column in columns { th scope="col" { (column) } } } }
                tbody { (rows) }
            }
        }
    }
}

pub fn fields(fields: &[Field]) -> Markup {
    html! { dl { @for field in fields { dt { (field.name) } @for value in &field.values { dd { (value) } } } } }
}

/// What `describe` prints.
pub fn description(description: &Description) -> Markup {
    let conditions = description.condition_lines();
    let rows = html! {
        @for line in conditions {
            @let condition = &line.condition;
            @let level = match condition.status.as_str() {
                "True" if !line.is_stale && trawl_coverage::of_policy_condition(condition).is_some_and(|problem| problem.kind != trawl_coverage::Kind::PolicySuspect) => Level::Warn,
                "True" if !line.is_stale => Level::Good,
                "False" if !line.is_stale => Level::Warn,
                _ => Level::Unknown,
            };
            tr {
                th scope="row" { (condition.type_) }
                td { (badge(level, &condition.status)) }
                td { (condition.reason) }
                td.prose { (line.message()) }
            }
        }
    };
    html! {
        div.columns {
            @for section in description.sections() {
                div {
                    @if let Some(name) = &section.name { h3 { (name) } }
                    dl { @for (name, value) in &section.fields { dt { (name) } dd { (value) } } }
                }
            }
        }
        @if !conditions.is_empty() { (table("conditions", "Conditions", &["Condition", "Status", "Reason", "Message"], rows)) }
    }
}

/// A time in UTC, to the second.
pub fn time(time: Timestamp) -> Markup {
    html! { time datetime=(format!("{time:.0}")) { (time.strftime("%F %T UTC")) } }
}

/// Such as `1 event` or `1,200 events`.
pub fn counted(count: impl ToString, noun: &str) -> String {
    trawl_text::counted(number(count), noun)
}

/// A number with its thousands separated: `12,345`.
pub fn number(count: impl ToString) -> String {
    let mut digits = count.to_string();
    let first = usize::from(digits.starts_with('-')) + 1;
    for place in (first..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(place, ',');
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separates_thousands() {
        let all = [0, 999, 1000, 123_456, 1_234_567, -123].map(number);
        assert_eq!(all, ["0", "999", "1,000", "123,456", "1,234,567", "-123"]);
    }
}

//! What the user has typed into the form of a search. It becomes a request, and the links to other searches.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;

use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use trawl_client::search::files::Files;
use trawl_search::Request;
use trawl_search::join::shift;
use trawl_search::request::{InvalidRequest, Kind};
use trawl_text::{format_duration, parse_duration};

use super::html::encode;

pub const DEFAULT_PERIOD: &str = "24h";
/// The period that begins with the first record of a file.
pub const WHOLE_FILE: &str = "all";

/// A page that searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchPage {
    Alerts,
    Host,
    Records,
    Record,
}

/// An input of the form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    Id,
    Period,
    Until,
    Tap,
    Type,
    Severity,
    Rule,
    Address,
    Peer,
    Port,
    Pod,
    Name,
    CommunityId,
    Message,
    Hash,
    Url,
    Ja4,
    ExcludeRule,
    ExcludeAddress,
    ExcludePort,
    ExcludeName,
    ExcludeMessage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchForm {
    pub page: SearchPage,
    /// As typed; none is empty.
    values: BTreeMap<Input, String>,
    /// The first parameter of the URL that is no input of the page, or is repeated.
    unexpected_parameter: Option<String>,
    /// If files are searched: from their first record until after their last.
    file_period: Option<Range<Timestamp>>,
}

impl SearchPage {
    pub fn path(self) -> &'static str {
        match self {
            Self::Alerts => "alerts",
            Self::Host => "host",
            Self::Records => "records",
            Self::Record => "record",
        }
    }

    pub fn inputs(self) -> &'static [Input] {
        use Input::*;
        match self {
            Self::Alerts => &[
                Period,
                Until,
                Tap,
                Severity,
                Rule,
                Address,
                Pod,
                Name,
                Message,
                Url,
                Ja4,
                ExcludeRule,
                ExcludeAddress,
                ExcludePort,
                ExcludeName,
                ExcludeMessage,
            ],
            Self::Host => &[Address, Period, Until],
            Self::Records => &[
                Period,
                Until,
                Tap,
                Type,
                Severity,
                Rule,
                Address,
                Peer,
                Port,
                Pod,
                Name,
                CommunityId,
                Message,
                Hash,
                Url,
                Ja4,
                ExcludeRule,
                ExcludeAddress,
                ExcludePort,
                ExcludeName,
                ExcludeMessage,
            ],
            Self::Record => &[Id, Address],
        }
    }

    fn kind(self) -> Kind {
        match self {
            Self::Alerts => Kind::Alerts,
            Self::Host => Kind::Host,
            Self::Records => Kind::Records,
            Self::Record => Kind::Context,
        }
    }
}

impl Input {
    /// Its name in the URL of a page and, except for the period, in a request.
    pub fn parameter(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Period => "period",
            Self::Until => "until",
            Self::Tap => "tap",
            Self::Type => "type",
            Self::Severity => "severity",
            Self::Rule => "rule",
            Self::Address => "address",
            Self::Peer => "peer",
            Self::Port => "port",
            Self::Pod => "pod",
            Self::Name => "name",
            Self::CommunityId => "community_id",
            Self::Message => "message",
            Self::Hash => "hash",
            Self::Url => "url",
            Self::Ja4 => "ja4",
            Self::ExcludeRule => "exclude_rule",
            Self::ExcludeAddress => "exclude_address",
            Self::ExcludePort => "exclude_port",
            Self::ExcludeName => "exclude_name",
            Self::ExcludeMessage => "exclude_message",
        }
    }

    /// Whether the form hides it until it has a value.
    pub fn is_rare(self) -> bool {
        matches!(
            self,
            Self::Peer | Self::Port | Self::Pod | Self::CommunityId | Self::Hash | Self::Url | Self::Ja4
        ) || self.is_exclusion()
    }

    pub fn is_exclusion(self) -> bool {
        self.parameter().starts_with("exclude_")
    }
}

impl SearchForm {
    pub fn new(page: SearchPage) -> Self {
        Self {
            page,
            values: BTreeMap::new(),
            unexpected_parameter: None,
            file_period: None,
        }
    }

    pub fn from_parameters(page: SearchPage, parameters: Vec<(String, String)>) -> Self {
        let mut form = Self::new(page);
        for (name, value) in parameters
            .into_iter()
            .filter(|(_, value)| !value.trim().is_empty())
        {
            let input = page.inputs().iter().find(|input| input.parameter() == name);
            match input.filter(|input| !form.values.contains_key(input)) {
                Some(input) => form = form.with(*input, value),
                None => form.unexpected_parameter = form.unexpected_parameter.or(Some(name)),
            }
        }
        form
    }

    /// Makes the whole of the files the default period, and their end the default end.
    pub fn of_files(self, files: &Files, now: Timestamp) -> Self {
        let (first, last) = files.report.span.clone().unwrap_or(now..=now).into_inner();
        Self {
            file_period: Some(first..shift(last, SignedDuration::from_secs(1))),
            ..self
        }
    }

    pub fn is_of_files(&self) -> bool {
        self.file_period.is_some()
    }

    pub fn get(&self, input: Input) -> &str {
        let default = match input {
            Input::Period if self.is_of_files() => WHOLE_FILE,
            Input::Period => DEFAULT_PERIOD,
            _ => "",
        };
        self.values.get(&input).map_or(default, String::as_str)
    }

    pub fn with(mut self, input: Input, value: impl ToString) -> Self {
        self.values.insert(input, value.to_string());
        self.values.retain(|_, value| !value.is_empty());
        self
    }

    /// The same search without the alerts of this rule.
    pub fn hiding(self, rule: u32) -> Self {
        let rule = rule.to_string();
        let others = |input| {
            let ids = self.get(input).split(',').map(str::trim);
            ids.filter(|id| !id.is_empty() && *id != rule)
        };
        let selected = Vec::from_iter(others(Input::Rule)).join(",");
        let hidden = Vec::from_iter(others(Input::ExcludeRule).chain([rule.as_str()])).join(",");
        self.with(Input::Rule, selected).with(Input::ExcludeRule, hidden)
    }

    /// The same search with nothing hidden. `None` when it hides nothing.
    pub fn without_exclusions(&self) -> Option<Self> {
        let mut all = self.clone();
        all.values.retain(|input, _| !input.is_exclusion());
        (all != *self).then_some(all)
    }

    /// The same search in the `seconds` before `until`.
    pub fn during(self, seconds: i64, until: Timestamp) -> Self {
        let period = std::time::Duration::from_secs(seconds.try_into().unwrap_or(0));
        self.with(Input::Period, format_duration(period)).until(until)
    }

    pub fn until(self, until: Timestamp) -> Self {
        self.with(Input::Until, until.strftime("%F %T%.f"))
    }

    /// The values that `page` has inputs for.
    pub fn on(&self, page: SearchPage) -> Self {
        let mut values = self.values.clone();
        values.retain(|input, _| page.inputs().contains(input));
        Self {
            values,
            ..Self::new(page)
        }
    }

    pub fn link(&self) -> String {
        let pairs = self
            .values
            .iter()
            .map(|(input, value)| pair(input.parameter(), value));
        match Vec::from_iter(pairs).join("&") {
            query if query.is_empty() => self.page.path().into(),
            query => format!("{}?{query}", self.page.path()),
        }
    }

    pub fn request(&self, now: Timestamp) -> Result<Request, InvalidRequest> {
        // Ignoring it would widen the search.
        if let Some(name) = &self.unexpected_parameter {
            return Err(invalid(
                name,
                "not a parameter of this page, or given more than once",
            ));
        }
        let mut pairs = Vec::new();
        for input in self.page.inputs() {
            let (name, text) = (input.parameter(), self.get(*input));
            match input {
                Input::Period => pairs.push(pair("since", self.start(now)?)),
                Input::Until => pairs.extend(self.end()?.map(|until| pair(name, until))),
                _ if text.is_empty() => {}
                // It chooses the host of the timeline, which is a second request.
                Input::Address if self.page == SearchPage::Record => self.timeline_host().map(drop)?,
                // Messages, and names on the wire, can have commas and spaces.
                Input::Name | Input::ExcludeName | Input::Message | Input::ExcludeMessage | Input::Url => {
                    pairs.push(pair(name, text.trim()));
                }
                _ => pairs.extend(text.split(',').map(|value| pair(name, value.trim()))),
            }
        }
        Request::parse(self.page.kind(), &pairs.join("&"))
    }

    /// The host whose timeline the page of a record shows, if the user has chosen one.
    pub fn timeline_host(&self) -> Result<Option<IpAddr>, InvalidRequest> {
        let typed = self.values.get(&Input::Address);
        typed
            .map(|text| {
                text.trim()
                    .parse()
                    .map_err(|_| invalid("address", "not an IP address"))
            })
            .transpose()
    }

    fn typed_end(&self) -> Result<Option<Timestamp>, InvalidRequest> {
        let Some(text) = self.values.get(&Input::Until) else {
            return Ok(None);
        };
        let text = text.trim().trim_end_matches(" UTC");
        let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
        let until = text
            .parse()
            .ok()
            .or_else(in_utc)
            .filter(|until| *until > Timestamp::UNIX_EPOCH);
        until
            .map(Some)
            .ok_or_else(|| invalid("until", "not a time such as 2026-08-29 12:00"))
    }

    fn end(&self) -> Result<Option<Timestamp>, InvalidRequest> {
        Ok(self
            .typed_end()?
            .or(self.file_period.as_ref().map(|whole| whole.end)))
    }

    fn start(&self, now: Timestamp) -> Result<Timestamp, InvalidRequest> {
        if let (Some(whole), WHOLE_FILE) = (&self.file_period, self.get(Input::Period)) {
            let is_before_file = self.end()?.is_some_and(|end| end <= whole.start);
            return Ok(if is_before_file {
                Timestamp::UNIX_EPOCH
            } else {
                whole.start
            });
        }
        let period = parse_duration(self.get(Input::Period)).ok();
        let period = period.filter(|period| !period.is_zero());
        let period = period.ok_or_else(|| invalid("period", "not a duration such as 15m, 6h or 7d"))?;
        let start = self.end()?.unwrap_or(now).checked_sub(period);
        Ok(start.unwrap_or_default().max(Timestamp::UNIX_EPOCH))
    }
}

fn pair(name: &str, value: impl ToString) -> String {
    format!("{name}={}", encode(&value.to_string()))
}

fn invalid(parameter: &str, problem: &str) -> InvalidRequest {
    InvalidRequest {
        parameter: trawl_text::clean(parameter, 32),
        problem: problem.into(),
        is_unknown: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

    fn request(page: SearchPage, parameters: &[(&str, &str)]) -> Result<String, String> {
        let parameters = parameters
            .iter()
            .map(|(name, value)| ((*name).into(), (*value).into()));
        let request = SearchForm::from_parameters(page, parameters.collect()).request(NOW);
        request
            .map(|request| request.query())
            .map_err(|error| error.parameter)
    }

    #[test]
    fn empty_form_searches_the_last_day() {
        let query = request(SearchPage::Alerts, &[("rule", ""), ("until", " ")]);
        assert_eq!(query.unwrap(), "since=2027-01-14T08%3A00%3A00Z");
    }

    #[test]
    fn period_ends_at_a_time_in_utc_or_with_an_offset() {
        for until in [
            "2027-01-01 12:00",
            "2027-01-01 12:00:00 UTC",
            "2027-01-01T13:00:00+01:00",
        ] {
            assert_eq!(
                request(SearchPage::Alerts, &[("period", "1h30m"), ("until", until)]).unwrap(),
                "since=2027-01-01T10%3A30%3A00Z&until=2027-01-01T12%3A00%3A00Z"
            );
        }
    }

    #[test]
    fn commas_separate_values_except_in_a_name() {
        let query = request(
            SearchPage::Alerts,
            &[("severity", "1, 2"), ("name", "a,b&rule=1")],
        );
        assert!(
            query
                .unwrap()
                .ends_with("&severity=1&severity=2&name=a%2Cb%26rule%3D1")
        );
    }

    #[test]
    fn refusal_names_the_input() {
        for (page, name, value) in [
            (SearchPage::Alerts, "period", "0h"),
            (SearchPage::Alerts, "period", "é"),
            (SearchPage::Alerts, "until", "yesterday"),
            (SearchPage::Alerts, "until", "1960-01-01"),
            (SearchPage::Alerts, "address", "192.0.2.1 OR *"),
            (SearchPage::Alerts, "adress", "192.0.2.1"),
            (SearchPage::Host, "address", "192.0.2.0/24"),
            (SearchPage::Records, "port", "80,"),
            (SearchPage::Record, "id", "7"),
        ] {
            assert_eq!(request(page, &[(name, value)]), Err(name.into()), "{value}");
        }
        let repeated = request(SearchPage::Alerts, &[("rule", "1"), ("rule", "2")]);
        assert_eq!(repeated, Err("rule".into()));
    }

    #[test]
    fn hidden_rules_add_up_and_reach_the_request() {
        let all = SearchForm::new(SearchPage::Alerts).with(Input::Message, "a, b");
        let form = all.clone().with(Input::Rule, 7).hiding(7).hiding(8).hiding(8);
        let query = form.request(NOW).unwrap().query();
        assert!(
            query.ends_with("Z&message=a%2C+b&exclude_rule=7&exclude_rule=8"),
            "{query}"
        );
        assert_eq!(all.without_exclusions(), None);
        assert_eq!(form.without_exclusions(), Some(all));
    }

    #[test]
    fn link_keeps_what_the_other_page_has_inputs_for() {
        let form = SearchForm::new(SearchPage::Alerts)
            .with(Input::Rule, 7)
            .during(900, NOW);
        assert_eq!(
            form.on(SearchPage::Host)
                .with(Input::Address, "2001:db8::1")
                .link(),
            "host?period=15m&until=2027-01-15%2008%3A00%3A00&address=2001%3Adb8%3A%3A1"
        );
    }
}

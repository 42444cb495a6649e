//! What the user has typed into the form of a search. It becomes a request, and the links to other searches.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::ops::Range;

use jiff::Timestamp;
use trawl_client::search::files::Files;
use trawl_events::details::ObservationType;
use trawl_search::filter::{IdPrefix, Position};
use trawl_search::request::{InvalidRequest, invalid};
use trawl_search::{Filter, Request, typed};
use trawl_text::{TypedTime, format_duration, parse_duration, split_list};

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
    Timeline,
}

/// What a page is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PageSearch {
    Alerts(Filter),
    Records(Filter),
    /// The filter has the period.
    Host(IpAddr, Filter),
    /// With the host of its timeline, if the user has chosen one.
    Record(IdPrefix, Option<IpAddr>),
    Timeline(IpAddr, Timestamp),
}

/// An input of the form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    Id,
    Period,
    Since,
    Until,
    Time,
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
    /// Only links have it.
    Before,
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

impl PageSearch {
    pub fn filter(&self) -> Option<&Filter> {
        match self {
            Self::Alerts(filter) | Self::Records(filter) | Self::Host(_, filter) => Some(filter),
            Self::Record(..) | Self::Timeline(..) => None,
        }
    }
}

impl SearchPage {
    pub fn path(self) -> &'static str {
        match self {
            Self::Alerts => "alerts",
            Self::Host => "host",
            Self::Records => "records",
            Self::Record => "record",
            Self::Timeline => "timeline",
        }
    }

    pub fn inputs(self) -> &'static [Input] {
        use Input::*;
        match self {
            Self::Alerts => &[
                Period,
                Since,
                Until,
                Tap,
                Severity,
                Rule,
                Address,
                Peer,
                Port,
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
            Self::Host => &[Address, Period, Since, Until],
            Self::Records => &[
                Period,
                Since,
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
                Before,
            ],
            // The page of a record hands the hidden rules back to the list.
            Self::Record => &[Id, Address, ExcludeRule],
            Self::Timeline => &[Address, Time],
        }
    }
}

impl Input {
    /// Its name in the URL of a page and, except for the period, in a request.
    pub fn parameter(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Period => "period",
            Self::Since => "since",
            Self::Until => "until",
            Self::Time => "time",
            Self::Before => "before",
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
                Some(input) => drop(form.values.insert(*input, value)),
                None => form.unexpected_parameter = form.unexpected_parameter.or(Some(name)),
            }
        }
        form
    }

    /// Makes the whole of the files the default period, and their end the default end.
    pub fn of_files(self, files: &Files, now: Timestamp) -> Self {
        Self {
            file_period: Some(files.period(now)),
            ..self
        }
    }

    pub fn is_of_files(&self) -> bool {
        self.file_period.is_some()
    }

    pub fn get(&self, input: Input) -> &str {
        let default = match input {
            Input::Period if self.values.contains_key(&Input::Since) => return "",
            Input::Period if self.is_of_files() => WHOLE_FILE,
            Input::Period => DEFAULT_PERIOD,
            _ => "",
        };
        self.values.get(&input).map_or(default, String::as_str)
    }

    /// Another search begins with its first page.
    pub fn with(mut self, input: Input, value: impl ToString) -> Self {
        self.values.remove(&Input::Before);
        self.values.insert(input, value.to_string());
        self.values.retain(|_, value| !value.is_empty());
        self
    }

    /// The same search without the alerts of this rule.
    pub fn hiding(self, rule: u32) -> Self {
        let others = |input| {
            split_list(self.get(input))
                .into_iter()
                .filter_map(|id| typed::rule(&id).ok())
                .filter(|id| *id != rule)
        };
        let list = |ids: Vec<u32>| Vec::from_iter(ids.iter().map(u32::to_string)).join(",");
        let selected = list(others(Input::Rule).collect());
        let hidden = list(others(Input::ExcludeRule).chain([rule]).collect());
        self.with(Input::Rule, selected).with(Input::ExcludeRule, hidden)
    }

    /// The same search with nothing hidden. `None` when it hides nothing.
    pub fn without_exclusions(&self) -> Option<Self> {
        let mut all = self.clone();
        all.values.retain(|input, _| !input.is_exclusion());
        (all != *self && self.page != SearchPage::Record).then(|| all.with(Input::Before, ""))
    }

    /// The same search in the `seconds` before `until`.
    pub fn during(self, seconds: i64, until: Timestamp) -> Self {
        let period = std::time::Duration::from_secs(seconds.try_into().unwrap_or(0));
        self.with(Input::Since, "")
            .with(Input::Period, format_duration(period))
            .until(until)
    }

    pub fn until(self, until: Timestamp) -> Self {
        self.with(Input::Until, as_typed(until))
    }

    /// The same search from `since` and before `until`.
    pub fn between(self, since: Timestamp, until: Timestamp) -> Self {
        self.with(Input::Period, "")
            .with(Input::Since, as_typed(since))
            .until(until)
    }

    /// The page after the record at `last`. It keeps the period of `searched`, although an age has moved on.
    pub fn next_page(self, searched: &Filter, last: Position) -> Self {
        let [since, until] =
            [searched.since, searched.until].map(|time| time.map(as_typed).unwrap_or_default());
        self.with(Input::Period, "")
            .with(Input::Since, since)
            .with(Input::Until, until)
            .with(Input::Before, last)
    }

    /// The records of a filter that has at most one value of each kind.
    pub fn of_records(filter: Filter) -> Self {
        let parameters = Request::Alerts { filter }.parameters().into_iter();
        Self::from_parameters(
            SearchPage::Records,
            parameters.map(|(name, value)| (name.into(), value)).collect(),
        )
    }

    pub fn of_timeline(address: IpAddr, time: Timestamp) -> Self {
        Self::new(SearchPage::Timeline)
            .with(Input::Address, address)
            .with(Input::Time, as_typed(time))
    }

    /// The values that `page` has inputs for.
    pub fn on(&self, page: SearchPage) -> Self {
        let mut values = self.values.clone();
        values.retain(|input, _| page.inputs().contains(input) && *input != Input::Before);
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

    pub fn search(&self, now: Timestamp) -> Result<PageSearch, InvalidRequest> {
        // Ignoring it would widen the search.
        if let Some(name) = &self.unexpected_parameter {
            return Err(invalid(
                name,
                "not a parameter of this page, or given more than once",
            ));
        }
        let host = || self.parse(Input::Address, typed::address);
        let required_host = || host()?.ok_or_else(|| invalid("address", "required"));
        Ok(match self.page {
            SearchPage::Alerts => PageSearch::Alerts(self.filter(now, &[ObservationType::Signature])?),
            SearchPage::Records => PageSearch::Records(self.filter(now, &[])?),
            SearchPage::Host => {
                let host = required_host()?;
                PageSearch::Host(host, self.clone().with(Input::Address, host).filter(now, &[])?)
            }
            SearchPage::Record => {
                let id = self.parse(Input::Id, str::parse)?;
                PageSearch::Record(id.ok_or_else(|| invalid("id", "required"))?, host()?)
            }
            SearchPage::Timeline => {
                let time = typed::time(self.parse(Input::Time, str::parse)?, now, self.end_of_files())?;
                PageSearch::Timeline(required_host()?, time)
            }
        })
    }

    fn parse<T, E: Display>(
        &self,
        input: Input,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, InvalidRequest> {
        let parsed = self.values.get(&input).map(|text| parse(text)).transpose();
        parsed.map_err(|error| invalid(input.parameter(), error))
    }

    fn end_of_files(&self) -> Option<Timestamp> {
        self.file_period.as_ref().map(|whole| whole.end)
    }

    fn filter(&self, now: Timestamp, types: &[ObservationType]) -> Result<Filter, InvalidRequest> {
        let (since, until) = (
            self.parse(Input::Since, str::parse)?,
            self.parse(Input::Until, str::parse)?,
        );
        let (since, until) = TypedTime::period(since, until, now, self.end_of_files().unwrap_or(now));
        let until = until.or(self.end_of_files().filter(|end| since < Some(*end)));
        // The times in a file are not compared with the clock.
        let present = if self.is_of_files() { Timestamp::MAX } else { now };
        let mut filter = Filter {
            since: Some(since.map_or_else(|| self.start(until.unwrap_or(now).min(present)), Ok)?),
            until,
            types: types.into(),
            ..Filter::default()
        };
        for (input, text) in &self.values {
            if !matches!(input, Input::Period | Input::Since | Input::Until) {
                filter.add_typed(input.parameter(), text)?;
            }
        }
        filter.check(present).map(|()| filter)
    }

    /// The start of the chosen period that ends at `end`.
    fn start(&self, end: Timestamp) -> Result<Timestamp, InvalidRequest> {
        if let (Some(whole), WHOLE_FILE) = (&self.file_period, self.get(Input::Period)) {
            return Ok(if end <= whole.start {
                Timestamp::UNIX_EPOCH
            } else {
                whole.start
            });
        }
        let period = parse_duration(self.get(Input::Period)).ok();
        let period = period.filter(|period| !period.is_zero());
        let period = period.ok_or_else(|| invalid("period", "not a duration such as 15m, 6h or 7d"))?;
        Ok(end
            .checked_sub(period)
            .unwrap_or_default()
            .max(Timestamp::UNIX_EPOCH))
    }
}

fn as_typed(time: Timestamp) -> String {
    time.strftime("%F %T%.f").to_string()
}

fn pair(name: &str, value: impl ToString) -> String {
    format!("{name}={}", encode(&value.to_string()))
}

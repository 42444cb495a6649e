//! The values of `--history` and `--history-time`.

use std::ffi::OsStr;
use std::time::Duration;

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{Arg, Command, Error};
use trawl_control::validation::HISTORY_MS;

use crate::attachment::history_limits::HistorySize;
use crate::quantity;

/// Tells the default from the same size on the command line.
#[derive(Clone)]
pub(super) struct SizeParser;

impl TypedValueParser for SizeParser {
    type Value = HistorySize;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<HistorySize, Error> {
        let parse = |text: &str| match text {
            "auto" => Ok(HistorySize::Auto),
            _ => quantity::parse_history_size(text).map(HistorySize::Bytes),
        };
        parse.parse_ref(command, arg, value)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<HistorySize, Error> {
        Ok(match self.parse_ref(command, arg, value)? {
            HistorySize::Bytes(bytes) if source == ValueSource::DefaultValue => HistorySize::Unstated(bytes),
            size => size,
        })
    }
}

pub(super) fn parse_time(text: &str) -> Result<Duration, String> {
    let time = trawl_text::parse_duration(text)?;
    let is_allowed = u64::try_from(time.as_millis()).is_ok_and(|ms| HISTORY_MS.contains(&ms));
    is_allowed
        .then_some(time)
        .ok_or_else(|| "must be 1s to 24h".into())
}

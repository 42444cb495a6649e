//! Warnings and errors of reporter.log. They go into a status that many can read, so they must not quote traffic.

use std::borrow::Cow;
use std::net::IpAddr;

use trawl_text::MAX_MESSAGE_BYTES;

use crate::fields::Fields;
use crate::record::{Record, Rejection};
use crate::text::{Text, sanitized};

pub fn parse(record: &Fields) -> Result<Record, Rejection> {
    let is_error = match record.required::<Cow<str>>("level")?.as_ref() {
        "Reporter::ERROR" => true,
        "Reporter::WARNING" => false,
        _ => return Err(Rejection::Unsupported),
    };
    let kind = without_values(record.required::<Text<2048>>("message")?.as_str());
    let location = record.if_valid::<Text>("location");
    // Messages of Zeek's core have no location, or that of the command line.
    let message = match location.as_ref().map(Text::as_str) {
        Some(place) if !place.is_empty() && !place.starts_with("<params>") => format!("{place}: {kind}"),
        _ => kind,
    };
    Ok(Record::Diagnostic {
        is_error,
        message: sanitized::<MAX_MESSAGE_BYTES>(&message.into()).as_str().into(),
    })
}

/// The words before the first value. Zeek puts values in brackets, in quotes or after a colon.
fn without_values(message: &str) -> String {
    // Readers of input files put the file and their own name before colons.
    let is_of_reader = message
        .split(": ")
        .next()
        .is_some_and(|head| head.contains("/Input::READER_"));
    let mut kept = Vec::new();
    for word in message.split(' ') {
        let is_address = word.trim_matches([',', '.']).parse::<IpAddr>().is_ok();
        let is_value =
            word.starts_with('\'') || word.contains(['(', '[', '{', '"', '=']) || word.contains("://");
        if is_address || is_value && !is_field_access(word) {
            break;
        }
        if let Some(last) = word.strip_suffix(':').filter(|_| !is_of_reader) {
            kept.push(last);
            break;
        }
        kept.push(word);
    }
    kept.join(" ")
}

/// Whether a word is script text such as `(c$http$host)`.
fn is_field_access(word: &str) -> bool {
    let inner = word.strip_prefix('(').and_then(|word| word.strip_suffix(')'));
    inner.is_some_and(|inner| {
        inner.contains('$')
            && inner
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "$_:".contains(c))
    })
}

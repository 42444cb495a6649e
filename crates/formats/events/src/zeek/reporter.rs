//! Warnings and errors of reporter.log.
//!
//! Zeek and its scripts quote traffic anywhere in a message, with or without punctuation around it, so no filter can
//! make a message safe to show. Its text therefore only selects one of the phrases below.

use std::borrow::Cow;

use crate::fields::Fields;
use crate::record::{Record, Rejection};
use crate::text::Text;

/// How a message begins, and the phrase for it.
const PHRASES: [(&str, &str); 16] = [
    ("field value missing", "field value missing"),
    ("no such index", "no such index"),
    ("value used but not set", "value used but not set"),
    ("division by zero", "division by zero"),
    ("modulo by zero", "modulo by zero"),
    ("invalid cast", "invalid cast"),
    ("assertion failure", "assertion failure"),
    ("bad conversion", "failed conversion"),
    ("failed converting", "failed conversion"),
    ("connection ID not a known connection", "unknown connection"),
    ("error in decoding string", "invalid Base64"),
    ("incomplete base64", "invalid Base64"),
    ("Failed to open GeoIP", "a GeoIP database is missing"),
    ("Input stream", "an input stream has a problem"),
    ("Write using filter", "two log filters have the same path"),
    ("deprecated", "a deprecated feature is used"),
];

/// A warning or an error of Zeek, without its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    pub is_error: bool,
    /// `None` for a message that is not known.
    pub phrase: Option<&'static str>,
    pub subject: Subject,
}

/// What a [`Diagnostic`] is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The message has no location.
    Core,
    Script(Location),
    /// A line of an input file.
    InputLine(Location),
    /// The path of an input file that Zeek goes on without. A script may have taken it from traffic.
    UnreadableInput(Text<1024>),
    /// The writer of a log, which has ended. Zeek discards the records of that log until it restarts.
    StoppedLog,
}

/// A line of a file that Zeek has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub path: Text<1024>,
    pub line: u32,
}

impl Location {
    /// The location at the start of `text`: `PATH, line 9` or `PATH, lines 9-12`.
    pub fn parse(text: &str) -> Option<Self> {
        let (path, rest) = text.split_once(", line")?;
        let mut numbers = rest.trim_start_matches(['s', ' ']).split(['-', ' ', ':']);
        Some(Self {
            path: path.into(),
            line: numbers.next()?.parse().ok()?,
        })
    }
}

pub fn parse(record: &Fields) -> Result<Record, Rejection> {
    let is_error = match record.required::<Cow<str>>("level")?.as_ref() {
        "Reporter::ERROR" => true,
        "Reporter::WARNING" => false,
        _ => return Err(Rejection::Unsupported),
    };
    let message: Cow<str> = record.if_valid("message").unwrap_or_default();
    // Messages of Zeek's core have no location, or one such as "<params>, line 1".
    let script = record
        .if_valid::<Cow<str>>("location")
        .filter(|location| !location.starts_with('<'))
        .and_then(|location| Location::parse(&location));
    let known = PHRASES.iter().find(|(start, _)| message.starts_with(start));
    let phrase = known.map(|(_, phrase)| *phrase);
    let (phrase, subject) = match script {
        Some(location) => (phrase, Subject::Script(location)),
        None => of_thread(&message).map_or((phrase, Subject::Core), |(own, subject)| (Some(own), subject)),
    };
    Ok(Record::Diagnostic(Diagnostic {
        is_error,
        phrase,
        subject,
    }))
}

/// A message of a log writer or an input reader, which begins with the thread's name: `PATH/Input::READER_ASCII: `.
fn of_thread(message: &str) -> Option<(&'static str, Subject)> {
    let (thread, text) = message.split_once(": ")?;
    let (path, kind) = thread.rsplit_once('/')?;
    // Other messages begin with words, and may go on with traffic that imitates the name of a thread.
    if path.contains(' ') && !path.starts_with('/') {
        return None;
    }
    let has_ended = text.ends_with("terminating thread");
    if kind.starts_with("Log::WRITER_") {
        return has_ended.then_some(("a log is no longer written", Subject::StoppedLog));
    }
    // The raw reader also runs commands, which fail for reasons of their own.
    let reads_file = kind.strip_prefix("Input::READER_")? != "RAW";
    let location = Location::parse(text).filter(|location| reads_file && location.path.as_str() == path);
    if text.starts_with("Init: cannot open ") || reads_file && has_ended {
        return Some(("cannot open or read", Subject::UnreadableInput(path.into())));
    }
    Some((
        "an input file has a problem",
        location.map_or(Subject::Core, Subject::InputLine),
    ))
}

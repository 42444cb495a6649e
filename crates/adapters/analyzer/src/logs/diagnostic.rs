//! Decides what a message of Zeek's reporter.log means for its health, and words it for the status.
//!
//! The status gets only fixed phrases and locations in the content, because Zeek quotes traffic in its messages.

use trawl_content::CURRENT;
use trawl_events::{Diagnostic, Location, Subject};

/// Where Zeek keeps its own scripts, even if it is installed in a directory with the name of [`CURRENT`].
const ZEEK_DIRECTORIES: [&str; 2] = ["share/zeek/", "lib/zeek/"];

#[derive(Debug, PartialEq, Eq)]
pub enum Report {
    /// `file` may come from traffic, and is not in `message`.
    UnreadableInput { message: String, file: String },
    /// Zeek no longer writes one of its logs.
    StoppedLog(String),
    /// An error in a script of the content.
    ScriptError(String),
    /// Includes the errors of Zeek itself. Odd traffic causes them, and no content can mend them.
    Warning(String),
}

impl Report {
    pub fn of(diagnostic: &Diagnostic) -> Self {
        let phrase = diagnostic
            .phrase
            .unwrap_or("a message that is not shown, because it may quote traffic");
        let location = match &diagnostic.subject {
            Subject::UnreadableInput(path) => {
                return Self::UnreadableInput {
                    message: format!("{phrase} a file"),
                    file: path.as_str().rsplit('/').next().unwrap_or_default().into(),
                };
            }
            Subject::StoppedLog => return Self::StoppedLog(phrase.into()),
            Subject::Core => return Self::Warning(format!("in Zeek's core: {phrase}")),
            Subject::Script(location) | Subject::InputLine(location) => location,
        };
        let Some(file) = content_file(location) else {
            return Self::Warning(format!("in a file outside its content: {phrase}"));
        };
        let message = format!("{file}, line {}: {phrase}", location.line);
        match diagnostic.subject {
            Subject::Script(_) if diagnostic.is_error => Self::ScriptError(message),
            _ => Self::Warning(message),
        }
    }
}

/// The path within the content, if the location is in a file of it.
pub fn content_file(location: &Location) -> Option<String> {
    let (_, file) = location.path.as_str().split_once(&format!("/{CURRENT}/"))?;
    let names: Vec<_> = file
        .split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect();
    (!ZEEK_DIRECTORIES.iter().any(|own| file.contains(own))).then(|| names.join("/"))
}

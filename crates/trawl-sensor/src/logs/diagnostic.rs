//! Classifies the messages of Zeek's reporter.log, which have a level and a text but no code.

/// Zeek's own scripts. Odd traffic causes errors in them, which no content can mend.
const ZEEK_SCRIPTS: [&str; 2] = ["/share/zeek/base/", "/share/zeek/policy/"];

#[derive(Debug, PartialEq, Eq)]
pub enum DiagnosticKind {
    UnreadableInput,
    /// An error in a script of the content.
    ScriptError,
    Warning,
}

impl DiagnosticKind {
    pub fn of(is_error: bool, message: &str) -> Self {
        if message.contains("Input::READER_") && message.contains("cannot open") {
            Self::UnreadableInput
        } else if is_error && !ZEEK_SCRIPTS.iter().any(|own| message.contains(own)) {
            Self::ScriptError
        } else {
            Self::Warning
        }
    }
}

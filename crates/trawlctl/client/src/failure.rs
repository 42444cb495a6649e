//! The error of a command: what happened, and what to do next.

use std::fmt::Display;
use std::process::ExitCode;

/// A failure, as the user reads it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    message: String,
    hint: Option<String>,
    /// Wrong usage: nothing was attempted.
    usage: bool,
    cause: Option<Cause>,
}

/// The causes on which a caller acts.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    MissingRole,
    /// The gateway has answered 404.
    NotFound,
    /// The records on this machine cannot be read.
    UnreadableRecords,
    /// Files were saved as requested, and nothing vouches for them.
    Unverified,
    /// With the name of the input.
    InvalidInput(String),
}

impl Failure {
    /// An attempt that failed.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            hint: None,
            usage: false,
            cause: None,
        }
    }

    /// Wrong arguments or configuration.
    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            usage: true,
            ..Self::new(message)
        }
    }

    /// A wrong value in the input `name`.
    pub fn invalid_input(name: &str, problem: impl Display) -> Self {
        Self {
            cause: Some(Cause::InvalidInput(name.into())),
            ..Self::usage(format!("{name}: {problem}"))
        }
    }

    /// Whether the input `name` has a wrong value.
    pub fn is_of_input(&self, name: &str) -> bool {
        matches!(&self.cause, Some(Cause::InvalidInput(input)) if input == name)
    }

    /// Records that RBAC has denied the request.
    pub(crate) fn missing_role(self) -> Self {
        Self {
            cause: Some(Cause::MissingRole),
            ..self
        }
    }

    pub(crate) fn is_missing_role(&self) -> bool {
        self.cause == Some(Cause::MissingRole)
    }

    pub(crate) fn not_found(self) -> Self {
        Self {
            cause: Some(Cause::NotFound),
            ..self
        }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.cause == Some(Cause::NotFound)
    }

    pub(crate) fn unreadable_records(self) -> Self {
        Self {
            cause: Some(Cause::UnreadableRecords),
            ..self
        }
    }

    pub(crate) fn is_unreadable_records(&self) -> bool {
        self.cause == Some(Cause::UnreadableRecords)
    }

    /// The end of a command that has saved unverified files.
    pub(crate) fn unverified(message: &str) -> Self {
        Self {
            cause: Some(Cause::Unverified),
            ..Self::new(message)
        }
    }

    /// Adds what to do next.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self {
            hint: Some(hint.into()),
            ..self
        }
    }

    /// What to do next.
    pub fn advice(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// The message and what to do next, for a place that has one line.
    pub fn with_advice(&self) -> String {
        self.advice()
            .map_or_else(|| self.message.clone(), |advice| format!("{self}; {advice}"))
    }

    /// Writes the failure to standard error and returns its exit code.
    pub fn report(&self) -> ExitCode {
        let (level, code) = match self.cause {
            Some(Cause::Unverified) => ("warning", 3),
            _ => ("error", if self.usage { 2 } else { 1 }),
        };
        eprintln!("{level}: {}", self.message);
        if let Some(hint) = &self.hint {
            eprintln!("  {}", hint.replace('\n', "\n  "));
        }
        ExitCode::from(code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_input_is_not_read_from_the_message() {
        let failure = Failure::invalid_input("rule", "too large");
        assert_eq!(failure.to_string(), "rule: too large");
        assert!(failure.is_of_input("rule") && !failure.is_of_input("network"));
        assert!(!Failure::usage("rule: too large").is_of_input("rule"));
    }
}

//! Classifies the errors of RouterOS. The console and the REST interface report them only as text.

/// Why the device rejected a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    UnknownMenu,
    /// This model or version may lack a command or property.
    UnknownName,
    /// RouterOS ends a command after 60 s.
    TimedOut,
    PermissionDenied,
    Other,
}

impl Rejection {
    pub fn of(text: &str) -> Self {
        let begins_with = |starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
        if begins_with(&["no such command", "bad command name"]) {
            Self::UnknownMenu
        } else if begins_with(&[
            "syntax error",
            "expected end of command",
            "bad parameter",
            "input does not match",
        ]) {
            Self::UnknownName
        } else if text == "Session closed" {
            Self::TimedOut
        } else if text.starts_with("not enough permissions") {
            Self::PermissionDenied
        } else {
            Self::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_texts_are_classified_by_their_beginning() {
        for (text, expected) in [
            ("bad command name rule (line 1 column 28)", Rejection::UnknownMenu),
            (
                "expected end of command (line 1 column 9)",
                Rejection::UnknownName,
            ),
            ("Session closed", Rejection::TimedOut),
            ("not enough permissions (9)", Rejection::PermissionDenied),
            ("failure: syntax error in a script", Rejection::Other),
        ] {
            assert_eq!(Rejection::of(text), expected, "{text}");
        }
    }
}

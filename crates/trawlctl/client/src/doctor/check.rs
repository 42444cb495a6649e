use serde::Serialize;
use trawl_text::clean;

/// Longest sentence of a check, in bytes.
const MAX_TEXT: usize = 8192;
/// Names in one line.
const MAX_NAMES: usize = 5;

/// Lists the first names, and counts the others.
pub(super) fn names(all: &[String]) -> String {
    let mut text = all.iter().take(MAX_NAMES).cloned().collect::<Vec<_>>().join(", ");
    if all.len() > MAX_NAMES {
        text.push_str(&format!(" and {} more", all.len() - MAX_NAMES));
    }
    text
}

/// How a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Ok,
    Warn,
    Fail,
    /// Could not be checked.
    Skip,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    pub name: &'static str,
    pub outcome: Outcome,
    /// What was found.
    pub found: String,
    /// What to do about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl Check {
    fn new(name: &'static str, outcome: Outcome, found: impl AsRef<str>) -> Self {
        Self {
            name,
            outcome,
            found: clean(found.as_ref(), MAX_TEXT),
            advice: None,
        }
    }

    pub fn ok(name: &'static str, found: impl AsRef<str>) -> Self {
        Self::new(name, Outcome::Ok, found)
    }

    pub fn warn(name: &'static str, found: impl AsRef<str>, advice: impl Into<String>) -> Self {
        Self::new(name, Outcome::Warn, found).advise(advice)
    }

    pub fn fail(name: &'static str, found: impl AsRef<str>, advice: impl Into<String>) -> Self {
        Self::new(name, Outcome::Fail, found).advise(advice)
    }

    pub fn skip(name: &'static str, found: impl AsRef<str>, advice: impl Into<String>) -> Self {
        Self::new(name, Outcome::Skip, found).advise(advice)
    }

    pub fn advise(self, advice: impl Into<String>) -> Self {
        Self {
            advice: Some(advice.into()),
            ..self
        }
    }

    /// The result after an error of the API server: a missing permission is no defect of the installation.
    pub fn of_error(name: &'static str, what: &str, error: &kube::Error) -> Self {
        if let Some(message) = crate::connect::local::refusal_in(error) {
            return Self::skip(
                name,
                format!("not checked: {message}"),
                "run this again when the sensor answers",
            );
        }
        match error {
            kube::Error::Api(status) if status.code == 403 => Self::skip(
                name,
                format!("not checked: you may not read {what}"),
                crate::roles::advice(&status.message)
                    .unwrap_or_else(|| "run this as an administrator to have it checked".into()),
            ),
            kube::Error::Api(status) => Self::fail(
                name,
                format!("{what}: {}", status.message),
                "see whether Trawl is installed in this namespace; choose another with -n NAME",
            ),
            other => Self::fail(
                name,
                format!("{what}: {}", crate::connect::causes(other)),
                "is the cluster reachable? try: kubectl version",
            ),
        }
    }

    /// One line, with the advice below it.
    pub fn text(&self) -> String {
        let word = match self.outcome {
            Outcome::Ok => "ok",
            Outcome::Warn => "warn",
            Outcome::Fail => "fail",
            Outcome::Skip => "skip",
        };
        let mut text = format!("{word:<5} {:<14} {}", self.name, self.found);
        if let Some(advice) = &self.advice {
            text.push_str(&format!("\n{:21}{advice}", ""));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_names_are_counted_and_not_listed() {
        let all: Vec<String> = (0..8).map(|n| format!("j{n}")).collect();
        assert_eq!(names(&all), "j0, j1, j2, j3, j4 and 3 more");
    }

    #[test]
    fn a_line_has_its_outcome_first_and_the_advice_below() {
        assert_eq!(
            Check::warn("taps", "there are no\ntaps", "make one").text(),
            "warn  taps           there are no taps\n                     make one"
        );
    }

    #[test]
    fn missing_permission_is_skipped_and_missing_object_fails() {
        let of = |code| {
            let status = kube::core::Status {
                code,
                message: "m".into(),
                ..Default::default()
            };
            Check::of_error("x", "y", &kube::Error::Api(Box::new(status))).outcome
        };
        assert_eq!(
            (of(403), of(404), of(500)),
            (Outcome::Skip, Outcome::Fail, Outcome::Fail)
        );
    }
}

//! Reads what Suricata 7 and 8 write about the rules that they load. They log no error codes, so the text decides.

use std::collections::HashSet;

use super::Cause;

/// A path as Suricata names it, and the first line of a rule.
type Place = (String, u32);

/// The log of `suricata -T`, and the failures in the report of `--engine-analysis`.
#[derive(Debug, Default)]
pub struct CheckLog {
    pub(super) files: HashSet<String>,
    pub(super) skipped: Vec<(Place, Cause)>,
    /// Those of the report, which gives no cause.
    pub(super) failures: Vec<Place>,
    /// The number of rules. `None` unless Suricata has read all files.
    pub(super) loaded: Option<usize>,
    /// Of the next refused rule.
    cause: Option<Cause>,
    failed_file: Option<String>,
}

impl CheckLog {
    /// Suricata's `format` for the lines that [`CheckLog::add_log_line`] reads. It must log at the level `config`.
    pub const FORMAT: &str = "%d: %M";

    pub fn add_log_line(&mut self, line: &str) {
        let Some((level, message)) = line.trim_end().split_once(": ") else {
            return;
        };
        if level == "Error" && !message.starts_with("error parsing signature") {
            // The first error about a rule is the most exact.
            self.cause = self.cause.take().or_else(|| cause(message));
        } else if level == "Error" {
            let cause = self.cause.take().unwrap_or(Cause::Invalid("invalid".into()));
            self.skipped.extend(place(message).map(|place| (place, cause)));
        } else if message.starts_with("Skipping signature due to missing requirements") {
            let cause = Cause::Ignored("its requires is not met");
            self.skipped.extend(place(message).map(|place| (place, cause)));
        } else if let Some(path) = message.strip_prefix("Loading rule file: ") {
            self.files.insert(path.into());
        } else if level == "Info" && message == "No signatures supplied."
            || message.ends_with(" rule files specified, but no rules were loaded!")
        {
            self.loaded = Some(0);
        } else if let Some((_, counts)) = message.split_once(" rule files processed. ") {
            self.loaded = counts.split(' ').next().and_then(|count| count.parse().ok());
        }
    }

    pub fn add_report_line(&mut self, line: &str) {
        let field = |name: &str| line.trim_end().strip_prefix(name)?.strip_suffix('.');
        if let Some(path) = field("    File: ") {
            self.failed_file = Some(path.into());
        } else if let Some(number) = field("    Line: ") {
            let place = self.failed_file.take().zip(number.parse().ok());
            self.failures.extend(place);
        }
    }
}

/// Suricata 7 cuts a message at about 2,000 bytes, possibly within the number of the line.
fn place(message: &str) -> Option<Place> {
    let (_, place) = message.rsplit_once(" from file ")?;
    let (path, line) = place.rsplit_once(" at line ")?;
    let may_be_cut = (1900..2100).contains(&message.len());
    Some((path.into(), line.parse().ok().filter(|_| !may_be_cut)?))
}

/// Most errors quote a part of the rule, so only known ones give a cause.
fn cause(error: &str) -> Option<Cause> {
    let name = |prefix: &str| {
        let is_in_name = |c: &char| c.is_ascii_alphanumeric() || "._-".contains(*c);
        let name = error.strip_prefix(prefix)?.chars().take_while(is_in_name);
        Some(name.take(32).collect::<String>())
    };
    let phrases = [
        ("pcre", "invalid pcre"),
        ("rule is not valid UTF-8", "not UTF-8"),
        ("failed to set up dataset", "unusable dataset"),
        ("protocol \"", "unknown or disabled protocol"),
    ];
    if error.starts_with("Duplicate signature") {
        Some(Cause::Duplicate)
    } else if error.starts_with("Signature missing required value \"sid\"") {
        Some(Cause::NoSid)
    } else if error.starts_with("Complete IP space negated") {
        Some(Cause::NoAddresses)
    } else if let Some(keyword) = name("unknown rule keyword '") {
        Some(Cause::Invalid(format!("unknown keyword {keyword}")))
    } else if let Some(variable) = name("Variable \"") {
        Some(Cause::Invalid(format!("unknown variable ${variable}")))
    } else {
        let (_, phrase) = phrases.iter().find(|(start, _)| error.starts_with(start))?;
        Some(Cause::Invalid((*phrase).into()))
    }
}

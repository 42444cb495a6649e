//! Reports the versions of the analyzers, and whether the image needs patching.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;
use serde::Deserialize;

use super::Check;

const MAX_AGE_DAYS: i32 = 90;

/// What `images/software.nix` writes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Software {
    release: String,
    /// The time of the nixpkgs commit. Rebuilding an image does not make it younger.
    #[serde(with = "jiff::fmt::serde::timestamp::second::optional")]
    last_modified: Option<Timestamp>,
    supported_until: Date,
    analyzers: Vec<Analyzer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Analyzer {
    name: String,
    version: String,
    /// `None` if no vulnerability was known when the image was made.
    fixed_in: Option<String>,
    /// Whether its series is newer than those whose vulnerabilities Trawl tracks.
    is_too_new: bool,
}

/// At most a warning: the version before an old image is older still, so a rollback cannot help.
pub fn check(json: &str, now: Timestamp, is_clock_synchronized: bool) -> Check {
    let (text, warnings) = match serde_json::from_str(json) {
        Ok(software) => describe(&software, date(now), is_clock_synchronized),
        Err(error) => (
            "unknown versions".into(),
            vec![format!("software.json is invalid ({error})")],
        ),
    };
    Check {
        warning: (!warnings.is_empty()).then(|| warnings.join("\n")),
        ..Check::new("software", Ok(text))
    }
}

/// Returns the versions with their age, and the warnings.
fn describe(software: &Software, today: Date, is_clock_synchronized: bool) -> (String, Vec<String>) {
    let Software {
        release,
        supported_until,
        analyzers,
        ..
    } = software;
    let versions = Vec::from_iter(
        analyzers
            .iter()
            .map(|one| format!("{} {}", one.name, one.version)),
    );
    let locked = software.last_modified.map(date);
    let days = match locked {
        None => Err("its nixpkgs has no date"),
        Some(locked) if today < locked => Err("the clock shows a date before the image was made"),
        Some(_) if !is_clock_synchronized => Err("the clock is not synchronized"),
        Some(locked) => Ok((today - locked).get_days()),
    };
    let text = format!(
        "the image has {}, and nixpkgs {release}{}{}",
        versions.join(", "),
        locked.map(|locked| format!(" of {locked}")).unwrap_or_default(),
        match days {
            Ok(1) => ", 1 day old".into(),
            Ok(days) => format!(", {days} days old"),
            Err(_) => String::new(),
        }
    );
    let age_warning = match days {
        Err(cause) => Some(format!("the image's age is unknown, because {cause}")),
        Ok(_) if today > *supported_until => Some(format!(
            "the security updates of NixOS {release} ended on {supported_until}; install a newer image"
        )),
        Ok(days) => (days > MAX_AGE_DAYS).then(|| {
            format!(
                "the image lacks more than {MAX_AGE_DAYS} days of security updates; install a newer image"
            )
        }),
    };
    let vulnerable = analyzers.iter().filter_map(|Analyzer { name, fixed_in, .. }| {
        Some(format!(
            "{name} needs the security fixes of {}; install a newer image",
            fixed_in.as_ref()?
        ))
    });
    let too_new = analyzers.iter().filter(|one| one.is_too_new);
    let unsupported = too_new.map(|one| format!("{} is newer than the series that Trawl supports", one.name));
    (
        text,
        age_warning
            .into_iter()
            .chain(vulnerable)
            .chain(unsupported)
            .collect(),
    )
}

fn date(time: Timestamp) -> Date {
    Offset::UTC.to_datetime(time).date()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline;
    use crate::checks::tests::{healthy, settings};
    use crate::checks::{Level, LinkMonitors, evaluate};

    const JSON: &str = r#"{"release": "26.05", "lastModified": 1784280462, "supportedUntil": "2026-12-31", "analyzers": [
        {"name": "Suricata", "version": "8.0.7", "fixedIn": null, "isTooNew": false},
        {"name": "Zeek", "version": "8.0.10", "isTooNew": false}]}"#;

    fn line(json: &str, today: &str, is_synchronized: bool) -> Check {
        let (mut settings, mut facts) = (settings(), healthy());
        settings.software = Some(json.into());
        facts.now = format!("{today}T00:00:00Z").parse().unwrap();
        facts.is_clock_synchronized = Ok(is_synchronized);
        let checks = evaluate(&settings, &facts, &mut LinkMonitors::default());
        checks.into_iter().find(|check| check.name == "software").unwrap()
    }

    #[test]
    fn recent_image_shows_versions_and_age() {
        let check = line(JSON, "2026-10-15", true);
        assert_eq!(check.level(), Level::Ok);
        assert_eq!(
            check.text(),
            "the image has Suricata 8.0.7, Zeek 8.0.10, and nixpkgs 26.05 of 2026-07-17, 90 days old"
        );
    }

    #[test]
    fn old_or_unknown_software_warns_without_a_rollback() {
        let vulnerable = JSON.replace("null", "\"8.0.8\"");
        let too_new = JSON.replace("false", "true");
        let undated = JSON.replace("1784280462", "null");
        for (json, today, is_synchronized, words) in [
            (JSON, "2026-10-16", true, "lacks more than 90 days"),
            (JSON, "2027-01-01", true, "NixOS 26.05 ended on 2026-12-31"),
            (JSON, "1970-01-01", true, "unknown, because the clock shows"),
            (JSON, "2026-07-18", false, "unknown, because the clock is not"),
            (JSON, "2099-01-01", false, "unknown, because the clock is not"),
            (
                &vulnerable,
                "2026-07-18",
                true,
                "Suricata needs the security fixes of 8.0.8",
            ),
            (&too_new, "2026-07-18", true, "Zeek is newer than the series"),
            (&undated, "2026-07-18", true, "has no date"),
            ("{", "2026-07-18", true, "software.json is invalid"),
        ] {
            let check = line(json, today, is_synchronized);
            assert!(check.text().contains(words), "{check:?}");
            assert_ne!(check.text().contains("unknown"), check.text().ends_with(" old"));
            assert_eq!(check.level(), Level::Warning, "{words}");
            assert!(baseline::regressions(vec![check], "software\n").is_empty());
        }
    }
}

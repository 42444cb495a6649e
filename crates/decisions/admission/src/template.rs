//! The filter template of a policy.

use trawl_api::CapturePolicySpec;
use trawl_policy::{Placeholder, SpecimenError, Template};

use crate::capture_settings;
use crate::findings::Findings;

const FIELD: &str = "spec.capture.filterTemplate";

/// Parses the template, renders it for sample events, and adds problems and warnings.
pub fn check(spec: &CapturePolicySpec, findings: &mut Findings) {
    let text = spec.capture.filter_template.as_deref().unwrap_or_default();
    let template = match Template::parse(text, spec.trigger.type_) {
        Ok(template) => template,
        // The parser knows the position, which the checks of the spec do not.
        Err(error) => return findings.replace(FIELD, error.to_string()),
    };
    if template.is_blank() {
        if spec.creates_jobs() {
            capture_settings::empty_filter(FIELD, findings);
        }
        return;
    }
    if findings.has(FIELD) {
        return;
    }
    match trawl_policy::check(&template, &trawl_filter::Options::default()) {
        Err(error @ SpecimenError::Unknown(_)) => {
            findings.problem(FIELD, format!("{error}; try again, or make the template simpler"));
        }
        Err(error) => findings.problem(FIELD, error.to_string()),
        Ok(checked) => {
            if !checked.failing.is_empty() {
                let events = trawl_policy::describe(&checked.failing);
                findings.warn(
                    FIELD,
                    &format!("produces no valid filter for some events, so their captures fail: {events}"),
                );
            }
            for warning in checked.warnings {
                findings.warn(FIELD, &warning.to_string());
            }
            if template.placeholders().next().is_none() {
                findings.warn(
                    FIELD,
                    "has no placeholder: every capture of this policy uses the same filter, regardless of the event",
                );
            }
            if template.uses(Placeholder::RuleId) || template.uses(Placeholder::Severity) {
                findings.warn(
                    FIELD,
                    "a rule ID or a severity is not part of a packet, so the filter compares that number with an \
                     unrelated packet field",
                );
            }
        }
    }
}

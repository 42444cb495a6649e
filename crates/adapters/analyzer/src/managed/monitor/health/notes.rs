//! Lasting warnings about content. They follow the other reason of an analyzer, so that neither hides the other.

use trawl_content::rules;
use trawl_coverage::missing_logs_note;

use crate::managed::content::ContentState;

/// Longest `reason` in the status.
const MAX_BYTES: usize = 256;
const SEPARATOR: &str = "; ";
const TEMPORARY_STATE: &str = "its last good content is lost with the pod: give sensor.stateDirectory on the node to user 65532, and delete the pod";

/// Adds as much as fits.
pub fn add(reason: Option<String>, content: &ContentState) -> Option<String> {
    let mut parts = Vec::from_iter(reason);
    let room = |parts: &[String]| {
        MAX_BYTES.saturating_sub(parts.iter().map(|part| part.len() + SEPARATOR.len()).sum())
    };
    if !content.missing_logs.is_empty() {
        let note = missing_logs_note(&content.missing_logs);
        parts.extend((note.len() <= room(&parts)).then_some(note));
    }
    parts.extend(rules::summary(&content.skipped, room(&parts)));
    if content.is_state_temporary && TEMPORARY_STATE.len() <= room(&parts) {
        parts.push(TEMPORARY_STATE.into());
    }
    (!parts.is_empty()).then(|| parts.join(SEPARATOR))
}

#[cfg(test)]
mod tests {
    use trawl_content::rules::SkippedRule;

    use super::*;

    fn content(rules: u32) -> ContentState {
        let rule = |line| SkippedRule {
            file: "a.rules".into(),
            line,
            sid: Some(2_000_000 + line),
            cause: "indented".into(),
            is_refused: false,
        };
        ContentState {
            skipped: (1..=rules).map(rule).collect(),
            ..ContentState::default()
        }
    }

    #[test]
    fn skipped_rules_follow_another_reason_and_never_cut_it() {
        assert_eq!(add(None, &content(0)), None);
        assert_eq!(
            add(Some("restarted".into()), &content(1)).unwrap(),
            "restarted; skipped 1 rule: sid 2000001 in a.rules line 1 (indented)"
        );
        for length in 0..=MAX_BYTES {
            let other = "x".repeat(length);
            let reason = add(Some(other.clone()), &content(500)).unwrap();
            assert!(
                reason.len() <= MAX_BYTES && reason.starts_with(&other),
                "{reason}"
            );
            assert!(
                length > 180 || reason.contains("skipped 500 rules: sid 2000001"),
                "{reason}"
            );
            assert_eq!(trawl_api::sanitize(&reason), reason);
        }
    }

    #[test]
    fn protocol_types_that_own_outputs_lack_are_named() {
        let mut content = content(500);
        content.missing_logs = vec!["flow", "tls"];
        assert!(add(None, &content).unwrap().contains("no records of flow, tls:"));
    }

    #[test]
    fn unusable_state_directory_is_named() {
        let mut content = content(1);
        content.is_state_temporary = true;
        let reason = add(None, &content).unwrap();
        assert!(reason.contains("sid 2000001") && reason.ends_with(TEMPORARY_STATE));
    }
}

//! The warning that a capture lacks, or may lack, the packets of its event or a part of its window.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use maud::{Markup, html};
use trawl_api::{CaptureJob, ConditionType};
use trawl_view::View;

use crate::capture_row::CaptureRow;
use crate::html::{self, Level, notice};
use trawl_client::capture::{NO_PACKETS, is_empty};

pub struct Warning {
    pub level: Level,
    pub title: &'static str,
    pub reason: String,
    message: String,
}

impl Warning {
    /// From the status of the job, otherwise from the file.
    pub fn of(job: Option<&CaptureJob>, view: Option<&View>) -> Option<Self> {
        if let Some(condition) = job.and_then(|job| job.status.as_ref()?.content_warning()) {
            return Some(Self::of_condition(condition));
        }
        if job.and_then(|job| job.status.as_ref()).is_some_and(is_empty) {
            return Some(Self::no_packets());
        }
        let verdict = view?.verdict().filter(|verdict| verdict.warning().is_some())?;
        let is_certain = verdict.finding.is_captured().is_some();
        Some(Self::of_event(
            is_certain,
            verdict.finding.as_str(),
            &verdict.message,
        ))
    }

    pub fn of_row(row: &CaptureRow) -> Option<Self> {
        let of_condition = row.warning.as_deref().map(Self::of_condition);
        of_condition.or_else(|| row.is_empty.then(Self::no_packets))
    }

    fn no_packets() -> Self {
        Self {
            level: Level::Warn,
            title: "Empty capture",
            reason: NO_PACKETS.into(),
            message: "the file has no packet".into(),
        }
    }

    fn of_condition(condition: &Condition) -> Self {
        let warning = Self::of_event(condition.status == "False", &condition.reason, &condition.message);
        match ConditionType::from_wire(&condition.type_) {
            Some(ConditionType::WindowCovered) => Self {
                level: Level::Warn,
                title: "Window not covered",
                ..warning
            },
            Some(ConditionType::MirrorComplete) => Self {
                level: Level::Warn,
                title: "Switch lost frames",
                ..warning
            },
            _ => warning,
        }
    }

    fn of_event(is_certain: bool, reason: &str, message: &str) -> Self {
        let (level, title) = match is_certain {
            true => (Level::Bad, "Event not captured"),
            false => (Level::Unknown, "Event not checked"),
        };
        Self {
            level,
            title,
            reason: reason.into(),
            message: message.into(),
        }
    }

    /// Without its full stop.
    pub fn sentence(&self) -> String {
        format!("{} ({}): {}", self.title, self.reason, self.message)
    }

    pub fn notice(&self) -> Markup {
        let title = format!("{} ({}).", self.title, self.reason);
        notice(
            self.level,
            &title,
            html! { (html::capitalized(&self.message)) "." },
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_artifact::verdict::{Finding, Verdict};
    use trawl_pcapng::write::{FileHeader, header};

    use super::*;
    use crate::flow_search::FlowSearch;
    use crate::watch::CacheEntry;

    #[test]
    fn completed_job_without_packets_warns_on_its_page_and_in_the_list() {
        for (phase, packets, expected) in [
            ("Completed", 0, Some(NO_PACKETS)),
            ("Completed", 1, None),
            ("Capturing", 0, None),
        ] {
            let job = json!({"metadata": {}, "spec": {"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi"},
                "status": {"phase": phase, "packetCount": packets}});
            let job: CaptureJob = serde_json::from_value(job).unwrap();
            let row = CaptureRow::new(job.clone(), None, jiff::Timestamp::UNIX_EPOCH);
            for warning in [Warning::of(Some(&job), None), Warning::of_row(&row)] {
                assert_eq!(warning.map(|warning| warning.reason).as_deref(), expected);
            }
            assert_eq!(row.matches(&FlowSearch::new("nopackets")), expected.is_some());
        }
    }

    #[test]
    fn list_warns_when_the_switch_lost_frames() {
        let condition = json!({"type": "MirrorComplete", "status": "False", "reason": "MirrorOversubscribed", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let job = json!({"metadata": {}, "spec": {"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi"},
            "status": {"conditions": [condition]}});
        let row = CaptureRow::new(
            serde_json::from_value(job).unwrap(),
            None,
            jiff::Timestamp::UNIX_EPOCH,
        );
        assert_eq!(Warning::of_row(&row).unwrap().title, "Switch lost frames");
    }

    #[test]
    fn bare_file_warns_unless_its_event_was_found() {
        for (finding, title) in [
            (Finding::TriggerPacketFound, None),
            (Finding::NotChecked, Some("Event not checked")),
            (Finding::FlowNotOnTap, Some("Event not captured")),
        ] {
            let file = header(&FileHeader {
                comments: &[Verdict::new(finding, "why").to_comment()],
                ..FileHeader::default()
            });
            let view = View::read("f".into(), &file[..], None, |_| {}).unwrap();
            assert_eq!(Warning::of(None, Some(&view)).map(|warning| warning.title), title);
            assert_eq!(view.warnings().len(), usize::from(title.is_some()));
            assert_eq!(view.json(1)["verdict"]["reason"], finding.as_str());
            assert_eq!(view.text(1, true).matches("why").count(), 1);
        }
    }

    #[test]
    fn job_warns_before_its_file_is_read() {
        let condition = json!({"type": "EventCaptured", "status": "False", "reason": "PacketsLost", "message": "<b>",
            "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let job = json!({"metadata": {}, "spec": {"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi"},
            "status": {"conditions": [condition]}});
        let job = serde_json::from_value(job).unwrap();
        let page = Warning::of(Some(&job), None).unwrap().notice().into_string();
        assert!(
            page.contains("Event not captured (PacketsLost).") && page.contains("&lt;b&gt;"),
            "{page}"
        );
    }
}

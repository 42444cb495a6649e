//! The message about a CaptureJob that has ended.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use trawl_api::conditions::find;
use trawl_api::names::{EVENT_ID_ANNOTATION, OBSERVATION_ANNOTATION};
use trawl_api::{CaptureJob, CaptureJobStatus, ConditionType, JobPhase};

use crate::message::{Message, MessageKind, line};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureResult {
    Complete,
    Incomplete,
    Unverified,
    Empty,
    Failed,
}

trawl_text::wire_names!(CaptureResult: Complete Incomplete Unverified Empty Failed);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FinishedCapture {
    pub name: String,
    pub node: Option<String>,
    pub policy: Option<String>,
    pub result: CaptureResult,
    /// The reason of the failure, or of the condition that decides the result.
    pub verdict: String,
    pub packets: Option<i64>,
    pub event_id: Option<String>,
    pub rule_id: Option<u32>,
    /// The message of the rule, or the reason of the drop.
    pub rule: Option<String>,
    pub severity: Option<i32>,
    pub source: Option<String>,
    pub destination: Option<String>,
}

impl Message {
    /// `None` while the job runs. The caller adds the commands.
    pub fn of_job(job: &CaptureJob) -> Option<Self> {
        let status = job.status.as_ref()?;
        let time = status.completed_at.as_ref()?.0;
        let event = job.spec.trigger.as_ref().or(job.spec.for_event.as_deref());
        let alert = event.and_then(|event| event.suricata.as_ref());
        let flow = event.and_then(|event| event.flow.as_ref());
        let drop_reason = event.and_then(|event| Some(&*event.hubble.as_ref()?.drop_reason));
        // Users can edit annotations, and this one becomes part of a command.
        let event_id = (job.metadata.annotations.as_ref())
            .and_then(|all| all.get(EVENT_ID_ANNOTATION).or(all.get(OBSERVATION_ANNOTATION)))
            .filter(|id| id.len() == 32 && id.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let (result, verdict, explanation) = judge(status);
        let capture = FinishedCapture {
            name: job.metadata.name.clone()?,
            node: job.spec.target_node.clone(),
            policy: job.spec.policy_ref.as_ref().map(|policy| policy.name.clone()),
            result,
            verdict: line(verdict),
            packets: status.packet_count,
            event_id: event_id.cloned(),
            rule_id: alert.map(|alert| alert.rule_id),
            rule: alert
                .and_then(|alert| alert.message.as_deref())
                .or(drop_reason)
                .map(line),
            severity: alert.map(|alert| alert.severity),
            source: flow.and_then(|flow| endpoint(flow.source_ip.as_deref()?, flow.source_port)),
            destination: flow
                .and_then(|flow| endpoint(flow.destination_ip.as_deref()?, flow.destination_port)),
        };
        Some(Self {
            id: job.metadata.uid.clone()?,
            kind: MessageKind::CaptureFinished,
            time,
            tap: Some(job.spec.tap_ref.name.clone()),
            summary: format!(
                "{result} capture: {}",
                capture.rule.as_ref().unwrap_or(&capture.name)
            ),
            detail: line(&format!("{verdict}: {explanation}")),
            commands: Vec::new(),
            capture: Some(capture),
            alerts: None,
            blind_since: None,
        })
    }
}

/// The result, with its reason and explanation.
fn judge(status: &CaptureJobStatus) -> (CaptureResult, &str, &str) {
    use CaptureResult::{Complete, Empty, Failed, Incomplete, Unverified};
    if let Some(failure) = &status.failure {
        return (Failed, failure.reason.as_str(), &failure.message);
    }
    if status.phase == Some(JobPhase::Failed) {
        return (
            Failed,
            "CaptureFailed",
            "the capture ended early, as it does on a full disk; the log has the cause",
        );
    }
    let condition = |type_| find(&status.conditions, type_);
    let warning = status
        .content_warning()
        .or(condition(ConditionType::MirrorComplete).filter(|mirror| mirror.status == "False"));
    let proof = condition(ConditionType::EventCaptured).or(condition(ConditionType::WindowCovered));
    let (result, decisive) = match (status.packet_count, warning, proof) {
        (Some(0), None, _) => return (Empty, "NoPackets", "the file contains no packet"),
        (_, None, None) => {
            return (
                Unverified,
                "NotChecked",
                "the content of the file was not checked",
            );
        }
        (Some(0), Some(warning), _) => (Empty, warning),
        (_, Some(warning), _) if warning.status == "False" => (Incomplete, warning),
        (_, Some(warning), _) => (Unverified, warning),
        (_, None, Some(proof)) => (Complete, proof),
    };
    (result, &decisive.reason, &decisive.message)
}

fn endpoint(address: &str, port: Option<i32>) -> Option<String> {
    let address: IpAddr = address.parse().ok()?;
    Some(match port.and_then(|port| u16::try_from(port).ok()) {
        Some(port) => SocketAddr::new(address, port).to_string(),
        None => address.to_string(),
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;

    pub fn message(rule: &str, mut status: Value) -> Message {
        let mut job = trawl_fixtures::cases::sample("by-worker/capturejob-policy");
        status["completedAt"] = json!(Timestamp::UNIX_EPOCH);
        job["status"] = status;
        job["metadata"]["uid"] = "uid".into();
        job["metadata"]["annotations"][EVENT_ID_ANNOTATION] = "$(id)".into();
        job["spec"]["trigger"]["suricata"]["message"] = rule.into();
        Message::of_job(&serde_json::from_value(job).unwrap()).unwrap()
    }

    #[test]
    fn capture_for_a_record_names_that_record() {
        let id = "5f".repeat(16);
        let mut job = trawl_fixtures::cases::sample("capturejob-manual");
        job["status"] = json!({"phase": "Completed", "completedAt": Timestamp::UNIX_EPOCH});
        job["metadata"]["uid"] = "uid".into();
        job["metadata"]["annotations"][OBSERVATION_ANNOTATION] = json!(id);
        let message = Message::of_job(&serde_json::from_value(job).unwrap()).unwrap();
        assert_eq!(message.capture.unwrap().event_id, Some(id));
    }

    #[test]
    fn only_a_verified_capture_with_packets_is_complete() {
        let condition = |type_, status| json!({"type": type_, "status": status, "reason": "R", "message": "m", "lastTransitionTime": Timestamp::UNIX_EPOCH});
        let event = |status| condition("EventCaptured", status);
        for (phase, packets, conditions, expected) in [
            ("Completed", 5, vec![event("True")], "Complete"),
            ("Completed", 5, vec![event("False")], "Incomplete"),
            (
                "Completed",
                5,
                vec![event("True"), condition("WindowCovered", "False")],
                "Incomplete",
            ),
            ("Completed", 5, vec![event("Unknown")], "Unverified"),
            ("Completed", 5, vec![], "Unverified"),
            ("Completed", 0, vec![condition("WindowCovered", "True")], "Empty"),
            ("Failed", 5, vec![event("True")], "Failed"),
        ] {
            let status = json!({"phase": phase, "packetCount": packets, "conditions": conditions});
            assert_eq!(
                message("a rule", status).summary,
                format!("{expected} capture: a rule")
            );
        }
    }

    #[test]
    fn edited_annotation_is_no_event_id() {
        assert_eq!(message("", json!({})).capture.unwrap().event_id, None);
    }
}

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::names::{OBSERVATION_ANNOTATION, REQUESTER_ANNOTATION};
use trawl_api::{CaptureJob, LegalHold, StopReason, adopted_uid};

use super::watch::{NO_PACKETS, is_empty};
use crate::Platform;
use crate::resource::{Description, Printable, WARNING_COLUMN};
use trawl_view::table::{age, bytes, or_dash, until};

/// Absent if the result is that of a repeated pod, and not of the stored capture.
fn stop_reason(status: &trawl_api::CaptureJobStatus) -> Option<StopReason> {
    let result = status.runner_result.as_ref()?;
    let is_other_file =
        (result.sha256.as_ref().zip(status.sha256.as_ref())).is_some_and(|(own, stored)| own != stored);
    result.stop_reason.filter(|_| !is_other_file)
}

impl Printable for CaptureJob {
    const SINGULAR: &'static str = "capture";
    const PREFIX: &'static str = "capturejob.trawl.cloud";
    const COLUMNS: &'static [&'static str] = &[
        "NAME",
        "TYPE",
        "TAP",
        "NODE",
        "PHASE",
        "SIZE",
        "EXPIRES",
        "AGE",
        WARNING_COLUMN,
    ];
    const WIDE_COLUMNS: &'static [&'static str] = &["PACKETS", "STOP", "REASON", "REQUESTER", "SHA256"];
    const CLUSTER_COLUMNS: &'static [&'static str] = &["NODE"];

    fn row(&self, now: Timestamp) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let size = status.size_bytes.and_then(|size| u64::try_from(size).ok());
        let stop = stop_reason(&status);
        let warning = super::list_warning(&status).map(|condition| condition.reason.clone());
        let warning = warning.or_else(|| is_empty(&status).then(|| NO_PACKETS.into()));
        vec![
            self.name_any(),
            self.spec.request_type.to_string(),
            self.spec.tap_ref.name.clone(),
            or_dash(self.spec.target_node.clone()),
            or_dash(status.phase),
            or_dash(size.map(bytes)),
            or_dash(status.retention_deadline.map(|deadline| until(deadline.0, now))),
            or_dash(self.creation_timestamp().map(|created| age(created.0, now))),
            or_dash(warning),
            or_dash(status.packet_count),
            or_dash(stop),
            or_dash(status.failure.map(|failure| failure.reason)),
            or_dash(self.annotations().get(REQUESTER_ANNOTATION)),
            or_dash(status.sha256),
        ]
    }

    fn describe(&self, platform: Platform, now: Timestamp) -> Description {
        let mut description = Description::new(now);
        let status = self.status.clone().unwrap_or_default();
        description
            .field("Name", self.name_any())
            .of_cluster(platform, "Namespace", self.namespace())
            .optional("Phase", status.phase)
            .optional(
                "Warning",
                status
                    .content_warning()
                    .map(|c| format!("{}: {}", c.reason, c.message))
                    .or_else(|| is_empty(&status).then(|| format!("{NO_PACKETS}: the file has no packet"))),
            );
        self.requested(&mut description, platform);
        self.triggered(&mut description);
        self.result(&mut description);
        description.conditions(&status.conditions, self.metadata.generation);
        description
    }
}

/// Parts of the sheet.
trait Parts {
    fn requested(&self, description: &mut Description, platform: Platform);
    fn triggered(&self, description: &mut Description);
    fn result(&self, description: &mut Description);
}

impl Parts for CaptureJob {
    fn requested(&self, description: &mut Description, platform: Platform) {
        let spec = &self.spec;
        let snaplen = match spec.snaplen {
            0 => "whole packets".into(),
            bytes => bytes.to_string(),
        };
        let filter = spec.filter.clone().filter(|text| !text.is_empty());
        description
            .section("Requested")
            .field("Type", spec.request_type)
            .optional("By", self.annotations().get(REQUESTER_ANNOTATION))
            .field("Tap", &spec.tap_ref.name)
            .of_cluster(platform, "Node", spec.target_node.clone())
            .field("Filter", filter.unwrap_or_else(|| "none: everything".into()));
        match spec.is_from_archive() {
            true => description.field("Window", "the flow of the event, from the archive"),
            false => description
                .optional("Start time", spec.effective_start_time().map(|time| time.0))
                .field("Duration", &spec.duration)
                .optional("Pre-trigger", spec.pre_trigger.clone()),
        };
        description
            .field("Max size", &spec.max_size)
            .field("Snaplen", snaplen)
            .optional("Retention", spec.retention.clone());
        if let (Some(time), Some(_)) = (&spec.other_flows_pre_trigger, &spec.trigger) {
            description.field("Other flows", format!("from {time} before the event"));
        }
        match spec.filter_tunnels {
            Some(true) => description.field("Tunnels", "the filter also looks inside them"),
            Some(false) if spec.trigger.is_none() => {
                description.field("Tunnels", "the filter tests only their outer packets")
            }
            _ => description,
        };
        if let Some(id) = self.annotations().get(OBSERVATION_ANNOTATION) {
            description.field("For record", id);
        }
        description.optional(
            "Kept flow",
            super::flow_in_context(self).map(crate::search::describe::visible),
        );
    }

    fn triggered(&self, description: &mut Description) {
        let Some(trigger) = super::event_of(&self.spec) else {
            return;
        };
        description.section("Trigger");
        match &self.spec.policy_ref {
            Some(policy) => description.field(
                "Policy",
                format!("{} (generation {})", policy.name, policy.generation),
            ),
            None => description.field("Stated by", "the requester"),
        };
        description
            .field("Source", trigger.source)
            .field("Event at", trigger.event_time.0)
            .field("Seen at", trigger.observed_at.0);
        if let Some(flow) = &trigger.flow {
            let end = |ip: &Option<String>, port: Option<i32>| match port {
                Some(port) => format!("{} port {port}", or_dash(ip.clone())),
                None => or_dash(ip.clone()),
            };
            description.field(
                "Flow",
                format!(
                    "{} {} -> {}",
                    or_dash(flow.protocol.clone()),
                    end(&flow.source_ip, flow.source_port),
                    end(&flow.destination_ip, flow.destination_port)
                ),
            );
        }
        if let Some(alert) = &trigger.suricata {
            description.field(
                "Alert",
                format!(
                    "{} (severity {}): {}",
                    alert.rule_id,
                    alert.severity,
                    or_dash(alert.message.clone())
                ),
            );
        }
        if let Some(drop) = &trigger.hubble {
            description.field("Drop reason", &drop.drop_reason);
        }
    }

    fn result(&self, description: &mut Description) {
        let status = self.status.clone().unwrap_or_default();
        let (started, ended) = (&status.started_at, &status.capture_ended_at);
        let [first, second] = match super::times_of_the_past(&status) {
            Some(_) => [("Window ended at", ended), ("Read at", started)],
            None => [("Started at", started), ("Ended at", ended)],
        };
        description
            .section("Result")
            .optional("Interface", status.resolved_interface.clone())
            .time("Requested at", &status.requested_at)
            .time(first.0, first.1)
            .time(second.0, second.1)
            .time("Completed at", &status.completed_at)
            .time("Kept until", &status.retention_deadline)
            .optional("Packets", status.packet_count)
            .optional("Size", status.size_bytes.map(|size| format!("{size} bytes")))
            .optional("SHA-256", status.sha256.clone());
        let stop = stop_reason(&status);
        // An export has no duration that could stop it.
        if let Some(reason) =
            stop.filter(|reason| !self.spec.is_from_archive() || *reason != StopReason::Duration)
        {
            description.field("Stopped by", reason);
        }
        if let Some(LegalHold { by, reason, until }) = LegalHold::of(&self.metadata) {
            description.field("Legal hold", format!("until {until:.0}, by {by}: {reason}"));
        }
        if let Some(uid) = adopted_uid(&self.metadata) {
            description.field("Restored from", uid);
        }
        if let Some(failure) = &status.failure {
            description.field(
                "Failure",
                format!(
                    "{} while {}: {}",
                    failure.reason, failure.failed_phase, failure.message
                ),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resource::tests::assert_columns;

    #[test]
    fn capture_of_the_past_does_not_end_before_its_start() {
        let job: CaptureJob = serde_json::from_value(json!({
            "metadata": {}, "spec": {"tapRef": {"name": "t"}, "duration": "10s", "maxSize": "1Mi"},
            "status": {"startedAt": "2026-03-01T08:17:31Z", "captureEndedAt": "2026-03-01T08:17:27Z"},
        }))
        .expect("job");
        let description = job.describe(Platform::Cluster, Timestamp::UNIX_EPOCH);
        let fields = description.sections().iter().flat_map(|section| &section.fields);
        let times = fields.filter(|(_, value)| value.contains("T08:17"));
        let times = Vec::from_iter(times.map(|(name, value)| format!("{name} {}", &value[11..19])));
        assert_eq!(times, ["Window ended at 08:17:27", "Read at 08:17:31"]);
    }

    #[test]
    fn capture_without_status_shows_dashes() {
        let job: CaptureJob = serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
            "metadata": {"name": "j", "creationTimestamp": "2026-03-01T12:00:00Z"},
            "spec": {"tapRef": {"name": "t"}, "targetNode": "n1", "duration": "10s", "maxSize": "1Mi"},
        }))
        .expect("job");
        let dashes = ["-"; 6];
        let first = ["j", "Manual", "t", "n1", "-", "-", "-", "30s"];
        assert_columns(&job, &[&first[..], &dashes].concat());
    }

    #[test]
    fn describes_the_trigger_of_a_policy_capture() {
        let job: CaptureJob = serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
            "metadata": {"name": "j", "annotations": {"trawl.cloud/requester": "system:serviceaccount:ns:worker"}},
            "spec": {"requestType": "Policy", "tapRef": {"name": "t"}, "duration": "10s", "maxSize": "1Mi",
                "policyRef": {"name": "p", "uid": "u", "generation": 3},
                "trigger": {"source": "SuricataAlert", "fingerprint": "sha256:00",
                    "eventTime": "2026-03-01T12:00:00Z", "observedAt": "2026-03-01T12:00:01Z",
                    "flow": {"sourceIP": "10.0.0.1", "sourcePort": 1234, "destinationIP": "10.0.0.2", "protocol": "TCP"},
                    "suricata": {"ruleID": 7, "severity": 1, "message": "bad \u{1b}[2Jthing"}}},
        }))
        .expect("job");
        let text = job.describe(Platform::Cluster, Timestamp::now()).text();
        for words in [
            "By:              system:serviceaccount:ns:worker",
            "Policy:          p (generation 3)",
            "Flow:            TCP 10.0.0.1 port 1234 -> 10.0.0.2",
            "Alert:           7 (severity 1): bad  [2Jthing",
        ] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
}

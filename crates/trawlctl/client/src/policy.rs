//! `trawlctl policy`: which events start captures, and whether they may.

pub mod drill;
pub mod dry_run;

use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use trawl_api::conditions::find;
use trawl_api::{CapturePolicy, ConditionType, PolicyPhase, TriggerType};
use trawl_coverage::{Kind, Problem, of_policy};

use crate::admission::retrying;
use crate::cli::ClusterArgs;
use crate::connect::{api_failure, connect};
use crate::resource::{self, Description, Printable, WARNING_COLUMN};
use crate::{Failure, Platform, output};
use trawl_view::table::{age, bytes, or_dash};

/// Field manager of changes.
const FIELD_MANAGER: &str = "trawlctl";

/// Arms or disarms the policy.
pub async fn arm(cluster_args: &ClusterArgs, name: &str, armed: bool) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let policy: CapturePolicy = resource::get(&cluster, name).await?;
    let (client, namespace) = (cluster.client, cluster.namespace);
    let word = if armed { "armed" } else { "disarmed" };
    if policy.spec.armed == armed {
        return output::line(&format!("{}/{name} is {word} already", CapturePolicy::PREFIX));
    }
    let policies: Api<CapturePolicy> = Api::namespaced(client, &namespace);
    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.into()),
        ..PatchParams::default()
    };
    // Fails for a policy that was created under the same name meanwhile.
    let patch = json!({"metadata": {"uid": policy.uid()}, "spec": {"armed": armed}});
    let done = retrying(async || policies.patch(name, &params, &Patch::Merge(&patch)).await).await;
    done.map_err(|error| api_failure(&format!("policy \"{name}\" was not {word}"), &namespace, &error))?;
    output::line(&format!("{}/{name} {word}", CapturePolicy::PREFIX))
}

/// The phase, unless it is of an older spec.
pub fn current_phase(policy: &CapturePolicy) -> Option<PolicyPhase> {
    policy
        .status
        .as_ref()
        .filter(|status| status.observed_generation == policy.metadata.generation)?
        .phase
}

/// The word for a problem in the list: its kind, unless the reason of a condition says more.
fn label<'a>(policy: &'a CapturePolicy, problem: &Problem) -> &'a str {
    let condition = match problem.kind {
        Kind::LimitReached => find(policy.conditions(), ConditionType::WithinRateLimit),
        Kind::ArchiveFailing => find(policy.conditions(), ConditionType::FlowsArchived),
        _ => None,
    };
    condition.map_or(problem.kind.as_str(), |condition| &condition.reason)
}

impl Printable for CapturePolicy {
    const SINGULAR: &'static str = "policy";
    const PREFIX: &'static str = "capturepolicy.trawl.cloud";
    const COLUMNS: &'static [&'static str] = &[
        "NAME",
        "ARMED",
        "TRIGGER",
        "TAP",
        "PHASE",
        "CAPTURES",
        "ACTIVE",
        "LAST TRIGGER",
        "AGE",
        WARNING_COLUMN,
    ];
    const WIDE_COLUMNS: &'static [&'static str] =
        &["DUPLICATE", "RATE LIMITED", "FAILED", "LAST CAPTURE", "COOLDOWN"];

    fn row(&self, now: Timestamp) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let decisions = status.decisions;
        let warnings: Vec<_> = of_policy(self)
            .iter()
            .map(|problem| label(self, problem))
            .collect();
        vec![
            self.name_any(),
            self.spec.armed.to_string(),
            self.spec.trigger.type_.to_string(),
            self.spec.tap_ref.name.clone(),
            or_dash(status.phase),
            or_dash(status.total_captures),
            or_dash(status.active_captures),
            or_dash(status.last_trigger_time.map(|time| age(time.0, now))),
            or_dash(self.creation_timestamp().map(|time| age(time.0, now))),
            or_dash(Some(warnings.join(",")).filter(|text| !text.is_empty())),
            or_dash(decisions.map(|d| d.duplicate)),
            or_dash(decisions.map(|d| d.rate_limited)),
            or_dash(decisions.map(|d| d.failed)),
            or_dash(status.last_capture_ref.map(|capture| capture.name)),
            or_dash(decisions.map(|d| d.cooldown)),
        ]
    }

    fn describe(&self, platform: Platform, now: Timestamp) -> Description {
        let mut description = Description::new(now);
        let (spec, status) = (&self.spec, self.status.clone().unwrap_or_default());
        description
            .field("Name", self.name_any())
            .of_cluster(platform, "Namespace", self.namespace())
            .field("Armed", spec.armed)
            .optional("Phase", status.phase)
            .field("Tap", &spec.tap_ref.name)
            .of_cluster(platform, "Proof", Some(trawl_policy::drill::describe(self)))
            .of_cluster(
                platform,
                "Drill every",
                self.annotations().get(trawl_api::names::DRILL_EVERY_ANNOTATION),
            );
        description.problems(&of_policy(self), platform);
        trigger(&mut description, self);
        let share =
            |most: Option<i32>| most.map_or("no separate limit".into(), |most| format!("{most} an hour"));
        let filter = spec.capture.filter_template.clone();
        description
            .section("Capture")
            .field("Archive", archive(self))
            .field("Duration", &spec.capture.duration)
            .field("Pre-trigger", spec.capture.effective_pre_trigger())
            .optional(
                "Whole flow",
                spec.trigger
                    .suricata_alert
                    .as_ref()
                    .map(|_| spec.capture.whole_flow.unwrap_or(true)),
            )
            .field("Max size", &spec.capture.max_size)
            .field("Filter", filter.unwrap_or_else(|| "none: everything".into()))
            .optional("Retention", spec.retention.clone())
            .field(
                "At most",
                format!("{} an hour", spec.rate_limit.max_captures_per_hour),
            )
            .field("Per rule", share(spec.rate_limit.max_captures_per_rule))
            .field("Per source", share(spec.rate_limit.max_captures_per_source))
            .field("Cooldown", &spec.rate_limit.cooldown);
        description
            .section("So far")
            .optional("Captures", status.total_captures)
            .optional("Active", status.active_captures)
            .time("Last trigger", &status.last_trigger_time)
            .optional(
                "Last capture",
                status.last_capture_ref.map(|capture| capture.name),
            );
        if let Some(d) = status.decisions {
            description
                .field("Matched", d.matched)
                .field("Not matched", d.not_matched)
                .field("Duplicate", d.duplicate)
                .field("In cooldown", d.cooldown)
                .field("Rate limited", d.rate_limited)
                .field("Archive only", d.archive_only)
                .field("Failed", d.failed);
        }
        description.conditions(&status.conditions, self.metadata.generation);
        description
    }
}

fn archive(policy: &CapturePolicy) -> String {
    let spec = &policy.spec;
    let size = bytes(spec.effective_max_flow_bytes().into());
    match (spec.archives_flows(), spec.creates_jobs()) {
        (false, _) => "off".into(),
        (true, true) => format!("up to {size} of the flow of every matching event"),
        (true, false) => format!("up to {size} of the flow of every matching event; no jobs are created"),
    }
}

fn trigger(description: &mut Description, policy: &CapturePolicy) {
    let trigger = &policy.spec.trigger;
    description.section("Trigger").field("Type", trigger.type_);
    let list = |values: Vec<String>, all: &str| match values.is_empty() {
        true => all.to_owned(),
        false => values.join(", "),
    };
    match (trigger.type_, &trigger.suricata_alert, &trigger.hubble_drop) {
        (TriggerType::SuricataAlert, Some(alert), _) => {
            let numbers = |values: &[i32]| values.iter().map(ToString::to_string).collect();
            let rules = alert.rule_ids.iter().map(ToString::to_string).collect();
            description
                .field("Severities", list(numbers(&alert.severities), "-"))
                .field("Rules", list(rules, "all"))
                .field("Categories", list(alert.categories.clone(), "all"));
        }
        (TriggerType::HubbleDrop, _, Some(drop)) => {
            description
                .field("Reasons", list(drop.reasons.clone(), "-"))
                .field("Namespaces", list(drop.source_namespaces.clone(), "all"));
            if let Some(threshold) = &drop.threshold {
                description.field(
                    "Threshold",
                    format!("{} within {}", threshold.count, threshold.window),
                );
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resource::tests::assert_columns;

    #[test]
    fn archive_warns_unless_it_is_known_to_keep_every_flow() {
        let mut policy: CapturePolicy =
            serde_json::from_value(trawl_fixtures::cases::sample("capturepolicy-suricata")).unwrap();
        for (status, reason, count) in [
            ("True", "FlowsArchived", 0),
            ("True", "FlowsLost", 1),
            ("Unknown", "ArchiveUnknown", 1),
        ] {
            let condition = json!({"type": "FlowsArchived", "status": status, "reason": reason, "message": "",
                "lastTransitionTime": "2026-03-01T12:00:00Z"});
            policy.status =
                serde_json::from_value(json!({"phase": "Armed", "conditions": [condition]})).unwrap();
            assert_eq!(of_policy(&policy).len(), count, "{reason}");
        }
    }

    #[test]
    fn list_and_description_warn_of_missing_packets() {
        let condition = |type_, reason, message| {
            json!({"type": type_, "status": "False", "reason": reason, "message": message,
                "lastTransitionTime": "2026-03-01T12:00:00Z"})
        };
        let mut policy: CapturePolicy = serde_saphyr::from_str(include_str!(
            "../../../../deploy/samples/capturepolicy-suricata.yaml"
        ))
        .unwrap();
        let conditions = [
            condition("HistorySufficient", "HistoryTooShort", "only 1.6 s"),
            condition("CapturesComplete", "CapturesIncomplete", "missing in 1 of 2"),
        ];
        policy.status = serde_json::from_value(json!({"phase": "Armed", "conditions": conditions})).unwrap();
        let (now, column) = (Timestamp::now(), CapturePolicy::COLUMNS.len() - 1);
        assert_eq!(policy.row(now)[column], "CapturesIncomplete,HistoryTooShort");
        let text = policy.describe(Platform::Cluster, now).text();
        let warned = Vec::from_iter(
            text.lines()
                .filter_map(|line| line.strip_prefix("Warning:")?.rsplit(": ").next()),
        );
        assert_eq!(warned, ["missing in 1 of 2", "only 1.6 s"]);
        policy.spec.armed = false;
        assert_eq!(policy.row(now)[column], "-");
    }

    #[test]
    fn policy_without_status_shows_dashes() {
        let policy: CapturePolicy = serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CapturePolicy",
            "metadata": {"name": "p", "creationTimestamp": "2026-03-01T12:00:00Z"},
            "spec": {"tapRef": {"name": "t"}, "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [1, 2]}},
                "capture": {"duration": "5m", "maxSize": "100Mi"},
                "rateLimit": {"maxCapturesPerHour": 10, "cooldown": "1m"}},
        }))
        .expect("policy");
        let cells = [
            "p",
            "false",
            "SuricataAlert",
            "t",
            "-",
            "-",
            "-",
            "-",
            "30s",
            "-",
            "-",
            "-",
            "-",
            "-",
            "-",
        ];
        assert_columns(&policy, &cells);
        let text = policy.describe(Platform::Cluster, Timestamp::now()).text();
        assert!(
            text.contains("Severities:      1, 2") && text.contains("At most:         10 an hour"),
            "{text}"
        );
    }

    #[test]
    fn list_and_description_warn_of_each_limit() {
        let (now, column) = (Timestamp::now(), CapturePolicy::COLUMNS.len() - 1);
        for (policy, reason) in trawl_testbed::reports::limited_policies()
            .iter()
            .zip(["RateLimited", "ShareLimited"])
        {
            assert_eq!(policy.row(now)[column], reason);
            let text =
                Vec::from_iter(policy.describe(Platform::Cluster, now).text().split_whitespace()).join(" ");
            for words in [
                ": <limit> is reached Effect: some",
                "Per rule: 3 an hour Per source: 5 an hour",
                "Whole flow: true",
            ] {
                assert!(text.contains(words), "{text}");
            }
        }
    }
}

//! `trawlctl capture list`.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::ListParams;
use kube::core::Request;
use kube::{Client, Resource, ResourceExt};
use serde::Deserialize;
use serde_json::{Value, json};
use trawl_api::conditions::{ConditionStatus, find};
use trawl_api::names::REQUESTER_ANNOTATION;
use trawl_api::{CaptureJob, CaptureJobStatus, ConditionType, Reason};
use trawl_artifact::verdict::Finding;
use trawl_search::answer::PacketIndex;

use crate::Failure;
use crate::cli::{CaptureListArgs, ClusterArgs, Format};
use crate::connect::{Cluster, Connected, connect};
use crate::resource::{print_list, selected};
use crate::search::packets::{CaptureState, Captures};

/// Lists the captures that the filters select.
pub async fn list(cluster_args: &ClusterArgs, args: &CaptureListArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let Connected {
        client, namespace, ..
    } = &cluster;
    let fields = args.field_selector();
    let found = match args.list.output {
        None | Some(Format::Name | Format::Wide) => summaries(client, namespace, &fields).await,
        _ => selected(client, namespace, &fields).await,
    };
    print_list(found, &args.list, &cluster).await
}

/// The condition that a list shows as the warning of a capture.
pub fn list_warning(status: &CaptureJobStatus) -> Option<&Condition> {
    let mirror = find(&status.conditions, ConditionType::MirrorComplete);
    status
        .content_warning()
        .or(mirror.filter(|mirror| mirror.reason == Reason::MirrorOversubscribed.as_str()))
}

/// A `Table` of `meta.k8s.io/v1`, or the list that the sensors of this machine send instead.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Table {
    items: Option<Vec<CaptureJob>>,
    #[serde(default)]
    column_definitions: Vec<Column>,
    rows: Option<Vec<Row>>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
}

#[derive(Deserialize)]
struct Row {
    cells: Vec<Value>,
}

/// Jobs with only the fields of their printer columns. Whole ones are forty times as large, and take the API server ten
/// times as long.
pub async fn summaries(client: &Client, namespace: &str, fields: &str) -> kube::Result<Vec<CaptureJob>> {
    let mut table = table(client, namespace, fields).await?;
    table.items.take().map_or_else(|| table.summaries(), Ok)
}

/// The states of at least the captures that `index` names. `None` if `index` names none, or the list fails.
pub async fn states(cluster: &Cluster, index: &PacketIndex) -> Option<Captures> {
    let named = index
        .values()
        .flat_map(|stored| stored.captures.iter().chain(&stored.joined));
    let names = BTreeSet::from_iter(named.map(|name| name.as_str().to_owned()));
    names.first()?;
    let jobs = match cluster.local() {
        Some(local) => {
            let count = names.len();
            let jobs = local.jobs(&Vec::from_iter(names)).await.ok()?;
            // The captures of a sensor that does not answer would count as deleted.
            if jobs.len() < count && !local.unavailable().await.is_empty() {
                return None;
            }
            serde_json::from_value(jobs.into()).ok()?
        }
        None => summaries(&cluster.client().await.ok()?, &cluster.namespace, "")
            .await
            .ok()?,
    };
    let state = |job: CaptureJob| (job.name_any(), CaptureState::of(&job.status.unwrap_or_default()));
    Some(jobs.into_iter().map(state).collect())
}

async fn table(client: &Client, namespace: &str, fields: &str) -> kube::Result<Table> {
    let path = CaptureJob::url_path(&(), Some(namespace));
    let request = Request::new(path).list(&ListParams::default().fields(fields));
    let uri = request.map_err(kube::Error::BuildRequest)?.uri().to_string();
    let request = http::Request::get(uri + "&includeObject=None")
        .header(
            http::header::ACCEPT,
            "application/json;as=Table;v=v1;g=meta.k8s.io",
        )
        .body(Vec::new());
    client.request(request.map_err(kube::Error::HttpError)?).await
}

impl Table {
    fn summaries(&self) -> kube::Result<Vec<CaptureJob>> {
        let rows = self.rows.iter().flatten();
        rows.map(|row| self.summary(row))
            .collect::<Result<_, _>>()
            .map_err(kube::Error::SerdeError)
    }

    fn summary(&self, row: &Row) -> serde_json::Result<CaptureJob> {
        let cell = |name| {
            let mut columns = self.column_definitions.iter();
            row.cells.get(columns.position(|column| column.name == name)?)
        };
        let conditions = [
            ("Event", ConditionType::EventCaptured),
            ("Window", ConditionType::WindowCovered),
            ("Mirror", ConditionType::MirrorComplete),
        ];
        let conditions = conditions.into_iter().filter_map(|(column, type_)| {
            Some(condition(
                type_,
                cell(column)?.as_str().filter(|text| !text.is_empty())?,
            ))
        });
        let text = |name| cell(name).and_then(Value::as_str);
        let annotations = text("Requester").map(|user| json!({REQUESTER_ANNOTATION: user}));
        // The other fields of these two are required, and not shown.
        let result =
            text("Stop").map(|stop| json!({"stopReason": stop, "outcome": "Succeeded", "exitCode": 0}));
        let failure = text("Reason")
            .map(|reason| json!({"reason": reason, "message": "", "failedPhase": "Pending", "attempts": 0}));
        serde_json::from_value(json!({
            "metadata": {"name": cell("Name"), "creationTimestamp": cell("Created"), "annotations": annotations},
            "spec": {
                "requestType": cell("Type"), "tapRef": {"name": cell("Tap")}, "targetNode": cell("Node"),
                // Required, and not shown.
                "duration": "1s", "maxSize": "1Mi",
            },
            "status": {"phase": cell("Phase"), "sizeBytes": cell("Size"), "retentionDeadline": cell("Expires"),
                "packetCount": cell("Packets"), "sha256": cell("SHA256"), "runnerResult": result, "failure": failure,
                "conditions": Vec::from_iter(conditions)},
        }))
    }
}

/// The condition of which a column has only the reason.
fn condition(type_: ConditionType, reason: &str) -> Value {
    let status = match Finding::from_wire(reason).map(Finding::is_captured) {
        Some(Some(true)) => ConditionStatus::True,
        Some(None) => ConditionStatus::Unknown,
        None if reason == type_.as_str() => ConditionStatus::True,
        None if reason == Reason::NotMeasured.as_str() => ConditionStatus::Unknown,
        _ => ConditionStatus::False,
    };
    json!({
        "type": type_.as_str(), "status": status.as_str(), "reason": reason,
        // Required, and not shown.
        "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resource::Printable;

    #[test]
    fn list_warns_when_the_switch_lost_frames() {
        let names = ["Name", "Type", "Tap", "Mirror"].map(|name| json!({"name": name}));
        let table: Table = serde_json::from_value(json!({"columnDefinitions": names})).unwrap();
        for (reason, warns) in [
            ("MirrorOversubscribed", true),
            ("MirrorComplete", false),
            ("NotMeasured", false),
        ] {
            let cells = ["j", "Manual", "t", reason].map(Value::from).into();
            let row = table
                .summary(&Row { cells })
                .unwrap()
                .row(jiff::Timestamp::UNIX_EPOCH);
            assert_eq!(row.iter().any(|cell| cell == reason), warns, "{reason}");
        }
    }

    #[test]
    fn list_warns_of_captures_that_lack_packets() {
        let names = ["Name", "Type", "Tap", "Event", "Window"].map(|name| json!({"name": name}));
        let table: Table = serde_json::from_value(json!({"columnDefinitions": names})).unwrap();
        let column = CaptureJob::COLUMNS
            .iter()
            .position(|name| *name == "WARNING")
            .unwrap();
        for (event, window, shown) in [
            (Some("FlowNotOnTap"), None, "FlowNotOnTap"),
            (Some("NotChecked"), None, "NotChecked"),
            (None, Some("StartedLate"), "StartedLate"),
            (Some("TriggerPacketFound"), None, "-"),
            (Some("TriggerPacketFound"), Some("LinkDown"), "LinkDown"),
            (None, None, "-"),
        ] {
            let cells = vec![
                json!("j"),
                json!("Policy"),
                json!("t"),
                json!(event),
                json!(window),
            ];
            let job = table.summary(&Row { cells }).unwrap();
            assert_eq!(job.row(jiff::Timestamp::UNIX_EPOCH)[column], shown);
        }
        assert_eq!(
            condition(ConditionType::EventCaptured, "NotChecked")["status"],
            "Unknown"
        );
    }
}

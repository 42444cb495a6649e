//! `trawlctl capture list`.

use kube::api::ListParams;
use kube::core::Request;
use kube::{Client, Resource};
use serde::Deserialize;
use serde_json::{Value, json};
use trawl_api::conditions::ConditionStatus;
use trawl_api::{CaptureJob, ConditionType, Reason};
use trawl_artifact::verdict::Finding;

use crate::Failure;
use crate::cli::{CaptureListArgs, ClusterArgs, Format};
use crate::connect::connect;
use crate::resource::{print_list, selected};

/// Lists the captures that the filters select.
pub async fn list(cluster_args: &ClusterArgs, args: &CaptureListArgs) -> Result<(), Failure> {
    let (client, namespace) = connect(cluster_args).await?;
    let fields = args.field_selector();
    let found = match args.list.output {
        None | Some(Format::Name) => summaries(&client, &namespace, &fields).await,
        _ => selected(&client, &namespace, &fields).await,
    };
    print_list(found, &args.list, &namespace)
}

/// A `Table` of `meta.k8s.io/v1`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Table {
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
    let path = CaptureJob::url_path(&(), Some(namespace));
    let request = Request::new(path).list(&ListParams::default().fields(fields));
    let uri = request.map_err(kube::Error::BuildRequest)?.uri().to_string();
    let request = http::Request::get(uri + "&includeObject=None")
        .header(
            http::header::ACCEPT,
            "application/json;as=Table;v=v1;g=meta.k8s.io",
        )
        .body(Vec::new());
    let table: Table = client.request(request.map_err(kube::Error::HttpError)?).await?;
    let rows = table.rows.iter().flatten();
    rows.map(|row| table.summary(row))
        .collect::<Result<_, _>>()
        .map_err(kube::Error::SerdeError)
}

impl Table {
    fn summary(&self, row: &Row) -> serde_json::Result<CaptureJob> {
        let cell = |name| {
            let mut columns = self.column_definitions.iter();
            row.cells.get(columns.position(|column| column.name == name)?)
        };
        let conditions = [
            ("Event", ConditionType::EventCaptured),
            ("Window", ConditionType::WindowCovered),
        ];
        let conditions = conditions.into_iter().filter_map(|(column, type_)| {
            Some(condition(
                type_,
                cell(column)?.as_str().filter(|text| !text.is_empty())?,
            ))
        });
        serde_json::from_value(json!({
            "metadata": {"name": cell("Name"), "creationTimestamp": cell("Created")},
            "spec": {
                "requestType": cell("Type"), "tapRef": {"name": cell("Tap")}, "targetNode": cell("Node"),
                // Required, and not shown.
                "duration": "1s", "maxSize": "1Mi",
            },
            "status": {"phase": cell("Phase"), "sizeBytes": cell("Size"), "retentionDeadline": cell("Expires"),
                "conditions": Vec::from_iter(conditions)},
        }))
    }
}

/// The condition of which a column has only the reason.
fn condition(type_: ConditionType, reason: &str) -> Value {
    let status = match Finding::from_wire(reason).map(Finding::is_captured) {
        Some(Some(true)) => ConditionStatus::True,
        Some(None) => ConditionStatus::Unknown,
        None if reason == Reason::WindowCovered.as_str() => ConditionStatus::True,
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

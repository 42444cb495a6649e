//! `trawlctl capture list`.

use kube::api::ListParams;
use kube::core::Request;
use kube::{Client, Resource};
use serde::Deserialize;
use serde_json::{Value, json};
use trawl_api::CaptureJob;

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
    let summary = |row: &Row| {
        let cell = |name| {
            row.cells.get(
                table
                    .column_definitions
                    .iter()
                    .position(|column| column.name == name)?,
            )
        };
        serde_json::from_value(json!({
            "metadata": {"name": cell("Name"), "creationTimestamp": cell("Created")},
            "spec": {
                "requestType": cell("Type"), "tapRef": {"name": cell("Tap")}, "targetNode": cell("Node"),
                // Required, and not shown.
                "duration": "1s", "maxSize": "1Mi",
            },
            "status": {"phase": cell("Phase"), "sizeBytes": cell("Size"), "retentionDeadline": cell("Expires")},
        }))
    };
    let rows = table.rows.iter().flatten();
    rows.map(summary)
        .collect::<Result<_, _>>()
        .map_err(kube::Error::SerdeError)
}

//! `list` and `describe` of every kind, with all formats of `-o`.

mod description;

pub use description::Description;

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use trawl_api::NetworkTap;
use trawl_view::table;

use crate::cli::{ClusterArgs, Format, ListArgs, NameArgs};
use crate::connect::{Connected, api_failure, connect};
use crate::{Failure, Platform, output};

/// Objects in one response of the API server.
const PAGE: u32 = 500;
/// The head of the column that is printed last, also with `-o wide`.
pub const WARNING_COLUMN: &str = "WARNING";

/// A kind that can be listed and described.
pub trait Printable:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
    /// Singular name, which is also the subcommand.
    const SINGULAR: &'static str;
    /// What precedes the name in `-o name`, as kubectl writes it.
    const PREFIX: &'static str;
    /// Heads of the columns, and of those that `-o wide` adds.
    const COLUMNS: &'static [&'static str];
    const WIDE_COLUMNS: &'static [&'static str];
    /// The columns that say nothing on one machine.
    const CLUSTER_COLUMNS: &'static [&'static str] = &[];

    /// One cell for each column, those of `wide` last.
    fn row(&self, now: Timestamp) -> Vec<String>;

    /// The object in full.
    fn describe(&self, platform: Platform, now: Timestamp) -> Description;

    /// The kind and the name, for a message that confirms a change.
    fn reference(platform: Platform, name: &str) -> String {
        match platform {
            Platform::Cluster => format!("{}/{name}", Self::PREFIX),
            Platform::Machine => format!("{} {name}", Self::SINGULAR),
        }
    }
}

/// Lists the objects of the namespace.
pub async fn list<K: Printable>(cluster_args: &ClusterArgs, args: &ListArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    print_list(
        all::<K>(&cluster.client, &cluster.namespace).await,
        args,
        &cluster,
    )
    .await
}

/// Prints the result of a list request, oldest first.
pub async fn print_list<K: Printable>(
    found: kube::Result<Vec<K>>,
    args: &ListArgs,
    cluster: &Connected,
) -> Result<(), Failure> {
    let what = format!("cannot list {}s", K::SINGULAR);
    let mut found = found.map_err(|error| api_failure(&what, &cluster.namespace, &error))?;
    let lacking = unlisted_sensors::<K>(cluster).await;
    output::warn(
        lacking
            .iter()
            .map(|problem| format!("the list is incomplete: {problem}")),
    );
    found.sort_by_cached_key(|object| (object.creation_timestamp().map(|t| t.0), object.name_any()));
    match args.output {
        Some(Format::Json) => output::json(&output::list(&found)),
        Some(Format::Yaml) => output::yaml(&output::list(&found)),
        Some(Format::Name) => found.iter().try_for_each(print_name),
        _ if found.is_empty() => {
            eprintln!("No {}s {}.", K::SINGULAR, cluster.location());
            Ok(())
        }
        format => output::line(&rows(&found, cluster.platform(), format == Some(Format::Wide))),
    }
}

/// Why a list of this kind lacks the objects of some sensors of this machine.
async fn unlisted_sensors<K: Printable>(cluster: &Connected) -> Vec<String> {
    match &cluster.local {
        // The tap of a stopped sensor is listed, with the problem in its status.
        Some(local) if K::SINGULAR != NetworkTap::SINGULAR => local.unavailable().await,
        _ => Vec::new(),
    }
}

/// Shows one object in full, or in the format of `-o`.
pub async fn describe<K: Printable>(cluster_args: &ClusterArgs, args: &NameArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let object = get::<K>(&cluster, &args.name).await?;
    match args.output {
        Some(Format::Json) => output::json(&object),
        Some(Format::Yaml) => output::yaml(&object),
        Some(Format::Name) => print_name(&object),
        Some(Format::Wide) => output::line(&rows(&[object], cluster.platform(), true)),
        None => output::line(&object.describe(cluster.platform(), Timestamp::now()).text()),
    }
}

/// Reads one object.
pub async fn get<K: Printable>(cluster: &Connected, name: &str) -> Result<K, Failure> {
    let api: Api<K> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    match api.get_opt(name).await {
        Ok(Some(object)) => Ok(object),
        Ok(None) => {
            let (kind, prefix) = (K::SINGULAR, cluster.command_prefix());
            Err(match unlisted_sensors::<K>(cluster).await.first() {
                Some(problem) => Failure::new(format!(
                    "no running sensor has the {kind} \"{name}\", and {problem}"
                )),
                None => Failure::new(format!("there is no {kind} \"{name}\" {}", cluster.location()))
                    .hint(format!("list them: {prefix} {kind} list")),
            })
        }
        Err(error) => Err(api_failure(
            &format!("cannot read the {}", K::SINGULAR),
            &cluster.namespace,
            &error,
        )),
    }
}

/// All objects of a namespace, page by page.
pub async fn all<K: Printable>(client: &Client, namespace: &str) -> Result<Vec<K>, kube::Error> {
    selected(client, namespace, "").await
}

/// The objects that a field selector matches. The API server answers a list without a limit from its cache, and decodes
/// each object of a page anew from etcd.
pub async fn selected<K: Printable>(
    client: &Client,
    namespace: &str,
    fields: &str,
) -> Result<Vec<K>, kube::Error> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    Ok(api.list(&ListParams::default().fields(fields)).await?.items)
}

/// Visits all objects, with one page in memory at a time.
pub async fn for_each<K: Printable>(
    client: &Client,
    namespace: &str,
    mut visit: impl FnMut(K),
) -> Result<(), kube::Error> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let mut page = ListParams::default().limit(PAGE);
    loop {
        let list = api.list(&page).await?;
        list.items.into_iter().for_each(&mut visit);
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(()),
        }
    }
}

/// Prints `prefix/name`.
pub fn print_name<K: Printable>(object: &K) -> Result<(), Failure> {
    output::line(&format!("{}/{}", K::PREFIX, object.name_any()))
}

fn rows<K: Printable>(objects: &[K], platform: Platform, wide: bool) -> String {
    let now = Timestamp::now();
    let mut head: Vec<&str> = K::COLUMNS
        .iter()
        .chain(K::WIDE_COLUMNS.iter().filter(|_| wide))
        .copied()
        .collect();
    // Scripts count the columns of `-o wide`, so the warning stays behind them.
    let warning = head
        .iter()
        .position(|name| *name == WARNING_COLUMN)
        .unwrap_or(head.len() - 1);
    head[warning..].rotate_left(1);
    let is_shown = |name: &&str| platform.is_cluster() || !K::CLUSTER_COLUMNS.contains(name);
    let rows: Vec<Vec<String>> = objects
        .iter()
        .map(|object| {
            let mut row = object.row(now);
            row.truncate(head.len());
            row[warning..].rotate_left(1);
            let cells = row.into_iter().zip(&head);
            cells
                .filter_map(|(cell, name)| is_shown(name).then_some(cell))
                .collect()
        })
        .collect();
    head.retain(is_shown);
    table::render(&head, &rows)
}

#[cfg(test)]
pub mod tests {
    use super::*;

    #[test]
    fn warning_is_the_last_column_also_of_wide_lists() {
        let sample = include_str!("../../../../deploy/samples/capturepolicy-suricata.yaml");
        let policies: [trawl_api::CapturePolicy; 1] = [serde_saphyr::from_str(sample).expect("sample")];
        for (wide, before) in [(false, "AGE"), (true, "COOLDOWN")] {
            let table = rows(&policies, Platform::Cluster, wide);
            let head: Vec<_> = table.lines().next().expect("head").split_whitespace().collect();
            assert!(head.ends_with(&[before, "WARNING"]), "{table}");
        }
    }

    /// Asserts the cells of all columns.
    pub fn assert_columns<K: Printable>(object: &K, cells: &[&str]) {
        let now = "2026-03-01T12:00:30Z".parse().expect("time");
        assert_eq!(object.row(now), cells);
        assert_eq!(cells.len(), K::COLUMNS.len() + K::WIDE_COLUMNS.len());
    }
}

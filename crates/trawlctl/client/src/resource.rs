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
use trawl_view::table;

use crate::cli::{ClusterArgs, Format, ListArgs, NameArgs};
use crate::connect::{Connected, api_failure, connect, place, program};
use crate::{Failure, output};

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

    /// One cell for each column, those of `wide` last.
    fn row(&self, now: Timestamp) -> Vec<String>;

    /// The object in full.
    fn describe(&self, now: Timestamp) -> Description;
}

/// Lists the objects of the namespace.
pub async fn list<K: Printable>(cluster_args: &ClusterArgs, args: &ListArgs) -> Result<(), Failure> {
    let Connected { client, namespace } = connect(cluster_args).await?;
    print_list(all::<K>(&client, &namespace).await, args, &namespace)
}

/// Prints the result of a list request, oldest first.
pub fn print_list<K: Printable>(
    found: kube::Result<Vec<K>>,
    args: &ListArgs,
    namespace: &str,
) -> Result<(), Failure> {
    let what = format!("cannot list {}s", K::SINGULAR);
    let mut found = found.map_err(|error| api_failure(&what, namespace, &error))?;
    found.sort_by_cached_key(|object| (object.creation_timestamp().map(|t| t.0), object.name_any()));
    match args.output {
        Some(Format::Json) => output::json(&output::list(&found)),
        Some(Format::Yaml) => output::yaml(&output::list(&found)),
        Some(Format::Name) => found.iter().try_for_each(print_name),
        _ if found.is_empty() => {
            eprintln!("No {}s {}.", K::SINGULAR, place(namespace));
            Ok(())
        }
        format => output::line(&rows(&found, format == Some(Format::Wide))),
    }
}

/// Shows one object in full, or in the format of `-o`.
pub async fn describe<K: Printable>(cluster_args: &ClusterArgs, args: &NameArgs) -> Result<(), Failure> {
    let Connected { client, namespace } = connect(cluster_args).await?;
    let object = get::<K>(&client, &namespace, &args.name).await?;
    match args.output {
        Some(Format::Json) => output::json(&object),
        Some(Format::Yaml) => output::yaml(&object),
        Some(Format::Name) => print_name(&object),
        Some(Format::Wide) => output::line(&rows(&[object], true)),
        None => output::line(&object.describe(Timestamp::now()).text()),
    }
}

/// Reads one object.
pub async fn get<K: Printable>(client: &Client, namespace: &str, name: &str) -> Result<K, Failure> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    match api.get_opt(name).await {
        Ok(Some(object)) => Ok(object),
        Ok(None) => Err(Failure::new(format!(
            "there is no {} \"{name}\" {}",
            K::SINGULAR,
            place(namespace)
        ))
        .hint(format!("list them: {} {} list", program(namespace), K::SINGULAR))),
        Err(error) => Err(api_failure(
            &format!("cannot read the {}", K::SINGULAR),
            namespace,
            &error,
        )),
    }
}

/// All objects of a namespace, page by page.
pub async fn all<K: Printable>(client: &Client, namespace: &str) -> Result<Vec<K>, kube::Error> {
    selected(client, namespace, "").await
}

/// Those that a field selector matches.
pub async fn selected<K: Printable>(
    client: &Client,
    namespace: &str,
    fields: &str,
) -> Result<Vec<K>, kube::Error> {
    let mut found = Vec::new();
    for_each(client, namespace, fields, |object| found.push(object)).await?;
    Ok(found)
}

/// Visits those that a field selector matches, with one page in memory at a time.
pub async fn for_each<K: Printable>(
    client: &Client,
    namespace: &str,
    fields: &str,
    mut visit: impl FnMut(K),
) -> Result<(), kube::Error> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let mut page = ListParams::default().fields(fields).limit(PAGE);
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

fn rows<K: Printable>(objects: &[K], wide: bool) -> String {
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
    let rows: Vec<Vec<String>> = objects
        .iter()
        .map(|object| {
            let mut row = object.row(now);
            row.truncate(head.len());
            row[warning..].rotate_left(1);
            row
        })
        .collect();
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
            let table = rows(&policies, wide);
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

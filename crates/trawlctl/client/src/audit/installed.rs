//! Finds the ledger of the installation in a cluster, and copies it if it is a file in the operator's pod.

use std::fs::File;
use std::io::{BufReader, Seek};
use std::path::Path;
use std::process::Stdio;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use tokio::process::Command;
use trawl_config::admission::Audit;
use trawl_config::installation::CONFIG_MAP;
use trawl_text::clean;

use crate::Failure;
use crate::cli::ClusterArgs;
use crate::connect::{Cluster, api_failure};
use crate::trust::CONFIG_KEY;

const WITHOUT_CLUSTER: &str = "name the ledger with --file, --config, or --endpoint and --bucket";
const ON_ONE_MACHINE: &str = "the sensor logs the user of each download, but no searches: \
    journalctl -u 'trawl-standalone@*' --grep 'capture is downloaded'\n\
    for the ledger of a cluster, give --kubeconfig or --file";

/// The cluster, and the section `audit` of its configuration.
pub async fn configuration(cluster_args: &ClusterArgs) -> Result<(Cluster, Audit), Failure> {
    let cluster = Cluster::load(cluster_args).map_err(|failure| {
        let advice = failure.advice().and_then(|text| text.lines().next());
        let hint = advice.map_or(WITHOUT_CLUSTER.into(), |first| {
            format!("{first}\nor {WITHOUT_CLUSTER}")
        });
        failure.hint(hint)
    })?;
    if cluster.local().is_some() {
        return Err(Failure::usage("one machine has no audit ledger").hint(ON_ONE_MACHINE));
    }
    let namespace = &cluster.namespace;
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client().await?, namespace);
    let map = maps.get(CONFIG_MAP).await.map_err(|error| {
        let what = format!("cannot read the ConfigMap {CONFIG_MAP}, which says where the ledger is");
        let failure = api_failure(&what, namespace, &error);
        match error {
            kube::Error::Api(status) if status.code == 403 => failure.hint(format!(
                "you need the verb get on the ConfigMap {CONFIG_MAP} in namespace {namespace}, which the role \
                 trawl-analyst has\nor {WITHOUT_CLUSTER}"
            )),
            _ => failure,
        }
    })?;
    let text = map.data.unwrap_or_default().remove(CONFIG_KEY);
    let audit = text
        .ok_or_else(|| "it is missing".into())
        .and_then(|text| audit_section(&text));
    let audit = audit.map_err(|problem| {
        Failure::new(format!(
            "cannot read {CONFIG_KEY} in the ConfigMap {CONFIG_MAP}: {problem}"
        ))
        .hint(WITHOUT_CLUSTER)
    })?;
    Ok((cluster, audit))
}

/// Ignores the other sections, which may be of another version of Trawl.
fn audit_section(text: &str) -> Result<Audit, String> {
    #[derive(serde::Deserialize)]
    struct Sections {
        #[serde(default)]
        audit: Audit,
    }
    let value: serde_json::Value = serde_saphyr::from_str(text).map_err(|_| "it is not YAML")?;
    let sections: Sections = serde_json::from_value(value).map_err(|error| error.to_string())?;
    Ok(sections.audit)
}

/// Copies the ledger in `directory` to a temporary file. Only the operator's user can read the original.
pub async fn copy_from_operator(
    cluster_args: &ClusterArgs,
    cluster: &Cluster,
    directory: &str,
) -> Result<File, Failure> {
    let no_copy = |error| Failure::new(format!("cannot keep a temporary copy of the ledger: {error}"));
    let (namespace, path) = (&cluster.namespace, Path::new(directory).join("ledger.jsonl"));
    let mut copy = tempfile::tempfile().map_err(no_copy)?;
    let mut kubectl = Command::new("kubectl");
    if let Some(kubeconfig) = &cluster_args.kubeconfig {
        kubectl.arg("--kubeconfig").arg(kubeconfig);
    }
    kubectl
        .args([
            format!("--context={}", cluster.context),
            format!("--namespace={namespace}"),
        ])
        .args(["exec", "deployment/trawl-operator", "--"])
        .args(["trawl-operator", "audit", "verify", "--print", "--"])
        .arg(&path)
        .stdout(copy.try_clone().map_err(no_copy)?)
        .stderr(Stdio::piped());
    let by_hand = format!(
        "or copy {} from the operator's volume, and give --file",
        path.display()
    );
    let done = async { kubectl.spawn()?.wait_with_output().await };
    let done = done.await.map_err(|error| {
        Failure::new(format!(
            "cannot run kubectl, which reads the ledger in the operator's pod: {error}"
        ))
        .hint(format!("install kubectl, {by_hand}"))
    })?;
    let messages = String::from_utf8_lossy(&done.stderr);
    if !done.status.success() {
        let lines = Vec::from_iter(messages.lines().map(|line| clean(line, 1024)));
        // The operator names the file only after it has tried to verify that.
        if let Some(problem) = lines
            .iter()
            .find(|line| line.contains(&format!("{}: ", path.display())))
        {
            return Err(
                Failure::new(format!("the ledger has failed its verification: {problem}")).hint(format!(
                    "copy {} from the operator's volume, keep it as evidence, and give it as --file",
                    path.display()
                )),
            );
        }
        let failure = Failure::new(format!(
            "cannot read the ledger in the operator's pod: {}",
            lines.join("; ")
        ));
        return Err(match messages.to_lowercase().contains("forbidden") {
            true => failure.hint(format!(
                "you need create on pods/exec, get and list on pods, and get on deployments in namespace {namespace}, \
                 which no role of Trawl has\n{by_hand}"
            )),
            false => failure.hint(format!("check that the operator runs, {by_hand}")),
        });
    }
    // `kubectl exec` can lose the end of a long output and still succeed, and the hash chain does not show a lost end.
    copy.rewind().map_err(no_copy)?;
    let is_whole = trawl_audit::verify_reader(BufReader::new(&copy))
        .is_ok_and(|report| messages.contains(&format!(": {} records, whole", report.records)));
    if !is_whole {
        return Err(Failure::new("kubectl has copied only a part of the ledger")
            .hint(format!("try again, {by_hand}")));
    }
    copy.rewind().map_err(no_copy)?;
    Ok(copy)
}

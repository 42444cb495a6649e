//! Turns `capture create --pod` into a tap, a node and a filter.

use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt};
use trawl_api::{NetworkTap, TapType};

use crate::cli::CreateArgs;
use crate::connect::api_failure;
use crate::output::warn;
use crate::{Failure, resource};

/// Fills in the arguments that `--pod` stands for. It reads the pod with the user's own rights.
pub async fn resolve(args: &mut CreateArgs, client: &Client, namespace: &str) -> Result<(), Failure> {
    let Some(name) = args.pod.clone() else {
        return Ok(());
    };
    let alternative = format!(
        "trawlctl search --pod {name} shows its records, and capture create --for ID gets their packets"
    );
    let pods: Api<Pod> = Api::namespaced(client.clone(), name.namespace.as_str());
    let pod = pods.get(name.name.as_str()).await.map_err(|error| match &error {
        kube::Error::Api(status) if matches!(status.code, 403 | 404) => Failure::new(format!(
            "--pod {name}: {}",
            trawl_text::clean(&status.message, 512)
        ))
        .hint(&alternative),
        _ => api_failure("cannot read the pod", name.namespace.as_str(), &error),
    })?;
    let taps = resource::all::<NetworkTap>(client, namespace).await;
    let taps = taps.map_err(|error| api_failure("cannot list the taps", namespace, &error))?;
    let warning = apply(args, &pod, &taps, Timestamp::now());
    warn(warning.map_err(|problem| Failure::new(format!("--pod {name}: {problem}")))?);
    Ok(())
}

/// Returns a warning, or why the pod cannot be captured.
fn apply(
    args: &mut CreateArgs,
    pod: &Pod,
    taps: &[NetworkTap],
    now: Timestamp,
) -> Result<Option<String>, String> {
    let (spec, status) = (
        pod.spec.clone().unwrap_or_default(),
        pod.status.clone().unwrap_or_default(),
    );
    if spec.host_network == Some(true) {
        return Err(
            "it shares the address of its node (hostNetwork); select its ports with --node and --filter"
                .into(),
        );
    }
    if matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")) {
        return Err(
            "it has ended, and another pod may have its address; use search --pod, and then --for ID".into(),
        );
    }
    let addresses = status
        .pod_ips
        .iter()
        .flatten()
        .filter_map(|own| own.ip.parse::<IpAddr>().ok());
    let hosts = Vec::from_iter(addresses.map(|address| format!("host {address}"))).join(" or ");
    let node = spec
        .node_name
        .filter(|_| !hosts.is_empty())
        .ok_or("it has no address yet; wait until it runs")?;
    let is_mirror =
        |tap: &NetworkTap| tap.metadata.name == args.tap && tap.spec.type_ == TapType::MirrorInterface;
    if !taps.iter().any(is_mirror) {
        let node = args.node.get_or_insert(node);
        args.tap = Some(node_tap(taps, args.tap.as_deref(), node)?);
    }
    args.filter = Some(match args.filter.take().filter(|text| !text.trim().is_empty()) {
        Some(filter) => format!("({hosts}) and ({filter})"),
        None => hosts,
    });
    // Between nodes, most pod networks use VXLAN, Geneve or IP in IP.
    args.tunnels = true;
    let begin = trawl_text::TypedTime::period(args.from, args.to, now, now).0;
    let started = status
        .start_time
        .filter(|started| begin.is_some_and(|begin| begin < started.0));
    Ok(started.map(|started| {
        format!(
            "the pod started at {:.0}; earlier packets with its address belong to another pod",
            started.0
        )
    }))
}

fn node_tap(taps: &[NetworkTap], wanted: Option<&str>, node: &str) -> Result<String, String> {
    let on_node = taps.iter().filter(|tap| {
        let mut targets = tap.status.iter().flat_map(|status| &status.targets);
        tap.spec.type_ == TapType::NodeInterface && targets.any(|target| target.node_name == node)
    });
    let mut names = Vec::from_iter(on_node.map(ResourceExt::name_any));
    names.retain(|name| wanted.is_none_or(|wanted| wanted == name));
    match (names.as_slice(), wanted) {
        ([only], _) => Ok(only.clone()),
        ([], Some(name)) => Err(format!(
            "no tap \"{name}\" runs on the node {node}; see trawlctl tap list"
        )),
        ([], None) => Err(format!(
            "no NodeInterface tap runs on the node {node}; see trawlctl tap list"
        )),
        _ => Err(format!(
            "several taps run on the node {node}; choose one with --tap: {}",
            names.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};
    use serde_json::{Value, json};
    use trawl_testbed::reports::{ago, tap};

    use super::*;

    fn plan(flags: &str, (pointer, value): (&str, Value)) -> Result<(CreateArgs, Option<String>), String> {
        let mut pod = json!({"spec": {"nodeName": "sensor-01", "hostNetwork": false},
            "status": {"phase": "Running", "startTime": ago(60), "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]}});
        *pod.pointer_mut(pointer).unwrap() = value;
        let words = ["create", "--pod", "shop/a"]
            .into_iter()
            .chain(flags.split_whitespace());
        let matches = CreateArgs::augment_args(Command::new("create"))
            .try_get_matches_from(words)
            .unwrap();
        let mut args = CreateArgs::from_arg_matches(&matches).unwrap();
        let mut taps = [tap(json!({})), tap(json!({}))];
        (taps[1].metadata.name, taps[1].spec.type_) = (Some("nodes".into()), TapType::NodeInterface);
        let warning = apply(&mut args, &serde_json::from_value(pod).unwrap(), &taps, ago(0))?;
        Ok((args, warning))
    }

    #[test]
    fn pod_selects_tap_node_and_both_addresses() {
        let running = || ("/status/phase", json!("Running"));
        let (args, warning) = plan("--filter udp --from -30s", running()).unwrap();
        assert!(args.tunnels && warning.is_none());
        assert_eq!(
            [args.tap, args.node, args.filter].map(Option::unwrap),
            ["nodes", "sensor-01", "(host 10.0.0.1 or host fd00::1) and (udp)"]
        );
        assert!(
            plan("--from -5m", running())
                .unwrap()
                .1
                .unwrap()
                .contains("another pod")
        );
    }

    #[test]
    fn refuses_a_pod_without_an_own_address_or_tap() {
        for (pointer, value, words) in [
            ("/spec/hostNetwork", json!(true), "hostNetwork"),
            ("/status/phase", json!("Succeeded"), "has ended"),
            ("/status/podIPs", json!([]), "no address yet"),
            ("/spec/nodeName", json!("other"), "no NodeInterface tap"),
        ] {
            let problem = plan("", (pointer, value)).unwrap_err();
            assert!(problem.contains(words), "{problem}");
        }
    }
}

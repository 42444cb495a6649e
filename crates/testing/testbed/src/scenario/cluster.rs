//! An installation with the component port-mirror, and an appliance as its node.

use std::net::IpAddr;

use anyhow::Result;
use serde_json::{Value, json};
use tempfile::TempDir;
use trawl_api::MirrorProvider::{self, MikroTikRouterOS7, MikroTikRouterOS7SSH};

use super::{Sensor, TIMEOUT, check, eventually, send_numbered};
use crate::command::shell;
use crate::objects::wait_until;
use crate::routeros::{Options, PORT, Profile, StandIn};
use crate::tap::ALERT_PORT;
use crate::traffic::{Sender, frame};

const KUBECTL: &str = "kubectl -n trawl-system";
const SSH_EGRESS: &str = include_str!("../../../../../deploy/samples/routeros_ssh_egress.example.yaml");

pub async fn mirror(address: IpAddr) -> Result<()> {
    let (switch, _directory) = start_switch(address, Vec::new()).await?;
    for (provider, secret) in [
        (MikroTikRouterOS7, "lab-switch"),
        (MikroTikRouterOS7SSH, "core-switch"),
    ] {
        apply_mirror(provider, secret, &["ether1"]).await?;
        let wanted = switch.device().export();
        check(
            &format!("the switch mirrors, by {provider}"),
            wanted == ["switch1 mirror-target=ether24", "ether1 mirror-ingress=true"],
            &wanted,
        )?;
        switch.device().edit(PORT, "ether7", &[("mirror-egress", "true")]);
        kubectl("annotate portmirror span reconcile=now").await?;
        wait_until(
            "drift is repaired",
            TIMEOUT,
            async || Ok(switch.device().export()),
            |found| *found == wanted,
        )
        .await?;
        kubectl("delete portmirror span").await?;
        let left = switch.device().export();
        check(
            "drift is repaired, and a deletion reverts the switch",
            left.is_empty(),
            left,
        )?;
    }
    Ok(())
}

pub async fn policy(sensor: &Sensor) -> Result<()> {
    apply_tap(sensor).await?;
    apply_policy().await?;
    capture_alert(&sensor.link.cable).await
}

pub async fn end_to_end(sensor: &Sensor, address: IpAddr, source: &str) -> Result<()> {
    // The alert comes from a desk on a second port of the switch.
    shell(&format!(
        "ip link add desk type veth peer name desk-port
        for link in {source} desk desk-port; do ip link set $link up promisc on; done"
    ))
    .await?;
    let links = vec![
        ("ether1".into(), source.into()),
        ("ether2".into(), "desk-port".into()),
        ("ether24".into(), sensor.link.cable.clone()),
    ];
    let _switch = start_switch(address, links).await?;
    apply_tap(sensor).await?;
    let pods = kubectl(&format!(
        "get pods --field-selector spec.nodeName={} -o name",
        sensor.node
    ))
    .await?;
    check(
        "the DaemonSet of captured leaves the appliance out",
        !pods.contains("trawl-captured"),
        pods,
    )?;

    let before = capture(sensor, "before").await?;
    check(
        "without a PortMirror a capture has no packets",
        before == 0,
        before,
    )?;
    apply_mirror(MikroTikRouterOS7, "lab-switch", &["ether1", "ether2"]).await?;
    apply_policy().await?;
    capture_alert("desk").await?;
    kubectl("delete portmirror span").await.map(drop)
}

/// With the Secrets of the samples, and the NetworkPolicy for SSH.
async fn start_switch(address: IpAddr, links: Vec<(String, String)>) -> Result<(StandIn, TempDir)> {
    wait_for_installation().await?;
    let options = Options {
        address,
        rest_port: 443,
        ssh_port: 22,
        links,
        ..Options::new(Profile::Crs328, &[])
    };
    let directory = TempDir::new()?;
    let switch = StandIn::start(&options, directory.path()).await?;
    apply_manifest(&switch.sample_secrets().to_string()).await?;
    apply_manifest(&SSH_EGRESS.replace("198.51.100.2", &address.to_string())).await?;
    Ok((switch, directory))
}

async fn wait_for_installation() -> Result<()> {
    let script = format!(
        "{KUBECTL} wait deployment/trawl-{{operator,gateway,worker,mirror}} --for=condition=Available"
    );
    eventually("Trawl is installed", &script).await.map(drop)
}

async fn apply_mirror(provider: MirrorProvider, secret: &str, sources: &[&str]) -> Result<()> {
    let spec = json!({"provider": provider, "deviceRef": {"name": secret}, "sources": sources, "target": "ether24", "direction": "Ingress"});
    apply("PortMirror", "span", spec).await?;
    wait(
        "the PortMirror is Active",
        "portmirror/span",
        "{.status.phase}=Active",
    )
    .await
}

async fn apply_tap(Sensor { node, link }: &Sensor) -> Result<()> {
    wait_for_installation().await?;
    link.connect().await?;
    eventually(
        "the appliance is a node",
        &format!("kubectl wait node/{node} --for=condition=Ready"),
    )
    .await?;
    let selector = json!({"matchLabels": {"kubernetes.io/hostname": node, "trawl.cloud/appliance": "true"}});
    let resources =
        json!({"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "2", "memory": "512Mi"}});
    let spec = json!({"type": "MirrorInterface", "mirrorInterface": {"interface": link.interface, "nodeSelector": selector},
        "analyzers": {"suricata": {"enabled": true, "resources": resources}}, "maxSilence": "24h"});
    apply("NetworkTap", "appliance", spec).await?;
    wait(
        "its tap is Active",
        "networktap/appliance",
        "{.status.phase}=Active",
    )
    .await
}

async fn apply_policy() -> Result<()> {
    let capture = json!({"preTrigger": "60s", "duration": "2s", "filterTemplate": "udp port 9000 or host {{source.ip}}", "maxSize": "50Mi"});
    apply(
        "CapturePolicy",
        "alerts",
        json!({"tapRef": {"name": "appliance"}, "armed": true, "capture": capture, "rateLimit": {"maxCapturesPerHour": 10, "cooldown": "1m"},
            "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [2]}}}),
    )
    .await?;
    wait(
        "the policy is armed",
        "capturepolicy/alerts",
        "{.status.phase}=Armed",
    )
    .await
}

/// Sends numbered packets and then an alert, and finds all of them in the policy's capture.
async fn capture_alert(interface: &str) -> Result<()> {
    let alert = frame(0, ALERT_PORT, 100);
    send_numbered(interface, 2, 500).await?;
    Sender::open(interface)?.send(&alert)?;
    wait(
        "the alert starts a capture",
        "capturepolicy/alerts",
        "{.status.lastCaptureRef}",
    )
    .await?;
    let job = kubectl("get capturepolicy alerts -o jsonpath={.status.lastCaptureRef.name}").await?;
    let file = download_and_verify(&job, "--stream 2 --expect 500").await?;
    check(
        "it has the datagram that raised the alert",
        file.windows(alert.len()).any(|bytes| bytes == alert),
        job,
    )
}

/// Returns the number of packets.
async fn capture(sensor: &Sensor, name: &str) -> Result<u64> {
    let spec = json!({"requestType": "Manual", "tapRef": {"name": "appliance"}, "targetNode": sensor.node, "filter": "udp port 9000",
        "duration": "5s", "maxSize": "50Mi", "retention": "1h"});
    apply("CaptureJob", name, spec).await?;
    wait_for_capture(name).await?;
    Ok(kubectl(&format!(
        "get capturejob {name} -o jsonpath={{.status.packetCount}}"
    ))
    .await?
    .parse()?)
}

async fn wait_for_capture(name: &str) -> Result<()> {
    wait(
        &format!("the capture {name} completes"),
        &format!("capturejob/{name}"),
        "{.status.phase}=Completed",
    )
    .await
}

/// Returns the file, in which no stream may have a gap. `expectations` are further flags of `trawl-traffic verify`.
async fn download_and_verify(job: &str, expectations: &str) -> Result<Vec<u8>> {
    wait_for_capture(job).await?;
    let directory = TempDir::new()?;
    let file = directory.path().join("capture.pcapng").display().to_string();
    shell(&format!(
        "{KUBECTL} create serviceaccount analyst --dry-run=client -o json | {KUBECTL} apply -f -
        {KUBECTL} create rolebinding analyst --role=trawl-analyst --serviceaccount=trawl-system:analyst --dry-run=client -o json | {KUBECTL} apply -f -
        {KUBECTL} create token analyst --audience trawl-artifact-gateway | trawlctl -n trawl-system capture download {job} -o {file} --token-stdin
        trawl-traffic verify {file} >&2
        trawl-traffic verify {file} {expectations} >&2"
    ))
    .await?;
    println!("ok   an analyst downloads it, and no packet is missing");
    Ok(std::fs::read(file)?)
}

/// Fails with the status of the object.
async fn wait(what: &str, object: &str, jsonpath: &str) -> Result<()> {
    let script = format!(
        "{KUBECTL} wait {object} '--for=jsonpath={jsonpath}' || {{ {KUBECTL} get {object} -o jsonpath={{.status}} >&2; false; }}"
    );
    eventually(what, &script).await.map(drop)
}

async fn apply(kind: &str, name: &str, spec: Value) -> Result<()> {
    apply_manifest(&json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string()).await
}

/// Retries, because the webhooks answer a moment after the operator is available.
async fn apply_manifest(manifest: &str) -> Result<()> {
    let apply = async || kubectl(&format!("apply -f - <<'MANIFEST'\n{manifest}\nMANIFEST")).await;
    wait_until("apply", TIMEOUT / 10, apply, |_| true).await.map(drop)
}

async fn kubectl(arguments: &str) -> Result<String> {
    shell(&format!("{KUBECTL} {arguments}")).await
}

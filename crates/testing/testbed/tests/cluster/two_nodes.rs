//! A tap on the own interfaces of two nodes.

use std::net::UdpSocket;

use anyhow::{Result, ensure};
use serde_json::json;
use trawl_api::NetworkTapStatus;
use trawl_api::TapPhase::Degraded;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::objects::{JobRequest, delete_job};
use trawl_testbed::tap::{ALERT_PORT, TestTap};

use crate::support::*;

#[tokio::test]
async fn each_node_is_a_target_and_a_missing_one_is_named() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let first = cluster.node.trim_start_matches("node-");
    let (dev, node) = (
        format!("../../../dev/cluster --name {first}-2"),
        format!("node-{first}-2"),
    );
    let join = format!(
        r#"{dev} join {first}; {dev} load "$TRAWL_IMAGES"/{{captured,sensor,suricata,zeek-stand-in}}.tar >/dev/null
        content=$DATA_DIR; eval "$({dev} env)"; cp -r "$content"/{{rules,scripts}} "$DATA_DIR"
        $TRAWL_KUBECTL -n trawl-system delete pods --field-selector spec.nodeName={node} >/dev/null
        echo "$NODE_IP""#
    );
    let result =
        async { exercise(&cluster, &node, &shell(&join).await?, &format!("{dev} down")).await }.await;
    let pods = format!("-n trawl-system delete pods --force --field-selector spec.nodeName={node}");
    shell(&format!(
        "{dev} down; $TRAWL_KUBECTL delete node {node}; $TRAWL_KUBECTL {pods}"
    ))
    .await?;
    result
}

async fn exercise(cluster: &Cluster, node: &str, address: &str, power_off: &str) -> Result<()> {
    let tap = TestTap::create(cluster, "nodes", |spec| {
        let source =
            json!({"interface": "eth0", "nodeSelector": {"matchLabels": {"kubernetes.io/os": "linux"}}});
        *spec = json!({"type": "NodeInterface", "nodeInterface": source, "analyzers": spec["analyzers"]});
    })
    .await?;
    let counts = |status: NetworkTapStatus| status.ready_targets.zip(status.matched_targets);
    ensure!(counts(tap.wait_active().await?) == Some((2, 2)));
    UdpSocket::bind("0.0.0.0:0")?.send_to(b"alert", (address, ALERT_PORT))?;
    tap.wait_decided(1).await?;

    shell(&format!("$TRAWL_KUBECTL label node {node} trawl.cloud/sensor-")).await?;
    ensure!(
        counts(
            tap.wait_condition(Degraded, "NoEligibleTargets", &format!("sensor=true: {node}"))
                .await?
        ) == Some((1, 2))
    );
    let job = start(
        cluster,
        &JobRequest {
            tap: &tap.name,
            ..request(cluster, Some(FILTER), "1s", "1Mi")
        },
    )
    .await?;
    delete_job(&cluster.client, &complete(cluster, &job).await?).await?;
    shell(&format!(
        "$TRAWL_KUBECTL label node {node} trawl.cloud/sensor=true"
    ))
    .await?;
    tap.wait_active().await?;

    shell(power_off).await?;
    ensure!(
        counts(
            tap.wait_condition(Degraded, "WorkloadUnavailable", &format!("not Ready: {node}"))
                .await?
        ) == Some((1, 2))
    );
    Ok(())
}

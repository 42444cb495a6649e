//! The settings of a tap that change while its pod runs.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::Patch;
use serde_json::{Value, json};
use trawl_api::NetworkTapStatus;
use trawl_api::TapPhase::{Active, Degraded};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::objects::{NAMESPACE, wait_until};
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};

use crate::support::SOON;

/// A ConfigMap with rules or scripts. Deleted when it is dropped.
pub struct LocalContent {
    api: Api<ConfigMap>,
    name: &'static str,
}

impl LocalContent {
    pub async fn create(cluster: &Cluster, name: &'static str, files: Value) -> Result<Self> {
        let api = Api::<ConfigMap>::namespaced(cluster.client.clone(), NAMESPACE);
        let object = serde_json::from_value(json!({"metadata": {"name": name}, "data": files}))?;
        api.create(&Default::default(), &object).await?;
        Ok(Self { api, name })
    }

    pub async fn set(&self, files: Value) -> Result<()> {
        let patch = Patch::Merge(json!({"data": files}));
        self.api.patch(self.name, &Default::default(), &patch).await?;
        Ok(())
    }
}

impl Drop for LocalContent {
    fn drop(&mut self) {
        let script = format!("\"$TRAWL_KUBECTL\" -n {NAMESPACE} delete configmap {}", self.name);
        let _ = std::process::Command::new("sh").args(["-c", &script]).output();
    }
}

fn rule(port: u16) -> String {
    format!("alert udp $HOME_NET any -> $EXTERNAL_NET {port} (msg:\"site\"; dsize:>0; sid:{port};)\n")
}

async fn wait_for_rules(tap: &TestTap<'_>, count: i64) -> Result<NetworkTapStatus> {
    tap.wait(&format!("{count} rules"), |status| {
        let suricata = &status.targets[0].analyzers[0];
        let is_loading = suricata
            .reason
            .as_ref()
            .is_some_and(|reason| reason.contains("loading"));
        status.phase == Some(Active) && suricata.rules_loaded == Some(count) && !is_loading
    })
    .await
}

#[tokio::test]
async fn settings_take_effect_without_a_new_pod_or_a_lost_packet() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::create(&cluster, "tune", |spec| {
        spec["analyzers"]["homeNetworks"] = json!(["192.0.2.0/24"]);
        // A stored packet would raise an alert under the later networks.
        spec["analyzers"]["suricata"]["huntNewRules"] = json!(false);
    })
    .await?;
    tap.wait_active().await?;
    let processes = || anyhow::Ok([tap.pid(Program::Sensor)?, tap.pid(Program::Suricata)?]);
    let (before, traffic) = (processes()?, tap.background_traffic()?);

    tap.update(json!({"suricata": {"configMap": {"name": "tune"}}}))
        .await?;
    tap.wait_condition(Degraded, "ContentStale", "the ConfigMap tune does not exist")
        .await?;
    let content =
        LocalContent::create(&cluster, "tune", json!({"a.rules": rule(7771) + &rule(7772)})).await?;
    wait_for_rules(&tap, 5).await?;
    tap.send(0..1, 7771).await?;
    tap.wait_condition(
        Active,
        "AnalyzersHealthy",
        "almost no traffic is to or from its home networks",
    )
    .await?;

    let suppression = "suppress gen_id 1, sig_id 7772, track by_src, ip 10.9.0.1";
    tap.update(json!({
        "homeNetworks": ["10.9.0.0/24"], "externalNetworks": ["0.0.0.0/0", "::/0"],
        "suricata": {"disabledRules": [1_000_002], "thresholds": [suppression]},
    }))
    .await?;
    wait_for_rules(&tap, 4).await?;

    content.set(json!({"b.rules": "alert nonsense\n"})).await?;
    tap.wait_condition(Active, "AnalyzersHealthy", "skipped 1 rule: b.rules line 1")
        .await?;
    wait_for_rules(&tap, 4).await?;

    content
        .set(json!({"b.rules": "alert nonsense\n".repeat(20)}))
        .await?;
    tap.wait_condition(Degraded, "ContentStale", "invalid rule in b.rules, line 1")
        .await?;
    for port in [ALERT_PORT, 7772, 7771] {
        tap.send(0..1, port).await?;
    }
    tap.wait_observations("signature", 7771, 1).await?;
    assert_eq!(tap.observations("signature")?.len(), 1);

    // The ConfigMap is still rejected, which must hold up neither a mute nor its end.
    for (mutes, is_muted) in [(json!([{"ruleID": 7771}]), true), (Value::Null, false)] {
        tap.update(json!({"suricata": {"mutes": mutes}})).await?;
        tap.wait("the mutes are loaded", |status| {
            status.targets[0].analyzers[0].mutes_digest.is_some() == is_muted
        })
        .await?;
    }

    drop(traffic);
    ensure!(processes()? == before, "the sensor or Suricata was restarted");
    for analyzer in ["Suricata", "Zeek"] {
        let counts = async || {
            let analyzed = tap
                .metric(&format!("analyzer_packets_total{{analyzer=\"{analyzer}\"}}"))
                .await?;
            Ok((analyzed, tap.metric("packets_total").await?))
        };
        wait_until(
            &format!("{analyzer} has had every packet"),
            SOON,
            counts,
            |(analyzed, all)| analyzed == all,
        )
        .await?;
    }
    Ok(())
}

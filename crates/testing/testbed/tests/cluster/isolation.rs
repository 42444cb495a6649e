//! What a compromised analyzer or sensor can reach, tried from inside the pod.

use std::fs;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::objects::NAMESPACE;
use trawl_testbed::privileges::privileges;
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};

#[tokio::test]
async fn analyzer_reaches_its_feed_and_its_logs_and_no_more() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "iso").await?;
    let (pod, worker) = (
        tap.pod().await?,
        fs::read_to_string(tap.volume("worker/address")?)?,
    );
    // Some kernels put tunnel devices into every network namespace.
    let everywhere = shell("unshare -n cat /proc/net/dev").await?;
    for (name, program) in [("suricata", Program::Suricata), ("zeek", Program::Zeek)] {
        let probe = format!(
            "{KUBECTL} exec -i {} -c {name} -- python3 - {worker} <tests/cluster/isolation.py",
            pod.name_any()
        );
        let mut found: Value = serde_json::from_str(&shell(&probe).await?)?;
        let interfaces = found["interfaces"].as_array_mut().context("interfaces")?;
        interfaces.retain(|name| name.as_str().is_none_or(|name| !everywhere.contains(name)));
        let expected = json!({
            "capabilities": [0, 0], "interfaces": ["eth0"], "users": [65533], "secrets": [],
            "feeds": [format!("/etc/{name}/.feed.sock")],
            "writable": ["/tmp", format!("/var/log/{name}")], "api": true, "worker": 401,
        });
        assert_eq!(found, expected);
        let own = privileges(tap.pid(program)?)?;
        ensure!(
            own.capabilities == 0 && own.no_new_privileges && own.filtered && own.read_only_root,
            "{own:?}"
        );
    }
    policy_admits_only_these_containers(&cluster, &pod).await
}

async fn policy_admits_only_these_containers(cluster: &Cluster, real: &Pod) -> Result<()> {
    let pods = Api::<Pod>::namespaced(cluster.client.clone(), NAMESPACE);
    let dry_run = PostParams {
        dry_run: true,
        field_manager: None,
    };
    for (parent, key, value, is_admitted) in [
        ("", "hostname", json!("harmless"), true),
        ("", "shareProcessNamespace", json!(true), false),
        ("", "serviceAccountName", json!("trawl-worker"), false),
        (
            "/containers/0/securityContext/capabilities",
            "add",
            json!(["NET_RAW"]),
            false,
        ),
        (
            "/containers/1/securityContext/capabilities",
            "add",
            json!(["NET_ADMIN"]),
            false,
        ),
        ("/containers/1", "name", json!("other"), false),
        ("/containers/1/volumeMounts/0", "name", json!("socket"), false),
        (
            "/containers/1/volumeMounts/0",
            "name",
            json!("worker-access"),
            false,
        ),
        ("/containers/1/volumeMounts/0", "readOnly", json!(false), false),
    ] {
        let mut spec = json!(real.spec);
        // The exception of the policy is for an analyzer with a veth feed.
        let security = &mut spec["containers"][1]["securityContext"];
        (security["runAsUser"], security["runAsNonRoot"]) = (json!(0), json!(false));
        security["capabilities"]["add"] = json!(["NET_RAW"]);
        spec.pointer_mut(parent).context("parent")?[key] = value;
        let pod = serde_json::from_value(json!({"metadata": {"name": "copy"}, "spec": spec}))?;
        match pods.create(&dry_run, &pod).await {
            Ok(_) => ensure!(is_admitted, "{parent}/{key} was admitted"),
            Err(error) => ensure!(
                !is_admitted && error.to_string().contains("trawl-pods"),
                "{parent}/{key}: {error}"
            ),
        }
    }
    Ok(())
}

#[tokio::test]
async fn worker_takes_only_alerts_of_the_tap_and_node_of_the_token() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let (tap, other) = tokio::try_join!(TestTap::start(&cluster, "own"), TestTap::start(&cluster, "other"))?;
    tap.send(0..1, ALERT_PORT).await?;
    tap.wait_observations("signature", ALERT_PORT, 1).await?;
    let alert = tap.observations("signature")?.remove(0).1;
    let changed = |pointer: &str, value: &str| {
        let mut alert = alert.clone();
        *alert.pointer_mut(pointer).expect("a field") = value.into();
        format!("{alert}\n")
    };
    let new = changed("/id", &"0".repeat(32));
    let read = |tap: &TestTap, path| anyhow::Ok(fs::read_to_string(tap.volume(path)?)?);
    let issue = async |account: &str| {
        shell(&format!(
            "{KUBECTL} create token {account} --audience trawl-worker"
        ))
        .await
    };
    let own = read(&tap, "worker/token")?;
    for (token, batch, response) in [
        ("forged", new.clone(), "401"),
        (
            &read(&tap, "../var/run/secrets/kubernetes.io/serviceaccount/token")?,
            new.clone(),
            "401",
        ),
        (&read(&other, "worker/token")?, new.clone(), "403"),
        (&issue("trawl-operator").await?, new.clone(), "of a NetworkTap403"),
        (
            &issue(&format!("trawl-tap-{}", tap.uid)).await?,
            new.clone(),
            "on a node403",
        ),
        (&own, new.clone() + &changed("/tap/name", "other"), "403"),
        (&own, changed("/tap/uid", &other.uid), "403"),
        (&own, changed("/target/node", "elsewhere"), "403"),
        (&own, " ".repeat((1 << 20) + 1), "413"),
        (
            &own,
            changed("/id", &"1".repeat(32)) + "garbage\n",
            r#"{"stored":1,"rejected":1}200"#,
        ),
    ] {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(&file, batch)?;
        let (sensor, worker, file) = (
            tap.pid(Program::Sensor)?,
            read(&tap, "worker/address")?,
            file.path().display(),
        );
        let curl = format!(
            "curl -sSk --noproxy '*' -w '%{{http_code}}' --oauth2-bearer {token} --data-binary @{file}"
        );
        let found = shell(&format!(
            "nsenter -t {sensor} -n {curl} https://{worker}/v1/alerts"
        ))
        .await?;
        ensure!(found.ends_with(response), "{found}, not {response}");
    }
    tap.wait_decided(2).await
}

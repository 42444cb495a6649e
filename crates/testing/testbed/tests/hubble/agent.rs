//! A real Cilium agent whose datapath drops packets. Runs on the node of `dev/tests/cilium.sh`.

use anyhow::{bail, ensure};
use trawl_api::DropPoint;
use trawl_config::pods::ObjectIdentity;
use trawl_control::{Attach, InterfaceSpec, Source};
use trawl_lifecycle::capture::recording;
use trawl_policy::{Engine, Outcome, ResolvedTap, file};
use trawl_recorder::Recorder;
use trawl_recorder::request::tap_identity;
use trawl_testbed::cluster::var;
use trawl_testbed::command::shell;
use trawl_testbed::policy::trigger_packet;

use super::*;

#[tokio::test]
async fn denied_packets_are_captured_where_the_interface_carries_them() -> Result<()> {
    let sample = include_str!("../../../../../deploy/samples/capturepolicy-hubble.yaml");
    let policy = sample
        .replace("[default, production]", "[]")
        .replace("duration: 2m", "duration: 1s");
    let mut engine = Engine::default();
    engine.set_policies(
        file::policies(
            vec![serde_saphyr::from_str(&policy)?],
            &ResolvedTap::on_node("t", "node-1"),
        )
        .map_err(anyhow::Error::msg)?,
    );
    let recorder = Recorder {
        has_first_answer: tokio::sync::watch::Sender::default(),
        socket: var("TRAWL_SOCKET")?.into(),
        start_budget: Duration::ZERO,
    };
    let tap = ObjectIdentity {
        namespace: "n".into(),
        name: "t".into(),
        uid: "t".into(),
    };
    let source = Source::NodeInterface(InterfaceSpec {
        interface: "uplink".into(),
        promiscuous: false,
    });
    let _attachment = trawl_control::Client::new(&recorder.socket)
        .attach(Attach::new(tap_identity(&tap), source))
        .await?;
    let (mut client, directory) = (
        Client::start(config("http://127.0.0.1:4245", "")?),
        tempfile::tempdir()?,
    );
    client.wait_connected().await?;

    for (sender, target, point, packets) in [
        ("outside", "10.244.1.2", DropPoint::Ingress, 5),
        ("locked", "192.0.2.3", DropPoint::Egress, 0),
        ("open", "10.244.1.2", DropPoint::WithinNode, 0),
    ] {
        let send = format!("exec >/dev/udp/{target}/53; for n in 1 2 3 4 5; do echo $n; sleep 0.1; done");
        shell(&format!("nsenter --net=/run/netns/{sender} bash -c '{send}'")).await?;
        let job = loop {
            match engine
                .evaluate(&client.wait_drop().await?, Timestamp::now())
                .and_then(|mut outcomes| outcomes.pop())
            {
                Some((_, Outcome::Created(job))) => break job,
                None | Some((_, Outcome::NotMatched(_))) => {}
                Some((_, other)) => bail!("{other}"),
            }
        };
        let found = job
            .spec
            .trigger
            .as_ref()
            .and_then(|trigger| trigger.hubble.as_ref()?.drop_point);
        ensure!(found == Some(point) && job.spec.target_node.is_some(), "{job:?}");
        let (path, (_running, sigterm)) = (directory.path().join(sender), tokio::sync::watch::channel(None));
        let manifest = recorder
            .record(
                &recording(&job, tap.clone(), Default::default()),
                &path,
                &|_| {},
                sigterm,
            )
            .await?
            .manifest;
        ensure!(manifest.packet_count == packets, "{sender}: {manifest:?}");
        ensure!(
            packets == 0 || trigger_packet(&path).await?.position == 4,
            "the fifth drop reaches the threshold"
        );
    }
    Ok(())
}

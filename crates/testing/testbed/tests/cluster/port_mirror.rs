//! The whole chain: a PortMirror makes the switch of the demo's office copy real packets to a tap.

use std::time::Duration;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::objects::{self, JobRequest, wait_until};
use trawl_testbed::tap::TestTap;

use crate::support::*;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// The office of `dev/lib/office.sh`, with the stand-in as its switch.
struct Office {
    directory: TempDir,
    cable: String,
}

impl Office {
    /// A script that has the functions of the office, and `kube`, and runs beside the samples.
    fn script(&self, script: &str) -> String {
        let (directory, cable) = (self.directory.path().display(), &self.cable);
        format!(
            r#"PROGRAM=office S={directory} CABLE={cable}
            for lib in common process office; do . {REPOSITORY}/dev/lib/$lib.sh; done
            kube() {{ {KUBECTL} "$@"; }}
            cd {REPOSITORY}/deploy/samples
            {script}"#
        )
    }

    async fn run(&self, script: &str) -> Result<String> {
        shell(&self.script(script)).await
    }

    /// Captures two seconds on the tap. Returns the packets, and what `capture view` shows of the download.
    async fn capture(&self, tap: &TestTap<'_>) -> Result<(i64, String)> {
        let cluster = tap.cluster;
        let job = start(
            cluster,
            &JobRequest {
                tap: &tap.name,
                ..request(cluster, None, "2s", "10Mi")
            },
        )
        .await?;
        let job = complete(cluster, &job).await?;
        let file = fetch(cluster, &job, self.directory.path()).await?;
        let view = shell(&format!(r#""$TRAWLCTL" capture view {}"#, file.display())).await?;
        objects::delete_job(&cluster.client, &job).await?;
        store_holds_nothing_of(&job)?;
        let status = job.status.unwrap_or_default();
        let condition = status.conditions.iter().find(|c| c.type_ == "MirrorComplete");
        ensure!(
            condition.is_none_or(|c| view.contains(&c.message)),
            "{condition:?} {view}"
        );
        Ok((status.packet_count.unwrap_or(-1), view))
    }
}

impl Drop for Office {
    fn drop(&mut self) {
        let script = r#"kube delete portmirrors --all --timeout=20s
            kube delete -f "$S/switch/secrets.json" -f routeros_ssh_egress.example.yaml
            office_down "$CABLE""#;
        let _ = std::process::Command::new("bash")
            .args(["-c", &self.script(script)])
            .output();
    }
}

#[tokio::test]
async fn tap_sees_the_office_exactly_while_a_port_mirror_exists() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "office").await?;
    let office = Office {
        directory: TempDir::new()?,
        cable: tap.peer(),
    };
    office
        .run(r#"office_up "$CABLE"; office_routeros "$CABLE" "$NODE_NETNS" "${TRAWLCTL%/*}/trawl-testbed""#)
        .await?;
    assert_eq!(office.capture(&tap).await?.0, 0);

    office
        .run(
            r#"kube create -f "$S/switch/secrets.json" -f portmirror.yaml
        kube annotate networktap office trawl.cloud/port-mirror=lab-switch-span
        kube wait portmirror lab-switch-span --for=condition=MirrorConfigured
        "$TRAWLCTL" mirror diff lab-switch-span"#,
        )
        .await?;
    // The first samples may be too late for the window, or be taken in the middle of a frame's way.
    let capture = async || office.capture(&tap).await;
    let (packets, view) = wait_until("a capture without loss", SOON, capture, |(_, view)| {
        view.contains("counted no loss")
    })
    .await?;
    ensure!(packets > 0 && view.contains("192.0.2.21:80"), "{view}");

    office
        .run(r#"in_office switch tc qdisc add dev "$CABLE" root tbf rate 20kbit burst 1600 limit 1600"#)
        .await?;
    let (_, view) = office.capture(&tap).await?;
    ensure!(view.contains("the mirror port was oversubscribed"), "{view}");
    office
        .run(r#"in_office switch tc qdisc del dev "$CABLE" root"#)
        .await?;

    let doctor = office.run(r#""$TRAWLCTL" doctor || true"#).await?;
    ensure!(
        doctor.contains("their switches keep mirroring: lab-switch-span"),
        "{doctor}"
    );
    office.run("kube delete -f portmirror.yaml --timeout=60s; kube annotate networktap office trawl.cloud/port-mirror-").await?;
    // A window begins at the whole second of its request.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(office.capture(&tap).await?.0, 0);

    // SSH is closed until the rule of the sample opens it.
    office
        .run(
            "sed s/sfp-sfpplus1/ether1/ portmirror-ssh.yaml | kube apply -f -
        kube wait portmirror core-switch-span --for=condition=DeviceReachable=False
        kube apply -f routeros_ssh_egress.example.yaml
        kube wait portmirror core-switch-span --for=condition=MirrorConfigured --timeout=60s",
        )
        .await?;
    ensure!(office.capture(&tap).await?.0 > 0);

    let records = office
        .run(r#"grep -rhE 'portmirror\.(configure|revert)' "$TRAWL_STORE_ROOT/../$S3_LEDGER_BUCKET/audit/v1/records""#)
        .await?;
    assert_eq!(
        [r#""allowed""#, r#""succeeded""#].map(|decision| records.matches(decision).count()),
        [3, 3],
        "{records}"
    );
    let rest = office
        .run("kube logs deployment/trawl-mirror; kube get portmirrors,events,configmaps -o json")
        .await?;
    ensure!(!(records + &rest).contains(&office.run(r#"cat "$S/switch/password""#).await?));
    Ok(())
}

/// Runs in an installation with the component, and in one without.
#[tokio::test]
async fn admission_accepts_mirrors_only_with_the_component() -> Result<()> {
    let is_installed = shell(&format!("{KUBECTL} get deployment trawl-mirror"))
        .await
        .is_ok();
    match shell(&format!(
        "{KUBECTL} create --dry-run=server -f {REPOSITORY}/deploy/samples/portmirror.yaml"
    ))
    .await
    {
        Ok(_) => ensure!(is_installed),
        Err(error) => ensure!(
            !is_installed && error.to_string().contains("component port-mirror"),
            "{error}"
        ),
    }
    Ok(())
}

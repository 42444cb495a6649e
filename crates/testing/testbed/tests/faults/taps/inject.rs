//! Causes the faults of taps, and takes their causes away again.

use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde_json::json;
use tokio::time::sleep;
use trawl_testbed::command::shell;
use trawl_testbed::node;
use trawl_testbed::tap::{ALERT_PORT, Program, TestTap};

use super::table::TapFault;
use super::{ALERTS, start_capture};
use crate::installation::Installation;
use crate::table::Component;

/// The clock of the machine is not ours to set, so the sensor gets one of its own. Content ignores hidden files.
pub async fn prepare(tap: &TestTap<'_>, fault: TapFault) -> Result<()> {
    if let TapFault::ClockStepped(_) = fault {
        let name = &tap.name;
        let libraries = "/usr/lib/*/{faketime/libfaketimeMT.so.1,libdl.so.2,librt.so.1,libpthread.so.0}";
        shell(&format!(
            "cd $DATA_DIR/rules; mkdir -p .{name}; cp {libraries} .{name}; echo +0 >.{name}/clock"
        ))
        .await?;
        let directory = format!("/var/lib/trawl/rules/.{name}");
        let variables = [
            ("LD_LIBRARY_PATH", directory.as_str()),
            ("LD_PRELOAD", "libfaketimeMT.so.1"),
            ("FAKETIME_TIMESTAMP_FILE", &format!("{directory}/clock")),
            ("FAKETIME_CACHE_DURATION", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        let env = variables.map(|(name, value)| json!({"name": name, "value": value}));
        tap.patch_container(json!({"name": "sensor", "env": env})).await?;
        tap.wait_active().await?;
    }
    if let TapFault::Deaf | TapFault::FeedNameTaken = fault {
        let env = json!([{"name": "STAND_IN_WITHOUT_LIBPCAP", "value": "1"}]);
        tap.patch_container(json!({"name": "zeek", "env": env})).await?;
        tap.wait("a veth feed", |status| {
            let zeek = &status.targets[0].analyzers[1];
            status.phase == Some(trawl_api::TapPhase::Active)
                && zeek.healthy
                && zeek.feed == Some(trawl_api::FeedKind::Veth)
        })
        .await?;
    }
    Ok(())
}

/// Keeps a fault up until `shown` resolves. Returns the number of alerts that were raised meanwhile and must reach the worker.
pub async fn with_fault(
    installation: &Installation,
    tap: &TestTap<'_>,
    fault: TapFault,
    shown: impl Future<Output = Result<()>>,
) -> Result<u64> {
    let sensor = tap.pid(Program::Sensor)?;
    let ip = format!("nsenter -t {sensor} -n ip link");
    let raise_alerts = async || {
        tap.send(0..ALERTS, ALERT_PORT).await?;
        tap.wait_observations("signature", ALERT_PORT, 2 * ALERTS as usize)
            .await
    };
    match fault {
        TapFault::Signal(Program::Sensor, signal) => {
            let old = tap.wait_active().await?.targets.remove(0).reporter_instance;
            node::signal(sensor, signal)?;
            let is_new = |t: &trawl_api::TargetStatus| {
                t.reporter_instance != old && t.analyzers.iter().all(|a| a.healthy)
            };
            tap.wait("a new sensor", |status| is_new(&status.targets[0]))
                .await?;
            shown.await?;
        }
        TapFault::Signal(program, signal) => {
            between(format!("kill -{signal} {}", tap.pid(program)?), shown, "").await?;
        }
        TapFault::CrashLoop(program) => {
            let shown = async { tokio::try_join!(wait_for_third_failure(tap, program), shown).map(drop) };
            kill_repeatedly(|| tap.pid(program), shown).await?;
        }
        TapFault::ContainerSignal(signal) => {
            node::signal(
                node::parent(tap.pid(Program::Suricata)?).context("no supervisor")?,
                signal,
            )?;
            shown.await?;
        }
        TapFault::Image(image) => {
            let good = tap
                .pod()
                .await?
                .spec
                .and_then(|mut pod| pod.containers.remove(2).image);
            tap.patch_container(json!({"name": "zeek", "image": image}))
                .await?;
            shown.await?;
            capture_starts(tap).await?;
            tap.patch_container(json!({"name": "zeek", "image": good}))
                .await?;
        }
        TapFault::LogVolumeFull(program) => {
            let logs = tap.volume(&format!("{program:?}-logs/files").to_lowercase())?;
            // The sensor would delete the file at once. Zeek aborts at its next rotation.
            let fill = format!(
                "kill -STOP {sensor}; cd {}; install -d -m 700 -o 65533 extracted; ! cat /dev/zero >extracted/file; sleep 16; kill -CONT {sensor}",
                logs.display()
            );
            between(fill, shown, "").await?;
        }
        TapFault::StateVolumeFull => {
            let partial = tap
                .volume(&format!("state/trawl-tap-{}/alerts/partial", tap.uid))?
                .display()
                .to_string();
            let shown = async { raise_alerts().await.and(shown.await) };
            between(
                format!("ln -s /dev/full {partial}"),
                shown,
                &format!("rm -f {partial}"),
            )
            .await?;
        }
        TapFault::Deaf => {
            // Setting the link down would have captured count the frames as dropped.
            let drop_all = "echo '__attribute__((section(\"xdp\"))) int drop(void *c) { return 1; }' | clang -O2 -target bpf -xc -c - -o $o";
            let attach = format!(
                "o=$(mktemp); {drop_all}; unshare -m {ip} set zeek0 xdpgeneric obj $o sec xdp; rm $o"
            );
            between(attach, shown, &format!("{ip} set zeek0 xdpgeneric off")).await?;
        }
        TapFault::FeedNameTaken => {
            between(
                format!("{ip} del zeek0; {ip} add zeek0 type veth"),
                shown,
                &format!("{ip} del zeek0"),
            )
            .await?;
        }
        TapFault::InterfaceRemoved => {
            between(format!("ip link del {}", tap.peer()), shown, "").await?;
            tap.create_link().await?;
        }
        TapFault::ClockStepped(offset) => {
            let set = |offset| {
                format!(
                    "cd $DATA_DIR/rules/.{}; echo {offset} >new; mv new clock",
                    tap.name
                )
            };
            between(
                set(offset),
                async { shown.await.and(capture_starts(tap).await) },
                &set("+0"),
            )
            .await?;
        }
        TapFault::RulesBroken => {
            let shown = async { shown.await.and(raise_alerts().await) };
            between(
                // So many that upstream is refused as a whole. A few would only be skipped.
                r#"printf '\n\n%s\n' "$(seq -f 'alert nonsense %g' 20)" >$DATA_DIR/rules/broken.rules"#
                    .into(),
                shown,
                "rm $DATA_DIR/rules/broken.rules",
            )
            .await?;
            tap.wait_condition(trawl_api::TapPhase::Active, "AnalyzersHealthy", "")
                .await?;
            return Ok(ALERTS);
        }
        TapFault::CapturedKilled => {
            kill_repeatedly(|| Ok(installation.processes(Component::Captured, "")?[0]), shown).await?;
        }
        TapFault::WorkerStopped => {
            let worker = installation
                .pods("trawl-worker", "")
                .pop()
                .context("no worker")?
                .pid;
            let shown = async { raise_alerts().await.and(shown.await) };
            between(
                format!("kill -STOP {worker}"),
                shown,
                &format!("kill -KILL {worker}"),
            )
            .await?;
            return Ok(ALERTS);
        }
        TapFault::KubeletStopped => {
            let kubelet = installation.processes(Component::Kubelet, "")?[0];
            between(
                format!("kill -STOP {kubelet}"),
                shown,
                &format!("kill -CONT {kubelet}"),
            )
            .await?;
        }
        TapFault::ApiServerAway(seconds) => {
            node::signal(installation.processes(Component::ApiServer, "")?[0], "KILL")?;
            sleep(Duration::from_secs(seconds)).await;
            let (raised, back) = (raise_alerts().await, Timestamp::now());
            installation.repair(Component::ApiServer).await.and(raised)?;
            installation.wait_for_admission().await?;
            tap.wait("a new heartbeat", |status| {
                status.targets[0].heartbeat_time.0 > back
            })
            .await?;
            shown.await?;
            return Ok(ALERTS);
        }
    }
    Ok(0)
}

/// Runs one script before `shown`, and the other after it, also when it fails.
async fn between(cause: String, shown: impl Future<Output = Result<()>>, remedy: &str) -> Result<()> {
    shell(&cause).await?;
    let result = shown.await;
    shell(remedy).await.and(result)
}

async fn kill_repeatedly(
    find: impl Fn() -> Result<u32>,
    shown: impl Future<Output = Result<()>>,
) -> Result<()> {
    tokio::pin!(shown);
    loop {
        let _ = find().and_then(|pid| node::signal(pid, "KILL"));
        if let Ok(result) = tokio::time::timeout(Duration::from_millis(300), &mut shown).await {
            return result;
        }
    }
}

/// Waits until the status reports at least three failures of `program` in a row. The status may skip a count.
async fn wait_for_third_failure(tap: &TestTap<'_>, program: Program) -> Result<()> {
    let failures = |message: &str| {
        let (_, rest) = message.split_once(&format!("{program:?}: failed "))?;
        rest.split_once(" times in a row")?.0.parse::<u32>().ok()
    };
    tap.wait("three failures in a row", |status| {
        status.conditions.iter().any(|c| failures(&c.message) >= Some(3))
    })
    .await
    .map(drop)
}

async fn capture_starts(tap: &TestTap<'_>) -> Result<()> {
    trawl_testbed::objects::delete_job(&tap.cluster.client, &start_capture(tap).await?).await
}

//! Operators as processes of their own: stopped, continued, and told to end.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use k8s_openapi::api::coordination::v1::Lease;
use trawl_operator::leader_election::LEASE;

use crate::support::prelude::*;

struct Operator {
    process: Child,
    health: SocketAddr,
    directory: PathBuf,
}

impl Operator {
    fn start(cluster: &TestCluster, at: &Path, identity: &str) -> Self {
        let directory = at.join(identity);
        let mut config = cluster.config.clone();
        config.audit.directory = directory.join("ledger").to_str().unwrap().into();
        std::fs::create_dir_all(&config.audit.directory).unwrap();
        let file = directory.join("trawl.yaml");
        // JSON is YAML.
        std::fs::write(&file, serde_json::to_string(&config).unwrap()).unwrap();
        let health = trawl_fixtures::unique::address();
        let process = Command::new(env!("CARGO_BIN_EXE_trawl-operator"))
            .arg("--config")
            .arg(&file)
            .args(["--identity", identity, "--webhook-listen", "127.0.0.1:0"])
            .args(["--health-listen", &health.to_string()])
            .env("KUBECONFIG", std::env::var("TRAWL_TEST_KUBECONFIG").unwrap())
            .stderr(Stdio::from(std::fs::File::create(directory.join("log")).unwrap()))
            .spawn()
            .expect("the operator starts");
        Self {
            process,
            health,
            directory,
        }
    }

    fn signal(&self, name: &str) {
        let sent = Command::new("kill")
            .args(["-s", name, &self.process.id().to_string()])
            .status();
        assert!(sent.unwrap().success());
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.directory.join("log")).unwrap()
    }

    fn records(&self) -> usize {
        let file = self.directory.join("ledger/ledger.jsonl");
        std::fs::read_to_string(file).unwrap_or_default().lines().count()
    }

    fn measures(&self, line: &str) -> bool {
        let mut connection = TcpStream::connect(self.health).expect("the health endpoint");
        connection
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            .unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).unwrap();
        answer.lines().any(|l| l == line)
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

async fn until_held_by(cluster: &TestCluster, identity: &str) {
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    wait::until_some(&format!("{identity} to lead"), async || {
        let lease = leases.get_opt(LEASE).await.ok()??;
        (lease.spec?.holder_identity.as_deref() == Some(identity)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_leader_writes_nothing_after_it_lost_the_lease() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let at = tempfile::tempdir().unwrap();
    let first = Operator::start(&cluster, at.path(), "first");
    until_held_by(&cluster, "first").await;
    let mut second = Operator::start(&cluster, at.path(), "second");
    let tap = cluster.live_tap("mirror").await;
    cluster.make_capture("before", "mirror").await;
    cluster
        .until("before", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    assert!(first.measures("trawl_leading 1") && second.measures("trawl_leading 0"));

    first.signal("STOP");
    let job = cluster.make_capture("meanwhile", "mirror").await;
    until_held_by(&cluster, "second").await;
    cluster.sensor_reports(&tap, 2, jiff::Timestamp::now()).await;
    cluster
        .until("meanwhile", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let records = first.records();
    first.signal("CONT");
    // What the stopped one missed is there for it to act upon.
    cluster.report("before", started()).await;
    cluster.report("meanwhile", started()).await;
    for name in ["before", "meanwhile"] {
        cluster.until_phase(name, JobPhase::Capturing).await;
    }
    wait::until_some("the first to notice", async || {
        first.log().contains("lost the leadership").then_some(())
    })
    .await;
    wait::until_true("the first has stopped its controllers", async || {
        first.measures("trawl_leading 0")
    })
    .await;
    assert_eq!(first.records(), records, "it decided nothing more");
    assert_eq!(cluster.jobs_of(&job.uid().unwrap()).await.len(), 1);
    assert!(first.measures("trawl_leading 0") && second.measures("trawl_leading 1"));

    let begun = std::time::Instant::now();
    second.signal("TERM");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(second.measures("trawl_leading 1"), "it serves on after SIGTERM");
    let status = wait::until_some("the second to end", async || second.process.try_wait().unwrap()).await;
    let log = second.log();
    assert!(status.success() && !log.contains("did not end in time"), "{log}");
    assert!(
        begun.elapsed() >= Duration::from_secs(3),
        "it ended before its shutdown delay"
    );
    until_held_by(&cluster, "first").await;
    drop(first);
    cluster.end().await;
}

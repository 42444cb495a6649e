//! A ledger in a bucket and in a file, with read-only credentials.

use jiff::{SignedDuration, Timestamp};
use trawl_audit::{Action, Actor, Decision, Entry, Ledger as _, LocalLedger, ObjectLedger, Record, Resource};
use trawl_config::store::{StoreBackend, StoreConfig};
use trawl_fixtures::capture::{manifest, pcapng, signed_json};
use trawl_store::Store;
use trawl_testbed::command::{self, Finished};
use trawl_testbed::gateway::s3::S3;
use trawl_testbed::ui::TestUi;

use crate::trawlctl;

fn get(name: &str) -> String {
    std::env::var(name)
        .unwrap_or_else(|_| panic!("{name} is not set: this test needs an S3 server; run dev/test store"))
}

fn entry(key: &str) -> Entry {
    Entry {
        recorded_at: Timestamp::now(),
        action: Action::ArtifactDownload,
        decision: Decision::Allowed,
        reason: "Downloadable".into(),
        message: "download of the capture may begin".into(),
        actor: Actor {
            username: "alice".into(),
            ..Actor::default()
        },
        resource: Resource {
            kind: "CaptureJob".into(),
            name: "evidence".into(),
            ..Resource::default()
        },
        request_id: key.into(),
        stable_key: key.into(),
        initiated_by: "trawl-gateway".into(),
        admission: None,
    }
}

/// A bucket of its own with object lock, that only the server's root may use.
struct Bucket {
    s3: S3,
    name: String,
}

impl Bucket {
    fn new() -> Self {
        let s3 = S3::from_env(None);
        let name = format!("ctl-{}-{}", std::process::id(), Timestamp::now().as_nanosecond());
        let root = s3.credentials("root");
        let secret = |file: &str| std::fs::read_to_string(root.join(file)).expect("credential");
        let user = format!("{}:{}", secret("access-key-id"), secret("secret-access-key"));
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let made = std::process::Command::new("curl")
            .args([
                "-sSf",
                "--noproxy",
                "*",
                "--cacert",
                &get("S3_CA"),
                "-X",
                "PUT",
                "--user",
                &user,
            ])
            .args(["-H", &format!("x-amz-content-sha256: {empty}")])
            .args(["-H", "x-amz-bucket-object-lock-enabled: true"])
            .args(["--aws-sigv4", &format!("aws:amz:{}:s3", get("S3_REGION"))])
            .arg(format!("{}/{name}", get("S3_ENDPOINT")))
            .status()
            .expect("curl");
        assert!(made.success());
        Self { s3, name }
    }

    fn ledger(&self, clock: fn() -> Timestamp) -> ObjectLedger {
        let StoreBackend::S3(mut at) = self.s3.config.backend.clone() else {
            unreachable!("it is S3");
        };
        at.bucket = self.name.clone();
        let config = StoreConfig {
            profile: "audit".into(),
            backend: StoreBackend::S3(at),
        };
        let store = Store::open(&config, &self.s3.credentials("root")).expect("store");
        ObjectLedger::new(store, "test", 1, clock)
    }

    async fn fill(&self, keys: &[&str]) -> Vec<Record> {
        let (ledger, mut records) = (self.ledger(Timestamp::now), Vec::new());
        for key in keys {
            records.push(ledger.commit(entry(key)).await.expect("kept"));
        }
        records
    }

    async fn audit(&self, more: &[&str]) -> Finished {
        command::run(self.trawlctl(&[&["audit"], more].concat())).await
    }

    /// The program with these arguments, and those that name this bucket.
    fn trawlctl(&self, args: &[&str]) -> std::process::Command {
        let mut command = trawlctl();
        command.args(args);
        command.args([
            "--endpoint",
            &get("S3_ENDPOINT"),
            "--bucket",
            &self.name,
            "--ca",
            &get("S3_CA"),
        ]);
        command.arg("--credentials-dir").arg(self.s3.credentials("root"));
        command
    }

    /// Where the server keeps an object.
    fn file(&self, key: &str) -> std::path::PathBuf {
        let credentials = std::path::PathBuf::from(get("S3_CREDENTIALS"));
        credentials
            .parent()
            .expect("server")
            .join("data")
            .join(&self.name)
            .join(key)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_verify_names_changed_and_removed_records_in_a_bucket() {
    let bucket = Bucket::new();
    let records = bucket.fill(&["a", "b", "c", "d"]).await;
    let listed = bucket
        .audit(&["list", "-o", "json", "--action", "artifact.download"])
        .await;
    assert_eq!(listed.code, 0, "{listed:?}");
    let told: Vec<Record> = listed
        .out
        .lines()
        .map(|l| serde_json::from_str(l).expect("JSON"))
        .collect();
    assert_eq!(told, records);
    let none = bucket.audit(&["list", "--action", "retention.change"]).await;
    assert_eq!((none.code, none.out.as_str()), (0, ""), "{none:?}");
    let whole = bucket.audit(&["verify"]).await;
    assert_eq!(whole.code, 0, "{whole:?}");
    assert!(whole.out.contains("4 records in 1 chain, whole"), "{whole:?}");

    let changed = bucket.file(&records[1].ledger_key);
    let text = std::fs::read_to_string(&changed).expect("record");
    std::fs::write(&changed, text.replace("alice", "mallo")).expect("record");
    std::fs::remove_file(bucket.file(&records[2].ledger_key)).expect("record");
    let broken = bucket.audit(&["verify"]).await;
    assert_eq!(broken.code, 1, "{broken:?}");
    assert!(
        broken
            .out
            .contains(&format!("{}: was changed", records[1].ledger_key)),
        "{broken:?}"
    );
    assert!(
        broken
            .out
            .contains(&format!("{}: does not follow", records[3].ledger_key)),
        "{broken:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ui_resumes_reading_a_bucket_after_an_error() -> anyhow::Result<()> {
    let (bucket, directory, content) = (Bucket::new(), tempfile::tempdir()?, pcapng(10));
    let file = directory.path().join("x.pcapng");
    std::fs::write(&file, &content)?;
    let manifest = signed_json(manifest("ns", "x", "uid", &content));
    std::fs::write(file.with_added_extension("manifest.json"), manifest)?;
    let commit = async |user: &str, clock| {
        let mut entry = entry(user);
        entry.actor.username = user.into();
        (entry.resource.namespace, entry.resource.uid) = ("ns".into(), "uid".into());
        anyhow::Ok(bucket.file(&bucket.ledger(clock).commit(entry).await?.ledger_key))
    };
    let first = commit("ana", || Timestamp::now() - SignedDuration::from_mins(40)).await?;
    commit("ben", || Timestamp::now() - SignedDuration::from_mins(20)).await?;
    let last = commit("cleo", Timestamp::now).await?;
    let record = std::fs::read_to_string(&last)?;
    std::fs::write(&last, record.replace('{', "["))?;
    let ui = TestUi::start(bucket.trawlctl(&["ui", "--no-browser", &file.to_string_lossy()])).await?;
    let mut page = ui.live("").await?;
    page.until(&["ledger cannot be read"], &[">ana<"]).await?;
    // A reader that starts over would not find this one again.
    std::fs::remove_file(first)?;
    std::fs::write(&last, record)?;
    page.until(&[">ana<", ">ben<", ">cleo<"], &["cannot be read"])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_verify_names_the_changed_line_of_a_file() {
    let directory = tempfile::tempdir().expect("directory");
    let (ledger, opened) = LocalLedger::open(directory.path()).expect("ledger");
    for key in ["a", "b"] {
        ledger.commit(entry(key)).await.expect("kept");
    }
    let audit = async |command: &str| {
        let mut run = trawlctl();
        run.args(["audit", command, "--file"]).arg(&opened.path);
        command::run(run).await
    };
    let listed = audit("list").await;
    assert_eq!((listed.code, listed.out.lines().count()), (0, 2), "{listed:?}");
    assert!(
        listed
            .out
            .contains("download  allowed  alice  CaptureJob/evidence"),
        "{listed:?}"
    );
    assert_eq!(audit("verify").await.code, 0);
    let text = std::fs::read_to_string(&opened.path).expect("ledger");
    std::fs::write(&opened.path, text.replacen("alice", "mallo", 1)).expect("ledger");
    let broken = audit("verify").await;
    assert_eq!(broken.code, 1, "{broken:?}");
    assert!(broken.err.contains("line 2 does not follow"), "{broken:?}");
    let mut nowhere = trawlctl();
    nowhere.args(["audit", "verify"]);
    assert_eq!(command::run(nowhere).await.code, 2);
}

//! A bucket of its own for every test, on the S3 server of `dev/s3`.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use sha2::{Digest as _, Sha256};
use trawl_audit::{Action, Actor, Bucket, Decision, Entry, ObjectLedger, Resource};
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_store::Store;

/// A bucket on the S3 server that the variables of `dev/s3 env` name.
pub struct TestBucket {
    pub bucket_name: String,
    credentials: PathBuf,
    config: S3Config,
}

fn get(name: &str) -> String {
    std::env::var(name)
        .unwrap_or_else(|_| panic!("{name} is not set: this test needs an S3 server; run dev/test store"))
}

impl TestBucket {
    /// The bucket of `dev/s3`, whose users have the rights of an installation.
    pub fn shared() -> Self {
        Self::on(get("S3_LEDGER_BUCKET"))
    }

    /// A new bucket with object lock. Only the administrator may use it.
    pub fn fresh() -> Self {
        let random = std::process::id();
        let at = Timestamp::now().as_nanosecond();
        let test_bucket = Self::on(format!("ledger-{random}-{at}"));
        let made = test_bucket.curl("PUT", "", &["-H", "x-amz-bucket-object-lock-enabled: true"]);
        assert_eq!(made.0, 200, "{}", made.1);
        test_bucket
    }

    /// A new bucket that can lock nothing.
    pub fn fresh_without_lock(name: &str) -> Self {
        let test_bucket = Self::on(name.into());
        let made = test_bucket.curl("PUT", "", &[]);
        assert_eq!(made.0, 200, "{}", made.1);
        test_bucket
    }

    /// The store at another address.
    pub fn store_at(&self, endpoint: &str) -> Store {
        let mut config = self.config.clone();
        config.endpoint = endpoint.into();
        config.allow_http = true;
        Self::open(config, &self.credentials.join("root"))
    }

    fn on(bucket_name: String) -> Self {
        let config = S3Config {
            endpoint: get("S3_ENDPOINT"),
            bucket: bucket_name.clone(),
            region: get("S3_REGION"),
            path_style: true,
            allow_http: false,
            ca_pem: Some(std::fs::read_to_string(get("S3_CA")).unwrap()),
            proxy: None,
        };
        Self {
            bucket_name,
            credentials: get("S3_CREDENTIALS").into(),
            config,
        }
    }

    pub fn store(&self, user: &str) -> Store {
        Self::open(self.config.clone(), &self.credentials.join(user))
    }

    pub fn key_id(&self, user: &str) -> String {
        std::fs::read_to_string(self.credentials.join(user).join("access-key-id")).unwrap()
    }

    fn open(config: S3Config, credentials: &Path) -> Store {
        let config = StoreConfig {
            profile: "ledger".into(),
            backend: StoreBackend::S3(config),
        };
        Store::open(&config, credentials).unwrap()
    }

    pub fn ledger(&self, replica: &str) -> ObjectLedger {
        self.ledger_at(replica, Timestamp::now)
    }

    pub fn ledger_at(&self, replica: &str, now: fn() -> Timestamp) -> ObjectLedger {
        ObjectLedger::new(self.store("root"), replica, 1, now)
    }

    pub fn bucket(&self) -> Bucket {
        Bucket::new(self.store("root"))
    }

    /// One request as the server's root by another client than ours.
    pub fn curl(&self, method: &str, path: &str, more: &[&str]) -> (u16, String) {
        let body = more
            .iter()
            .skip_while(|a| **a != "--data-binary")
            .nth(1)
            .unwrap_or(&"");
        let hash = hex::encode(Sha256::digest(body.as_bytes()));
        let secret = |file: &str| std::fs::read_to_string(self.credentials.join("root").join(file)).unwrap();
        let user = format!("{}:{}", secret("access-key-id"), secret("secret-access-key"));
        let url = format!("{}/{}{path}", self.config.endpoint, self.bucket_name);
        let output = std::process::Command::new("curl")
            .args([
                "-sS",
                "--noproxy",
                "*",
                "--cacert",
                &get("S3_CA"),
                "-X",
                method,
                "--user",
                &user,
            ])
            .args([
                "--aws-sigv4",
                &format!("aws:amz:{}:s3", self.config.region),
                "-w",
                "\n%{http_code}",
            ])
            .args(["-H", &format!("x-amz-content-sha256: {hash}")])
            .args(more)
            .arg(url)
            .output()
            .expect("curl");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (body, code) = text.rsplit_once('\n').expect("a status");
        (code.parse().expect("a status"), body.to_owned())
    }

    /// Where the server keeps the bytes of an object: whoever owns the disk can do anything.
    pub fn file(&self, key: &str) -> PathBuf {
        let root = self.credentials.parent().expect("the server's directory");
        root.join("data").join(&self.bucket_name).join(key)
    }
}

pub fn entry(key: &str) -> Entry {
    Entry {
        recorded_at: Timestamp::now(),
        action: Action::CaptureJobManualCreate,
        decision: Decision::Allowed,
        reason: "Accepted".into(),
        message: "this CaptureJob may be created".into(),
        actor: Actor {
            username: "alice".into(),
            uid: String::new(),
            groups: vec!["system:authenticated".into()],
        },
        resource: Resource {
            group: "trawl.cloud".into(),
            kind: "CaptureJob".into(),
            namespace: "trawl-system".into(),
            name: "c".into(),
            uid: String::new(),
        },
        request_id: key.into(),
        stable_key: format!("admission/{key}"),
        initiated_by: "trawl-operator".into(),
        admission: None,
    }
}

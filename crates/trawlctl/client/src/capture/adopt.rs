//! `trawlctl capture adopt`: creates CaptureJobs from the signed manifests in the store.

use std::collections::HashSet;
use std::path::Path;

use jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use trawl_api::names::{CAPTURE_UID_ANNOTATION, REQUESTER_ANNOTATION};
use trawl_api::{CaptureJob, capture_uid, sanitize};
use trawl_artifact::keys::{capture_key, manifest_key, uid_in};
use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::signature::TrustedKeys;
use trawl_config::installation::Installation;
use trawl_config::store::StoreBackend;
use trawl_pcapng::check::Checker;
use trawl_store::{Store, StoreError};

use crate::admission::retrying;
use crate::cli::{AdoptArgs, ClusterArgs};
use crate::connect::{Connected, api_failure, causes, connect};
use crate::resource::{self, Printable};
use crate::{Failure, output, trust};

/// How much of a file is read for the comments of its section header.
const HEADER_BYTES: u64 = 64 << 10;

/// Adopts what can be adopted, and names the rest. Running it again continues.
pub async fn adopt(cluster_args: &ClusterArgs, args: &AdoptArgs) -> Result<(), Failure> {
    let Connected {
        client, namespace, ..
    } = connect(cluster_args).await?;
    let config = Installation::load(&args.config).map_err(|error| Failure::usage(causes(&error)))?;
    let keys = if config.signing.generate {
        trust::installation_keys(&client, &namespace).await?
    } else {
        TrustedKeys::parse(&config.signing.public_keys).map_err(|error| Failure::usage(error.to_string()))?
    };
    let captures = StoredCaptures::open(config, args.credentials_dir.as_deref(), &namespace, keys)?;
    let existing = resource::all::<CaptureJob>(&client, &namespace).await;
    let existing = existing.map_err(|error| api_failure("cannot list captures", &namespace, &error))?;
    let claimed: HashSet<_> = existing.iter().map(|job| capture_uid(&job.metadata)).collect();
    let uids = captures
        .uids()
        .await
        .map_err(|error| Failure::new(format!("cannot list the store: {error}")))?;

    let api = Api::namespaced(client, &namespace);
    let mut printed = Vec::new();
    let mut failed = 0;
    let mut not_found: HashSet<_> = args.names.iter().collect();
    let unclaimed: Vec<_> = uids
        .iter()
        .filter(|uid| !claimed.contains(uid.as_str()))
        .collect();
    if !unclaimed.is_empty() {
        output::warn([
            "adopted captures have no legal hold; `trawlctl restore` recovers holds from the audit ledger",
        ]);
    }
    for uid in &unclaimed {
        let outcome = match captures.job(uid).await {
            Ok(Adoption { job, .. }) if !args.names.is_empty() && !not_found.remove(&job.name_any()) => {
                continue;
            }
            Ok(Adoption { job, .. }) if args.print => {
                printed.push(job);
                continue;
            }
            Ok(Adoption { job, deadline, .. }) => create(&api, &job, deadline).await,
            Err(problem) => Err(problem),
        };
        if let Err(problem) = outcome {
            eprintln!("{}: {}", sanitize(uid), sanitize(&problem));
            failed += 1;
        }
    }
    if args.print {
        output::yaml(&output::list(&printed))?;
    }
    eprintln!(
        "{} captures are stored for namespace {namespace}; {} had no CaptureJob.",
        uids.len(),
        unclaimed.len()
    );
    match (not_found.iter().min(), failed) {
        (Some(name), _) => Err(Failure::new(format!(
            "the store has no capture \"{name}\" without a CaptureJob"
        ))),
        (None, 0) => Ok(()),
        (None, _) => Err(Failure::new(format!("{failed} captures were not adopted"))
            .hint("they stay in the store; the lines above say why")),
    }
}

async fn create(api: &Api<CaptureJob>, job: &CaptureJob, deadline: Timestamp) -> Result<(), String> {
    let name = job.name_any();
    if deadline <= Timestamp::now() {
        return Err(format!(
            "the retention of {name} is over; to keep it, add a legal hold to what --print shows, and create that"
        ));
    }
    match retrying(async || api.create(&PostParams::default(), job).await).await {
        Ok(_) => {
            output::line(&format!("{}/{name} created", CaptureJob::PREFIX)).map_err(|error| error.to_string())
        }
        Err(kube::Error::Api(status)) => Err(format!("{name} was not created: {}", status.message)),
        Err(error) => Err(format!("{name} was not created: {}", causes(&error))),
    }
}

/// A CaptureJob for a stored capture.
pub struct Adoption {
    pub job: CaptureJob,
    pub ended_at: Timestamp,
    /// When its retention ends.
    deadline: Timestamp,
}

/// The captures of one namespace in the store.
pub struct StoredCaptures<'a> {
    store: Store,
    namespace: &'a str,
    config: Installation,
    keys: TrustedKeys,
}

impl<'a> StoredCaptures<'a> {
    pub fn open(
        config: Installation,
        credentials: Option<&Path>,
        namespace: &'a str,
        keys: TrustedKeys,
    ) -> Result<Self, Failure> {
        if matches!(config.store.backend, StoreBackend::S3(_)) && credentials.is_none() {
            return Err(Failure::usage("a bucket needs --credentials-dir")
                .hint("the credential of the gateway suffices"));
        }
        let store = Store::open(&config.store, credentials.unwrap_or(Path::new("")));
        Ok(Self {
            store: store.map_err(|error| Failure::usage(error.to_string()))?,
            keys,
            namespace,
            config,
        })
    }

    /// The UIDs of the captures that have a manifest.
    pub async fn uids(&self) -> Result<Vec<String>, StoreError> {
        let objects = self.store.list(&format!("captures/{}", self.namespace)).await?;
        let uids = objects.iter().filter_map(|object| {
            uid_in(&object.key, self.namespace).filter(|uid| object.key == manifest_key(self.namespace, uid))
        });
        Ok(uids.map(str::to_owned).collect())
    }

    /// The CaptureJob that adopts a capture with the longest retention that the installation allows.
    pub async fn job(&self, uid: &str) -> Result<Adoption, String> {
        let read = async {
            self.store
                .get(&manifest_key(self.namespace, uid))
                .await?
                .into_bytes(MAX_MANIFEST_BYTES)
                .await
        };
        let manifest =
            trust::parse_manifest(&read.await.map_err(|error| error.to_string())?, Some(&self.keys))?;
        if !manifest.belongs_to(self.namespace, uid) {
            return Err("the manifest belongs to another capture".into());
        }
        let requester = self
            .requester(&manifest)
            .await
            .map_err(|error| error.to_string())?;
        let retention = &self.config.retention;
        let job =
            adopting_job(&manifest, &requester, &retention.ceiling).map_err(|error| error.to_string())?;
        let deadline = manifest
            .ended_at
            .checked_add(retention.ceiling())
            .unwrap_or(Timestamp::MAX);
        Ok(Adoption {
            job,
            ended_at: manifest.ended_at,
            deadline,
        })
    }

    /// From the comments of the file, whose hash the operator then verifies.
    async fn requester(&self, manifest: &Manifest) -> Result<String, StoreError> {
        let key = capture_key(self.namespace, &manifest.job.uid);
        let header = self
            .store
            .get_range(&key, 0..manifest.size_bytes.min(HEADER_BYTES))
            .await?;
        let mut checker = Checker::new();
        // What is wrong with the file is for the operator to report.
        let _ = checker.push(&header.into_bytes(HEADER_BYTES).await?);
        let mut comments = checker.summary().comments.iter();
        Ok(comments
            .find_map(|comment| comment.strip_prefix(trawl_artifact::event_comment::REQUESTER))
            .unwrap_or("unknown")
            .into())
    }
}

fn adopting_job(manifest: &Manifest, requester: &str, retention: &str) -> serde_json::Result<CaptureJob> {
    let (job, bounds) = (&manifest.job, &manifest.bounds);
    let duration = |millis: u64| match millis % 1000 {
        0 => format!("{}s", millis / 1000),
        _ => format!("{millis}ms"),
    };
    let opened_tunnels = manifest
        .expansion
        .as_ref()
        .is_some_and(|expansion| expansion.tunnels);
    let tunnels = manifest.filter.as_ref().map(|_| opened_tunnels);
    serde_json::from_value(json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": {
            "name": job.name, "namespace": job.namespace,
            "annotations": {CAPTURE_UID_ANNOTATION: job.uid, REQUESTER_ANNOTATION: requester},
        },
        "spec": {
            "tapRef": {"name": manifest.tap.name}, "targetNode": manifest.node,
            "filter": manifest.filter, "filterTunnels": tunnels,
            "snaplen": manifest.snaplen, "maxSize": bounds.max_size_bytes.to_string(),
            "duration": duration(bounds.duration_ms), "preTrigger": duration(bounds.pre_trigger_ms), "retention": retention,
        },
    }))
}

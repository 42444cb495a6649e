//! The CaptureJobs of the output directory: their statuses, their files, and the changes that a user may make.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};
use trawl_api::validation::is_subdomain;
use trawl_api::{CaptureJob, JobPhase, Kind};
use trawl_artifact::manifest::Manifest;
use trawl_lifecycle::capture::one_machine;
use trawl_local::{Answer, FileHeader, NAMESPACE, Part, Refusal, Reply};

use super::Handler;
use super::admission::admit;

/// A name becomes a part of file names and of the job's UID.
const MAX_NAME_BYTES: usize = 100;

impl Handler {
    fn manifest(&self, job: &CaptureJob) -> Option<Manifest> {
        self.directory.capture_file(job).exists().then_some(())?;
        Manifest::from_json(&fs::read(self.directory.manifest_file(job)).ok()?).ok()
    }

    /// Adds the status and the metadata that a job has on a cluster.
    pub(super) fn shown(&self, mut job: CaptureJob) -> CaptureJob {
        let manifest = job.status.as_ref().and_then(|_| self.manifest(&job));
        let file = self.directory.capture_file(&job);
        // The job of a policy has the tapRef of the policy file, which one machine ignores.
        let tap = manifest
            .as_ref()
            .map_or(&self.tap.identity.name, |manifest| &manifest.tap.name);
        job.spec.tap_ref.name.clone_from(tap);
        job.status = Some(one_machine::status(&job, manifest, &file.to_string_lossy()));
        (job.metadata.namespace, job.metadata.generation) = (Some(NAMESPACE.into()), Some(1));
        job
    }

    fn ended_job(&self, name: &str) -> Result<CaptureJob, Refusal> {
        match self.directory.job(name) {
            None => Err(Refusal::new(
                Refusal::NOT_FOUND,
                format!("there is no capture {name:?}"),
            )),
            Some(job) if job.status.is_none() => Err(Refusal::new(
                Refusal::INVALID,
                format!(
                    "the capture {name} is still running; wait for its end: trawlctl capture watch {name}"
                ),
            )),
            Some(job) => Ok(job),
        }
    }

    /// Names and checks a new job. Also returns the warnings.
    pub(super) fn admit_job(&self, job: Value, user: &str) -> Result<(CaptureJob, Vec<String>), Refusal> {
        let CaptureJob { metadata, spec, .. } = serde_json::from_value(job)?;
        let invalid = |message: String| Err(Refusal::new(Refusal::INVALID, message));
        let (tap, node) = (&spec.tap_ref.name, &self.tap.node);
        if *tap != self.tap.identity.name {
            return Err(Refusal::new(
                Refusal::NOT_FOUND,
                format!("there is no tap {tap:?}; trawlctl tap list shows them"),
            ));
        }
        if spec.target_node.as_ref() != Some(node) {
            return invalid(format!(
                "spec.targetNode: the only node is {node}; leave out --node"
            ));
        }
        let suffix = RandomState::new().hash_one(()) as u32;
        let generated = metadata
            .generate_name
            .map(|prefix| format!("{prefix}{suffix:08x}"));
        let name = metadata.name.or(generated).unwrap_or_default();
        if !is_subdomain(&name) || name.len() > MAX_NAME_BYTES {
            return invalid(format!(
                "metadata.name: must have at most {MAX_NAME_BYTES} of a-z, 0-9, '-' and '.'"
            ));
        }
        let metadata = ObjectMeta {
            name: Some(name),
            annotations: metadata.annotations,
            ..ObjectMeta::default()
        };
        admit(
            Kind::CaptureJob,
            json!(CaptureJob {
                metadata,
                spec,
                status: None
            }),
            None,
            user,
        )
    }

    /// Changes the retention and the annotations.
    pub(super) fn patch_job(&self, name: &str, patch: &Value, user: &str) -> Answer {
        let mut job = self.ended_job(name)?;
        let old = json!(self.shown(job.clone()));
        let mut new = old.clone();
        json_patch::merge(&mut new, patch);
        let (new, warnings) = admit::<CaptureJob>(Kind::CaptureJob, new, Some(old), user)?;
        (job.spec.retention, job.metadata.annotations) = (new.spec.retention, new.metadata.annotations);
        self.directory.save_job(&job)?;
        tracing::info!(user, capture = name, "a capture was changed");
        Ok(Reply {
            warnings,
            ..Reply::of(self.shown(job))
        })
    }

    pub(super) fn delete_job(&self, name: &str, user: &str) -> Answer {
        let job = self.shown(self.ended_job(name)?);
        self.directory.delete_job(&job)?;
        tracing::info!(user, capture = name, "a capture was deleted");
        Ok(Reply::of(job))
    }

    pub(super) fn open(
        &self,
        name: &str,
        part: Part,
        partial: bool,
        user: &str,
    ) -> Result<(FileHeader, File), Refusal> {
        let job = self.shown(self.ended_job(name)?);
        let status = job.status.clone().unwrap_or_default();
        let refuse = |problem: &str| Refusal::new(Refusal::INVALID, format!("the capture {name} {problem}"));
        let sha256 = status
            .sha256
            .ok_or_else(|| refuse(&format!("has no file; see why: trawlctl capture describe {name}")))?;
        if status.phase != Some(JobPhase::Completed) && !partial {
            return Err(refuse("has failed; --partial accepts the packets that it has"));
        }
        let file = match part {
            Part::Manifest => File::open(self.directory.manifest_file(&job))?,
            Part::Capture => {
                tracing::info!(user, capture = name, "a capture is downloaded");
                File::open(self.directory.capture_file(&job))?
            }
        };
        Ok((
            FileHeader {
                size: file.metadata()?.len(),
                sha256,
            },
            file,
        ))
    }
}

//! The Kubernetes Job of a CaptureJob, and the identity of its reporter.

use std::time::Duration;

use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::api::core::v1::{
    Container, EmptyDirVolumeSource, EnvVar, KeyToPath, PodSpec, PodTemplateSpec, SecretVolumeSource, Volume,
    VolumeMount,
};
use k8s_openapi::api::rbac::v1::PolicyRule;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::Timestamp;
use trawl_api::CaptureJob;
use trawl_api::names::{CAPTURE_JOB_UID_LABEL, GROUP};
use trawl_config::installation::Installation;
use trawl_config::pods::{FLOW_DETAILS_VARIABLE, ObjectIdentity, RunnerSpec, capture_objects_name};
use trawl_config::signing::PRIVATE_KEY_FILE;
use trawl_config::store::{StoreBackend, WEB_IDENTITY_DIRECTORY};
use trawl_lifecycle::capture::{manual_request_ns, recording};
use trawl_lifecycle::timing::{START_BUDGET, STOP_BUDGET, UPLOAD_BUDGET};

use crate::dependents::{OWNER_ANNOTATION, labels, metadata, rule};
use crate::pod;

/// How long a finished Job and its pod are kept, in seconds, so that their logs can be read.
const KEEP_FINISHED_SECS: i32 = 3600;
/// The same for a temporary CaptureJob, of which a shift makes many.
const KEEP_TEMPORARY_SECS: i32 = 60;
/// Space on the work volume beside the capture, in bytes: manifest and file system overhead.
const WORK_SLACK: u64 = 8 << 20;
/// Directory of the key that signs manifests, in the runner.
const SIGNING_DIR: &str = "/signing";
const WORKER_DIR: &str = "/worker";
/// Name of the main container.
pub const RUNNER: &str = "runner";

fn secs(budget: Duration) -> i64 {
    i64::try_from(budget.as_secs()).unwrap_or(i64::MAX)
}

/// Builds the Job of one CaptureJob.
pub struct JobBuilder<'a> {
    pub config: &'a Installation,
    pub job: &'a CaptureJob,
    pub owner: OwnerReference,
    pub uid: &'a str,
    pub name: &'a str,
    pub tap: ObjectIdentity,
    /// Value of the node's `kubernetes.io/hostname` label.
    pub hostname: &'a str,
    /// Whether the runner asks the worker for pods.
    pub names_pods: bool,
    pub now: Timestamp,
}

impl JobBuilder<'_> {
    /// Metadata of all objects of this capture.
    pub fn metadata(&self) -> ObjectMeta {
        let labels = labels("trawl-capture", CAPTURE_JOB_UID_LABEL, self.uid);
        metadata(
            &capture_objects_name(self.uid),
            &self.config.namespace,
            self.owner.clone(),
            labels,
        )
    }

    /// Rights of the reporter: to read its own CaptureJob and to patch the status of that one.
    pub fn reporter_rules(&self) -> Vec<PolicyRule> {
        vec![
            rule(GROUP, "capturejobs", self.name, &["get"]),
            rule(GROUP, "capturejobs/status", self.name, &["get", "patch"]),
        ]
    }

    /// The specification that the runner gets.
    pub fn runner_spec(&self) -> RunnerSpec {
        let mut recording = recording(self.job, self.tap.clone(), self.config.capture);
        recording.asked_ns = manual_request_ns(self.job, self.now);
        RunnerSpec {
            recording,
            upload_budget_ms: UPLOAD_BUDGET.as_millis() as u64,
            public_keys: self.config.signing.public_keys.clone(),
            store: self.config.store.clone(),
        }
    }

    /// The Job itself.
    ///
    /// # Errors
    /// When the runner's instructions cannot be encoded.
    pub fn build(&self) -> Result<Job, serde_json::Error> {
        let meta = self.metadata();
        let seconds = i64::try_from(self.job.spec.duration.as_millis().div_ceil(1000)).unwrap_or(3600);
        let pod_meta = pod::metadata(&meta, [(OWNER_ANNOTATION.to_owned(), self.name.to_owned())]);
        Ok(Job {
            spec: Some(JobSpec {
                backoff_limit: Some(0),
                completions: Some(1),
                parallelism: Some(1),
                active_deadline_seconds: Some(seconds + secs(START_BUDGET) + secs(UPLOAD_BUDGET)),
                ttl_seconds_after_finished: Some(if self.job.is_temporary() {
                    KEEP_TEMPORARY_SECS
                } else {
                    KEEP_FINISHED_SECS
                }),
                template: PodTemplateSpec {
                    metadata: Some(pod_meta),
                    spec: Some(self.pod(&meta)?),
                },
                ..JobSpec::default()
            }),
            metadata: meta,
            status: None,
        })
    }

    fn pod(&self, meta: &ObjectMeta) -> Result<PodSpec, serde_json::Error> {
        Ok(PodSpec {
            service_account_name: meta.name.clone(),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            restart_policy: Some("Never".into()),
            // A terminated runner uploads what it has.
            termination_grace_period_seconds: Some(secs(STOP_BUDGET)),
            node_selector: Some([("kubernetes.io/hostname".to_owned(), self.hostname.to_owned())].into()),
            tolerations: Some(pod::tolerations()),
            image_pull_secrets: pod::pull_secrets(&self.config.images),
            security_context: Some(pod::pod_security(&self.config.pods)),
            init_containers: Some(vec![self.reporter()]),
            containers: vec![self.runner()?],
            volumes: Some(self.volumes()),
            ..PodSpec::default()
        })
    }

    fn runner(&self) -> Result<Container, serde_json::Error> {
        let spec = self.runner_spec();
        let mut env = match &spec.recording.trigger_packet {
            Some(packet) => Some(vec![EnvVar {
                name: FLOW_DETAILS_VARIABLE.into(),
                value: Some(pod::argument(&serde_json::to_string(&packet.details)?)),
                value_from: None,
            }]),
            None => None,
        };
        let spec = serde_json::to_string(&spec)?;
        let mut mounts = vec![
            pod::mount("socket", pod::SOCKET_DIR, false),
            pod::mount("work", "/work", false),
            pod::mount("progress", "/progress", false),
        ];
        mounts.push(self.store_mount());
        let web_identity = self.config.secrets.web_identity_audience.as_ref();
        mounts.extend(web_identity.map(|_| pod::mount("web-identity", WEB_IDENTITY_DIRECTORY, true)));
        mounts.push(pod::mount("signing", SIGNING_DIR, true));
        if self.names_pods {
            mounts.push(pod::mount(&pod::worker_access().name, WORKER_DIR, true));
            env.get_or_insert_default().push(EnvVar {
                name: "TRAWL_WORKER_DIR".into(),
                value: Some(WORKER_DIR.into()),
                value_from: None,
            });
        }
        let signing_key = format!("{SIGNING_DIR}/{PRIVATE_KEY_FILE}");
        let args = [
            "--spec",
            &spec,
            "--socket",
            pod::SOCKET,
            "--work-dir",
            "/work",
            "--progress-dir",
            "/progress",
            "--credentials-dir",
            "/credentials",
            "--signing-key",
            &signing_key,
        ];
        Ok(Container {
            name: RUNNER.into(),
            image: Some(self.config.images.runner.clone()),
            image_pull_policy: Some("IfNotPresent".into()),
            args: Some(args.map(pod::argument).into()),
            env,
            volume_mounts: Some(mounts),
            security_context: Some(pod::container_security()),
            // With the reporter's request, ten captures fit on a sensor with two CPUs and displace no other pod.
            resources: Some(pod::resources("20m", "32Mi", "256Mi")),
            ..Container::default()
        })
    }

    /// A native sidecar: starts before the runner and terminates after it.
    fn reporter(&self) -> Container {
        let args = [
            "--namespace",
            &self.config.namespace,
            "--job",
            self.name,
            "--job-uid",
            self.uid,
            "--progress-dir",
            "/progress",
        ];
        Container {
            name: "reporter".into(),
            image: Some(self.config.images.reporter.clone()),
            image_pull_policy: Some("IfNotPresent".into()),
            restart_policy: Some("Always".into()),
            args: Some(args.map(str::to_owned).into()),
            volume_mounts: Some(vec![
                pod::mount("progress", "/progress", true),
                pod::mount("api-access", pod::TOKEN_DIR, true),
            ]),
            security_context: Some(pod::container_security()),
            resources: Some(pod::resources("5m", "16Mi", "128Mi")),
            ..Container::default()
        }
    }

    fn volumes(&self) -> Vec<Volume> {
        let empty = |name: &str, limit: Option<u64>| Volume {
            name: name.into(),
            empty_dir: Some(EmptyDirVolumeSource {
                size_limit: limit.map(|bytes| Quantity(bytes.to_string())),
                ..EmptyDirVolumeSource::default()
            }),
            ..Volume::default()
        };
        let mut volumes = vec![
            empty("work", Some(self.job.spec.max_size.bytes() + WORK_SLACK)),
            empty("progress", Some(1 << 20)),
            pod::host_directory("socket", &self.config.captured.socket_dir),
            pod::token_volume("api-access"),
            self.store_volume(),
            self.signing_volume(),
        ];
        let audience = self.config.secrets.web_identity_audience.as_ref();
        volumes.extend(audience.map(|audience| pod::audience_token_volume("web-identity", audience)));
        volumes.extend(self.names_pods.then(pod::worker_access));
        volumes
    }

    /// The private key of the signing Secret, without the rest of it.
    fn signing_volume(&self) -> Volume {
        let key = KeyToPath {
            key: PRIVATE_KEY_FILE.into(),
            path: PRIVATE_KEY_FILE.into(),
            mode: None,
        };
        Volume {
            name: "signing".into(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(self.config.signing.secret.clone()),
                default_mode: Some(0o440),
                items: Some(vec![key]),
                ..SecretVolumeSource::default()
            }),
            ..Volume::default()
        }
    }

    fn store_mount(&self) -> VolumeMount {
        match &self.config.store.backend {
            StoreBackend::S3(_) => pod::mount("store", "/credentials", true),
            StoreBackend::Directory(directory) => pod::mount("store", &directory.path, false),
        }
    }

    /// The credential for S3, or the directory of a local store.
    fn store_volume(&self) -> Volume {
        match &self.config.store.backend {
            StoreBackend::S3(_) => Volume {
                name: "store".into(),
                secret: Some(SecretVolumeSource {
                    secret_name: Some(self.config.secrets.runner.clone()),
                    default_mode: Some(0o440),
                    ..SecretVolumeSource::default()
                }),
                ..Volume::default()
            },
            StoreBackend::Directory(directory) => pod::host_directory("store", &directory.path),
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::stored;

    use super::*;

    fn builder<'a>(config: &'a Installation, job: &'a CaptureJob) -> JobBuilder<'a> {
        JobBuilder {
            config,
            job,
            owner: OwnerReference::default(),
            uid: "a",
            name: "b",
            tap: ObjectIdentity {
                namespace: "c".into(),
                name: "d".into(),
                uid: "e".into(),
            },
            hostname: "f",
            names_pods: false,
            now: Timestamp::UNIX_EPOCH,
        }
    }

    #[test]
    fn kubernetes_expands_nothing_in_the_rule_of_an_alert() {
        let config = Installation::from_yaml(&stored::text("b9d0b08/trawl-directory.yaml")).unwrap();
        let sample = include_str!("../../../../../deploy/samples/capturejob-manual.yaml");
        let mut job: CaptureJob = serde_saphyr::from_str(sample).unwrap();
        let time = Timestamp::UNIX_EPOCH;
        let event = serde_json::json!({"source": "SuricataAlert", "fingerprint": "", "eventTime": time, "observedAt": time,
            "flow": {"sourceIP": "10.0.0.1", "destinationIP": "10.0.0.2"},
            "suricata": {"ruleID": 1, "severity": 1, "rule": "$(HOME) $$"}});
        job.spec.for_event = serde_json::from_value(event).unwrap();
        let runner = builder(&config, &job).runner().unwrap();
        let details = runner.env.unwrap().remove(0).value.unwrap();
        assert!(details.contains(r#""rule":"$$(HOME) $$$$""#), "{details}");
    }

    #[test]
    fn pod_follows_the_platform_settings_and_pod_names() {
        let mut config = Installation::from_yaml(&stored::text("b9d0b08/trawl-directory.yaml")).unwrap();
        let sample = include_str!("../../../../../deploy/samples/capturejob-manual.yaml");
        let job = serde_saphyr::from_str(sample).unwrap();
        for (se_linux_type, names_pods) in [(None, false), (Some("spc_t"), true)] {
            config.pods.se_linux_type = se_linux_type.map(String::from);
            let builder = JobBuilder {
                names_pods,
                ..builder(&config, &job)
            };
            let template = builder.build().unwrap().spec.unwrap().template;
            pod::assert_platform_settings(&template, se_linux_type);
            let json = serde_json::to_string(&template).unwrap();
            let counts = ["worker-access", "TRAWL_WORKER_DIR"].map(|word| json.matches(word).count());
            assert_eq!(counts, if names_pods { [2, 1] } else { [0, 0] });
        }
    }
}

//! The sensors of this machine, in the place of a cluster.
//!
//! Commands and pages use a [`kube::Client`] everywhere. `api` answers its requests in this process, and asks each
//! `trawl-standalone` through `sensor`. Searches read the records directly, so they also work while a sensor is stopped.

mod api;
mod hunt;
mod sensor;
mod watch;

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use trawl_artifact::signature::TrustedKeys;
use trawl_local::{NAMESPACE, RECORDS, Request, SERVICE_OUTPUTS, STATE};
use trawl_search::answer::Records;
use trawl_search::archives::ArchiveQuery;

use crate::cli::ClusterArgs;
use crate::{Failure, Platform};
pub use api::refusal_in;
use sensor::Sensor;

/// The directories in [`SERVICE_OUTPUTS`] that are private, and belong to no sensor.
const OTHER_DIRECTORIES: [&str; 3] = ["archive", "history", "lost+found"];

/// At least one sensor. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Local {
    sensors: Arc<[Sensor]>,
    /// The directory of `--local=DIR`.
    named: Option<PathBuf>,
    /// Whether `--local` was given.
    is_explicit: bool,
}

impl Local {
    /// `None` if the arguments mean a cluster, or if this machine has no sensor and `--local` is not given.
    pub fn find(args: &ClusterArgs) -> Result<Option<Self>, Failure> {
        if args.local.is_some() && args.namespace.as_ref().is_some_and(|name| name != NAMESPACE) {
            return Err(Failure::usage("--local has no namespaces").hint("leave out --namespace"));
        }
        let outputs = match &args.local {
            Some(Some(output)) => vec![named_output(output)?],
            None if names_cluster(args) => return Ok(None),
            _ => service_outputs(SERVICE_OUTPUTS.as_ref())?,
        };
        if outputs.is_empty() && args.local.is_some() {
            return Err(
                Failure::usage(format!("--local: no sensor has a directory in {SERVICE_OUTPUTS}")).hint(
                    "make one with sudo trawl-standalone setup -i INTERFACE, or name an output directory with --local=DIR",
                ),
            );
        }
        Ok((!outputs.is_empty()).then(|| Self {
            sensors: outputs.into_iter().map(Sensor::new).collect(),
            named: args.local.clone().flatten(),
            is_explicit: args.local.is_some(),
        }))
    }

    pub fn platform(sensors: Option<&Self>) -> Platform {
        sensors.map_or(Platform::Cluster, |_| Platform::Machine)
    }

    /// The start of a command that selects these sensors as the user did.
    pub fn command_prefix(&self) -> String {
        match &self.named {
            Some(directory) => format!("trawlctl --local={}", directory.display()),
            None if self.is_explicit => "trawlctl --local".into(),
            None => "trawlctl".into(),
        }
    }

    /// The arguments that select these sensors again.
    pub fn args(&self) -> ClusterArgs {
        ClusterArgs {
            local: Some(self.named.clone()),
            ..ClusterArgs::default()
        }
    }

    pub fn outputs(&self) -> impl Iterator<Item = &Path> {
        self.sensors.iter().map(Sensor::output)
    }

    /// The directories with the searchable records.
    pub fn records(&self) -> Vec<PathBuf> {
        self.outputs().map(|output| output.join(RECORDS)).collect()
    }

    /// One message for each sensor that does not answer, with the cause.
    pub async fn unavailable(&self) -> Vec<String> {
        let answers = self.sensors.iter().map(|sensor| sensor.ask(&Request::PublicKey));
        let answers = futures::future::join_all(answers).await.into_iter();
        answers.filter_map(|answer| Some(answer.err()?.message)).collect()
    }

    /// A sensor that does not answer is a problem in the coverage. `None` if no sensor has an archive.
    pub async fn search_archives(&self, query: &ArchiveQuery) -> Option<Records> {
        let request = Request::SearchArchive {
            query: serde_json::json!(query),
        };
        let answers = futures::future::join_all(self.sensors.iter().map(|sensor| sensor.ask(&request))).await;
        let mut all = None::<Records>;
        for answer in answers {
            let found = answer.and_then(|reply| Ok(serde_json::from_value(reply.value)?));
            let found =
                found.unwrap_or_else(|refusal| Some(Records::of_unavailable_archives(&refusal.message)));
            if let Some(found) = found {
                all.get_or_insert_default()
                    .merge(found, query.limit, jiff::Timestamp::now());
            }
        }
        all
    }

    /// The keys of the sensors that run.
    pub async fn keys(&self) -> Result<TrustedKeys, Failure> {
        let keys = self.ask_all::<String>(&Request::PublicKey).await;
        let keys = keys.map_err(|refusal| Failure::new(refusal.message))?;
        TrustedKeys::parse(&keys).map_err(|error| Failure::new(format!("the key of the sensor: {error}")))
    }
}

/// Whether there is a kubeconfig, or a flag that only a cluster has. A kubeconfig that is unusable counts, because its
/// user must not get the answers of another installation.
fn names_cluster(args: &ClusterArgs) -> bool {
    let default_file = std::env::home_dir().map(|home| home.join(".kube/config"));
    args.kubeconfig.is_some()
        || args.context.is_some()
        || args.namespace.as_ref().is_some_and(|name| name != NAMESPACE)
        || std::env::var_os("KUBECONFIG").is_some_and(|files| !files.is_empty())
        || default_file.is_some_and(|file| file.symlink_metadata().is_ok())
}

fn named_output(output: &Path) -> Result<PathBuf, Failure> {
    match output.join(STATE).try_exists() {
        Ok(true) => Ok(output.into()),
        Err(error) if error.kind() != ErrorKind::NotADirectory => Err(unreadable(output, &error)),
        _ => Err(Failure::usage(format!(
            "--local: {} is not an output directory of trawl-standalone",
            output.display()
        ))
        .hint(format!(
            "name the directory of its --output; a service uses {SERVICE_OUTPUTS}/INTERFACE"
        ))),
    }
}

fn service_outputs(parent: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| unreadable(parent, &error))?,
    };
    let (mut outputs, mut private, mut closed) = (Vec::new(), None, Vec::new());
    for path in entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
    {
        match path.join(STATE).try_exists() {
            Ok(true) => outputs.push(path),
            Ok(false) => {}
            // A search without this sensor would look complete.
            Err(error) if admitted_group(&path).is_some() => return Err(unreadable(&path, &error)),
            Err(error) => {
                private = Some(unreadable(parent, &error));
                closed.extend((!OTHER_DIRECTORIES.iter().any(|name| path.ends_with(name))).then_some(path));
            }
        }
    }
    outputs.sort();
    match private {
        Some(failure) if outputs.is_empty() => Err(failure),
        _ => {
            static WARNED: Once = Once::new();
            let warning = |path: &PathBuf| {
                format!(
                    "{} is not searched, because only root may read it",
                    path.display()
                )
            };
            WARNED.call_once(|| crate::output::warn(closed.iter().map(warning)));
            Ok(outputs)
        }
    }
}

/// The name of the group that may enter a directory, if that is not everybody.
pub fn admitted_group(directory: &Path) -> Option<String> {
    let gid = directory
        .metadata()
        .ok()
        .filter(|found| found.mode() & 0o011 == 0o010)?
        .gid();
    let group = uzers::get_group_by_gid(gid);
    Some(group.map_or_else(|| gid.to_string(), |group| group.name().to_string_lossy().into()))
}

fn unreadable(directory: &Path, error: &io::Error) -> Failure {
    let place = directory.display();
    match (error.kind(), admitted_group(directory)) {
        (ErrorKind::PermissionDenied, Some(group)) => Failure::new(format!(
            "access to the sensor in {place} is denied: you are not in the group {group}"
        ))
        .hint(format!(
            "run this with sudo, or join the group and log in again: sudo adduser $USER {group}"
        )),
        (ErrorKind::PermissionDenied, None) => {
            Failure::new(format!("access to {place} is denied, and no group grants it"))
                .hint("run this with sudo")
        }
        _ => Failure::new(format!("cannot read {place}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use trawl_api::CaptureJob;
    use trawl_search::answer::StoredPackets;

    use super::*;
    use crate::connect::Cluster;

    /// A sensor that runs and has no captures, and a sensor that is stopped.
    fn running_and_stopped(root: &Path) -> Cluster {
        let listener = UnixListener::bind(root.join(trawl_local::SOCKET)).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).read_line(&mut String::new()).unwrap();
                writeln!(stream, r#"{{"Ok": {{"value": []}}}}"#).unwrap();
            }
        });
        Cluster::of_sensors(Local {
            sensors: [root.into(), root.join("stopped")].map(Sensor::new).into(),
            named: None,
            is_explicit: false,
        })
    }

    #[tokio::test]
    async fn capture_of_a_stopped_sensor_is_not_called_deleted() {
        let root = tempfile::tempdir().unwrap();
        let cluster = running_and_stopped(root.path());
        let stored = StoredPackets {
            captures: vec!["a".into()],
            ..StoredPackets::default()
        };
        let index = [("id".into(), stored)].into();
        assert!(crate::capture::states(&cluster, &index).await.is_none());
        let connected = cluster.connect().await.unwrap();
        let failure = crate::resource::get::<CaptureJob>(&connected, "a")
            .await
            .unwrap_err();
        assert!(
            failure.to_string().contains("stopped is not running"),
            "{failure}"
        );
    }

    #[test]
    fn services_are_the_directories_with_a_state() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        assert_eq!(service_outputs(&path("absent")), Ok(Vec::new()));
        for name in ["eth1/.state", "eth0/.state", "archive"] {
            fs::create_dir_all(path(name)).unwrap();
        }
        fs::write(path("file"), "").unwrap();
        assert_eq!(service_outputs(root.path()), Ok(vec![path("eth0"), path("eth1")]));
        for name in ["archive", "file", "absent"] {
            let failure = named_output(&path(name)).unwrap_err();
            assert!(
                failure.to_string().contains("not an output directory"),
                "{failure}"
            );
        }
    }
}

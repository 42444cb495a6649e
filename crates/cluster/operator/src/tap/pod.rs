//! The pod of a tap: the sensor, a container for each analyzer, and the volumes between them.

use std::path::Path;

use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, EmptyDirVolumeSource, EnvVar, ExecAction, HTTPGetAction,
    HostPathVolumeSource, PodSpec, Probe, ResourceRequirements, SecretVolumeSource, SecurityContext, Volume,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trawl_api::AnalyzerConfig;
use trawl_config::analyzers::Upstream;
use trawl_config::installation::Installation;
use trawl_config::pods::{AnalyzerSpec, SEARCH_SPOOL_VARIABLE, SensorSpec, tap_objects_name};
use trawl_config::volumes::{self, Volumes};

use crate::pod;

/// Names of the containers that run the sensor's image. The others are named after their analyzers.
pub const SENSOR: &str = "sensor";
pub const INIT: &str = "content";
const PROGRAMS: &str = "programs";
const HEALTH_PORT: i32 = 8081;
/// For checks of content and for `suricata-update`.
const TMP_MIB: u32 = 512;
/// Not that of the sensor, with which an analyzer shares only its group.
const ANALYZER_UID: i64 = 65533;

/// Volumes, and where the sensor mounts them.
#[derive(Clone, Default)]
struct PodVolumes {
    volumes: Vec<Volume>,
    mounts: Vec<VolumeMount>,
}

impl PodVolumes {
    fn add(&mut self, volume: Volume, path: impl AsRef<Path>, read_only: bool) {
        let mount = pod::mount(&volume.name, &path.as_ref().to_string_lossy(), read_only);
        // Both analyzers can have the same upstream directory.
        if self
            .mounts
            .iter()
            .all(|other| other.mount_path != mount.mount_path)
        {
            self.volumes.push(volume);
            self.mounts.push(mount);
        }
    }
}

/// The pod without its placement. `requested` has the tap's part of each of `spec.analyzers`.
pub fn spec(
    config: &Installation,
    spec: &SensorSpec,
    requested: &[&AnalyzerConfig],
) -> Result<PodSpec, serde_json::Error> {
    let (paths, json) = (Volumes(volumes::ROOT.into()), serde_json::to_string(spec)?);
    let mut mounted = prepared_volumes(config, spec, &paths);
    let mut init = container(config, INIT, &["init", "--spec", &json], &mounted);
    init.termination_message_policy = Some("FallbackToLogsOnError".into());
    init.volume_mounts.get_or_insert_default().push(pod::mount(
        PROGRAMS,
        &paths.programs().to_string_lossy(),
        false,
    ));
    mounted.volumes.push(empty_dir(PROGRAMS, None, None));

    add_sensor_volumes(&mut mounted, config, spec, &paths);
    // First, so that it starts although the image of an analyzer cannot be pulled.
    let mut containers = vec![Container {
        resources: Some(resources(config, ring_mib(spec))),
        ..sensor(config, &json, &mounted)
    }];
    for (spec, requested) in spec
        .analyzers
        .iter()
        .zip(requested)
        .filter(|(spec, _)| spec.settings.image.is_some())
    {
        let mut container = analyzer(spec, requested, &paths);
        for variable in proxy_env(config) {
            container.env.get_or_insert_default().push(variable);
        }
        containers.push(container);
        mounted.volumes.push(empty_dir(
            &format!("{}-tmp", spec.name),
            Some("Memory"),
            Some(TMP_MIB),
        ));
    }
    Ok(PodSpec {
        service_account_name: Some(tap_objects_name(&spec.tap.uid)),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(30),
        tolerations: Some(pod::tolerations()),
        image_pull_secrets: pod::pull_secrets(&config.images),
        security_context: Some(pod::pod_security(&config.pods)),
        init_containers: Some(vec![init]),
        containers,
        volumes: Some(mounted.volumes),
        ..PodSpec::default()
    })
}

/// What the init container prepares. The sensor bounds what it writes to disk: a size limit there would evict the pod.
fn prepared_volumes(config: &Installation, spec: &SensorSpec, paths: &Volumes) -> PodVolumes {
    let mut mounted = PodVolumes::default();
    let state = config
        .sensor
        .state_directory
        .as_ref()
        .map(|path| node_directory("state", path));
    if state.is_some() {
        let fallback = empty_dir("temporary-state", None, None);
        mounted.add(fallback, paths.temporary_state(), false);
    }
    mounted.add(
        state.unwrap_or_else(|| empty_dir("state", None, None)),
        paths.state(),
        false,
    );
    for &AnalyzerSpec { name, .. } in &spec.analyzers {
        mounted.add(
            empty_dir(&format!("{name}-config"), None, None),
            paths.config(name),
            false,
        );
        // Only in memory is the limit that of the file system, which stops one analyzer and not the whole pod.
        let logs = empty_dir(
            &format!("{name}-logs"),
            Some("Memory"),
            Some(config.sensor.log_volume_mib),
        );
        mounted.add(logs, paths.log_volume(name), false);
    }
    mounted
}

/// What no other container mounts.
fn add_sensor_volumes(mounted: &mut PodVolumes, config: &Installation, spec: &SensorSpec, paths: &Volumes) {
    mounted.add(
        pod::host_directory("socket", &config.captured.socket_dir),
        pod::SOCKET_DIR,
        false,
    );
    mounted.add(pod::token_volume("api-access"), pod::TOKEN_DIR, true);
    mounted.add(pod::worker_access(), paths.worker(), true);
    for analyzer in &spec.analyzers {
        if let Some(Upstream::Directory { path }) = &analyzer.settings.upstream {
            mounted.add(
                node_directory(&format!("{}-upstream", analyzer.name), path),
                path,
                true,
            );
        }
    }
    if spec.analyzers.iter().all(|analyzer| analyzer.overlay.is_none()) {
        return;
    }
    if let Some(path) = &config.content.layout {
        mounted.add(node_directory("layout", path), path, true);
    }
    if let secret_name @ Some(_) = config.content.registry_secret.clone() {
        let secret = SecretVolumeSource {
            secret_name,
            default_mode: Some(0o440),
            optional: Some(true),
            items: None,
        };
        mounted.add(
            Volume {
                name: "registry".into(),
                secret: Some(secret),
                ..Volume::default()
            },
            paths.registry(),
            true,
        );
    }
}

/// The memory of all rings, which the sensor allocates.
fn ring_mib(spec: &SensorSpec) -> u32 {
    let running = spec
        .analyzers
        .iter()
        .filter(|analyzer| analyzer.settings.image.is_some());
    running
        .map(|analyzer| analyzer.threads * analyzer.ring_mib())
        .sum()
}

/// While a feed is replaced, an analyzer still reads the rings of the one before.
fn resources(config: &Installation, ring_mib: u32) -> ResourceRequirements {
    let sensor = &config.sensor;
    let mib = [
        sensor.memory_request_mib + ring_mib,
        sensor.memory_limit_mib + 2 * ring_mib,
    ];
    let [request, limit] = mib.map(|mib| format!("{mib}Mi"));
    pod::resources(&format!("{}m", sensor.cpu_request_millis), &request, &limit)
}

fn container(config: &Installation, name: &str, args: &[&str], mounted: &PodVolumes) -> Container {
    Container {
        name: name.into(),
        image: Some(config.images.sensor.clone()),
        image_pull_policy: Some("IfNotPresent".into()),
        args: Some(args.iter().copied().map(pod::argument).collect()),
        volume_mounts: Some(mounted.mounts.clone()),
        security_context: Some(pod::container_security()),
        resources: Some(resources(config, 0)),
        env: Some(proxy_env(config)).filter(|env| !env.is_empty()),
        ..Container::default()
    }
}

/// For the programs that fetch content.
fn proxy_env(config: &Installation) -> Vec<EnvVar> {
    let variable = |(name, value)| EnvVar {
        name,
        value: Some(value),
        value_from: None,
    };
    config
        .content
        .proxy_variables()
        .into_iter()
        .map(variable)
        .collect()
}

fn sensor(config: &Installation, spec: &str, mounted: &PodVolumes) -> Container {
    let probe = |path: &str, period, failures| Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.into()),
            port: IntOrString::Int(HEALTH_PORT),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        failure_threshold: Some(failures),
        timeout_seconds: Some(3),
        ..Probe::default()
    };
    let listen = format!("0.0.0.0:{HEALTH_PORT}");
    let args = [
        "run",
        "--spec",
        spec,
        "--socket",
        pod::SOCKET,
        "--health-listen",
        &listen,
    ];
    let mut env = vec![
        pod::field_env("NODE_NAME", "spec.nodeName"),
        pod::field_env("POD_NAME", "metadata.name"),
        EnvVar {
            name: SEARCH_SPOOL_VARIABLE.into(),
            value: Some(config.sensor.search_spool_mib.to_string()),
            value_from: None,
        },
    ];
    env.extend(proxy_env(config));
    Container {
        env: Some(env),
        ports: Some(vec![ContainerPort {
            container_port: HEALTH_PORT,
            name: Some("health".into()),
            ..Default::default()
        }]),
        readiness_probe: Some(probe("/readyz", 2, 1)),
        liveness_probe: Some(probe("/healthz", 10, 6)),
        ..container(config, SENSOR, &args, mounted)
    }
}

fn analyzer(spec: &AnalyzerSpec, requested: &AnalyzerConfig, paths: &Volumes) -> Container {
    let AnalyzerSpec { name, settings, .. } = spec;
    let supervisor = |subcommand: &str| {
        let mut command = trawl_supervisor::install::command(&paths.programs());
        command.extend([subcommand, &settings.log_directory].map(pod::argument));
        Some(command)
    };
    let workers = (!spec.further_workers().is_empty()).then(|| VolumeMount {
        sub_path: Some(volumes::WORKERS_SUBPATH.into()),
        ..pod::mount(
            &format!("{name}-logs"),
            &volumes::mounted_workers().to_string_lossy(),
            false,
        )
    });
    Container {
        name: name.to_string(),
        image: settings.image.clone(),
        image_pull_policy: Some("IfNotPresent".into()),
        command: supervisor("supervise"),
        liveness_probe: Some(Probe {
            exec: Some(ExecAction {
                command: supervisor("probe"),
            }),
            period_seconds: Some(20),
            timeout_seconds: Some(15),
            termination_grace_period_seconds: Some(10),
            ..Probe::default()
        }),
        resources: requested.resources.clone(),
        volume_mounts: Some(
            [
                pod::mount(PROGRAMS, &paths.programs().to_string_lossy(), true),
                VolumeMount {
                    sub_path: Some(volumes::HOSTS_SUBPATH.into()),
                    ..pod::mount(PROGRAMS, "/etc/hosts", true)
                },
                pod::mount(&format!("{name}-config"), &settings.config_directory, true),
                VolumeMount {
                    sub_path: Some(volumes::LOGS_SUBPATH.into()),
                    ..pod::mount(&format!("{name}-logs"), &settings.log_directory, false)
                },
                pod::mount(&format!("{name}-tmp"), "/tmp", false),
                // Otherwise all containers of a pod share it.
                pod::mount(&format!("{name}-tmp"), "/dev/shm", false),
            ]
            .into_iter()
            .chain(workers)
            .collect(),
        ),
        security_context: Some(analyzer_security(spec.has_net_raw)),
        ..Container::default()
    }
}

fn analyzer_security(has_net_raw: bool) -> SecurityContext {
    if !has_net_raw {
        return SecurityContext {
            run_as_user: Some(ANALYZER_UID),
            ..pod::container_security()
        };
    }
    // Kubernetes sets no ambient capabilities, so any other user would lose NET_RAW when its program starts.
    SecurityContext {
        run_as_user: Some(0),
        run_as_non_root: Some(false),
        capabilities: Some(Capabilities {
            drop: Some(vec!["ALL".into()]),
            add: Some(vec!["NET_RAW".into()]),
        }),
        ..pod::container_security()
    }
}

fn empty_dir(name: &str, medium: Option<&str>, limit_mib: Option<u32>) -> Volume {
    let source = EmptyDirVolumeSource {
        medium: medium.map(Into::into),
        size_limit: limit_mib.map(|mib| Quantity(format!("{mib}Mi"))),
    };
    Volume {
        name: name.into(),
        empty_dir: Some(source),
        ..Volume::default()
    }
}

/// Created when it is missing, so that a container starts and reports what is wrong.
fn node_directory(name: &str, path: &str) -> Volume {
    let source = HostPathVolumeSource {
        path: path.into(),
        type_: Some("DirectoryOrCreate".into()),
    };
    Volume {
        name: name.into(),
        host_path: Some(source),
        ..Volume::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_config::analyzers::AnalyzerSettings;
    use trawl_config::pods::{Analyzer, SensorSource};
    use trawl_fixtures::stored;

    use super::*;
    use crate::tap::revision::Revision;
    use crate::tap::workload::{Workload, WorkloadBuilder};

    #[test]
    fn pod_has_the_selinux_type_and_refuses_sidecars() {
        let mut config = Installation::from_yaml(&stored::text("b9d0b08/trawl-directory.yaml")).unwrap();
        let sample = include_str!("../../../../../deploy/samples/networktap-mirror.yaml");
        let tap = serde_saphyr::from_str(sample).unwrap();
        for se_linux_type in [None, Some("spc_t")] {
            config.pods.se_linux_type = se_linux_type.map(String::from);
            let builder = WorkloadBuilder {
                config: &config,
                name: "a",
                uid: "b",
                revision: &Revision::wanted(&tap, &config.analyzers, None),
                owner: Default::default(),
                spec: &tap.spec,
                source: tap.spec.source().unwrap(),
                store_node: None,
            };
            let Ok(Workload::Deployment(deployment)) = builder.workload() else {
                panic!("a mirror tap has a Deployment")
            };
            pod::assert_platform_settings(&deployment.spec.unwrap().template, se_linux_type);
        }
    }

    #[test]
    fn state_directory_of_the_node_has_a_fallback_in_the_pod() {
        let mut config = Installation::from_yaml(&stored::text("b9d0b08/trawl-directory.yaml")).unwrap();
        let sensor = json!({
            "tap": {"namespace": "a", "name": "b", "uid": "c"}, "source": SensorSource::MirrorInterface, "interface": "d",
            "promiscuous": true, "analyzers": [], "content": {}, "spoolBytes": 1,
        });
        let sensor = serde_json::from_value(sensor).unwrap();
        for directory in [Some("/var/lib/trawl/sensor"), None] {
            config.sensor.state_directory = directory.map(String::from);
            let pod = spec(&config, &sensor, &[]).unwrap();
            for container in pod.init_containers.iter().flatten().chain(&pod.containers) {
                let mut mounts = container.volume_mounts.iter().flatten();
                let has_fallback = mounts.any(|mount| mount.mount_path == "/trawl/temporary-state");
                assert_eq!(has_fallback, directory.is_some());
            }
        }
    }

    #[test]
    fn containers_that_fetch_content_get_the_proxy() {
        let yaml = stored::text("b9d0b08/trawl-directory.yaml");
        let mut config = Installation::from_yaml(&yaml).unwrap();
        let mut settings = AnalyzerSettings::new(Analyzer::Suricata);
        settings.image = Some("suricata".into());
        let sensor = json!({
            "tap": {"namespace": "a", "name": "b", "uid": "c"}, "source": SensorSource::MirrorInterface, "interface": "d",
            "promiscuous": true, "analyzers": [AnalyzerSpec::new(Analyzer::Suricata, settings)], "content": {}, "spoolBytes": 1,
        });
        let sensor = serde_json::from_value(sensor).unwrap();
        for proxy in [None, Some("http://proxy.example:3128")] {
            config.content.proxy = proxy.map(String::from);
            let pod = spec(&config, &sensor, &[&AnalyzerConfig::default()]).unwrap();
            assert_eq!(pod.containers.len(), 2);
            for container in pod.containers {
                let variable = container
                    .env
                    .iter()
                    .flatten()
                    .find(|variable| variable.name == "https_proxy");
                assert_eq!(variable.and_then(|variable| variable.value.as_deref()), proxy);
            }
        }
    }
}

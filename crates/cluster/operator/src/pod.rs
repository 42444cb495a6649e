//! Parts of the pods that the operator creates: security contexts, volumes, tolerations.

use k8s_openapi::api::core::v1::{
    Capabilities, ConfigMapProjection, DownwardAPIProjection, DownwardAPIVolumeFile, EnvVar, EnvVarSource,
    HostPathVolumeSource, KeyToPath, LocalObjectReference, Node, ObjectFieldSelector, Pod,
    PodSecurityContext, ProjectedVolumeSource, ResourceRequirements, SELinuxOptions, SeccompProfile,
    SecurityContext, ServiceAccountTokenProjection, Toleration, Volume, VolumeMount, VolumeProjection,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use trawl_api::names::WORKER_AUDIENCE;
use trawl_config::installation::Images;
use trawl_config::platform::PodSettings;
use trawl_config::volumes;

/// User and group of every program except captured.
pub const UID: i64 = 65532;
/// Taint and label of sensor nodes.
pub const SENSOR_KEY: &str = "trawl.cloud/sensor";
pub const SOCKET_DIR: &str = "/run/trawl";
pub const SOCKET: &str = "/run/trawl/captured.sock";
pub const TOKEN_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
pub const TOKEN_SECONDS: i64 = 3600;

/// Metadata of the pods of a workload. They opt out of the sidecars of service meshes, which the policy `trawl-pods` refuses.
pub fn metadata(
    workload: &ObjectMeta,
    annotations: impl IntoIterator<Item = (String, String)>,
) -> ObjectMeta {
    let mut labels = workload.labels.clone().unwrap_or_default();
    labels.insert("sidecar.istio.io/inject".into(), "false".into());
    let linkerd = ("linkerd.io/inject".into(), "disabled".into());
    ObjectMeta {
        labels: Some(labels),
        annotations: Some(annotations.into_iter().chain([linkerd]).collect()),
        ..ObjectMeta::default()
    }
}

pub fn pod_security(settings: &PodSettings) -> PodSecurityContext {
    PodSecurityContext {
        // For the whole pod: its containers connect to each other's sockets, which SELinux denies between types.
        se_linux_options: settings.se_linux_type.clone().map(|name| SELinuxOptions {
            type_: Some(name),
            ..SELinuxOptions::default()
        }),
        run_as_non_root: Some(true),
        run_as_user: Some(UID),
        run_as_group: Some(UID),
        fs_group: Some(UID),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".into(),
            ..SeccompProfile::default()
        }),
        ..PodSecurityContext::default()
    }
}

pub fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities {
            drop: Some(vec!["ALL".into()]),
            add: None,
        }),
        ..SecurityContext::default()
    }
}

pub fn resources(cpu: &str, memory: &str, memory_limit: &str) -> ResourceRequirements {
    let quantity = |text: &str| Quantity(text.into());
    ResourceRequirements {
        requests: Some([("cpu".into(), quantity(cpu)), ("memory".into(), quantity(memory))].into()),
        limits: Some([("memory".into(), quantity(memory_limit))].into()),
        ..ResourceRequirements::default()
    }
}

/// Tolerates the taint of nodes that are reserved for sensors.
pub fn tolerations() -> Vec<Toleration> {
    vec![Toleration {
        key: Some(SENSOR_KEY.into()),
        operator: Some("Exists".into()),
        ..Toleration::default()
    }]
}

pub fn pull_secrets(images: &Images) -> Option<Vec<LocalObjectReference>> {
    let references = images
        .pull_secrets
        .iter()
        .map(|name| LocalObjectReference { name: name.clone() });
    (!images.pull_secrets.is_empty()).then(|| references.collect())
}

/// Escapes an argument: Kubernetes expands `$(NAME)` and turns `$$` into `$`.
pub fn argument(text: &str) -> String {
    text.replace('$', "$$")
}

pub fn mount(volume: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: volume.into(),
        mount_path: path.into(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

/// An existing directory of the host.
pub fn host_directory(volume: &str, path: &str) -> Volume {
    Volume {
        name: volume.into(),
        host_path: Some(HostPathVolumeSource {
            path: path.into(),
            type_: Some("Directory".into()),
        }),
        ..Volume::default()
    }
}

/// The projected token, the cluster's CA and the namespace, as an in-cluster client expects them.
pub fn token_volume(volume: &str) -> Volume {
    let token = ServiceAccountTokenProjection {
        path: "token".into(),
        expiration_seconds: Some(TOKEN_SECONDS),
        ..ServiceAccountTokenProjection::default()
    };
    let ca = ConfigMapProjection {
        name: "kube-root-ca.crt".into(),
        items: Some(vec![KeyToPath {
            key: "ca.crt".into(),
            path: "ca.crt".into(),
            mode: None,
        }]),
        ..ConfigMapProjection::default()
    };
    let namespace = DownwardAPIVolumeFile {
        path: "namespace".into(),
        field_ref: Some(ObjectFieldSelector {
            field_path: "metadata.namespace".into(),
            ..Default::default()
        }),
        ..DownwardAPIVolumeFile::default()
    };
    let sources = vec![
        VolumeProjection {
            service_account_token: Some(token),
            ..Default::default()
        },
        VolumeProjection {
            config_map: Some(ca),
            ..Default::default()
        },
        VolumeProjection {
            downward_api: Some(DownwardAPIProjection {
                items: Some(vec![namespace]),
            }),
            ..Default::default()
        },
    ];
    projected(volume, sources)
}

/// A token for another audience than the API server.
pub fn audience_token_volume(volume: &str, audience: &str) -> Volume {
    let token = ServiceAccountTokenProjection {
        path: "token".into(),
        audience: Some(audience.into()),
        expiration_seconds: Some(TOKEN_SECONDS),
    };
    let source = VolumeProjection {
        service_account_token: Some(token),
        ..Default::default()
    };
    projected(volume, vec![source])
}

/// The worker's address and CA, and a token that is valid only there.
pub fn worker_access() -> Volume {
    let token = ServiceAccountTokenProjection {
        audience: Some(WORKER_AUDIENCE.into()),
        expiration_seconds: Some(TOKEN_SECONDS),
        path: volumes::WORKER_TOKEN.into(),
    };
    let worker = ConfigMapProjection {
        name: volumes::WORKER_CONFIG_MAP.into(),
        optional: Some(true),
        items: None,
    };
    let sources = vec![
        VolumeProjection {
            service_account_token: Some(token),
            ..Default::default()
        },
        VolumeProjection {
            config_map: Some(worker),
            ..Default::default()
        },
    ];
    let projected = ProjectedVolumeSource {
        default_mode: Some(0o440),
        sources: Some(sources),
    };
    Volume {
        name: "worker-access".into(),
        projected: Some(projected),
        ..Volume::default()
    }
}

fn projected(volume: &str, sources: Vec<VolumeProjection>) -> Volume {
    Volume {
        name: volume.into(),
        projected: Some(ProjectedVolumeSource {
            default_mode: Some(0o440),
            sources: Some(sources),
        }),
        ..Volume::default()
    }
}

/// An environment variable from a field of the pod.
pub fn field_env(name: &str, field: &str) -> EnvVar {
    EnvVar {
        name: name.into(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                field_path: field.into(),
                ..Default::default()
            }),
            ..EnvVarSource::default()
        }),
        ..EnvVar::default()
    }
}

/// Why a pod is not running, as reported by the scheduler or the kubelet.
pub fn waiting_reason(pod: &Pod) -> Option<String> {
    waiting_reason_of(pod, |_| true)
}

/// The same, for the containers whose names are selected.
pub fn waiting_reason_of(pod: &Pod, select: impl Fn(&str) -> bool) -> Option<String> {
    let status = pod.status.as_ref()?;
    let conditions = status.conditions.as_deref().unwrap_or_default();
    if let Some(c) = conditions
        .iter()
        .find(|c| c.type_ == "PodScheduled" && c.status == "False")
    {
        return Some(format!(
            "not scheduled: {}",
            c.message.as_deref().or(c.reason.as_deref())?
        ));
    }
    let init = status.init_container_statuses.iter().flatten();
    let states = init.chain(status.container_statuses.iter().flatten());
    states.filter(|c| select(&c.name)).find_map(|c| {
        let waiting = c.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref()?;
        if matches!(reason, "ContainerCreating" | "PodInitializing") {
            return None;
        }
        let last = c.last_state.as_ref().and_then(|s| s.terminated.as_ref());
        let ended = last.map(|t| {
            let cause = t
                .message
                .as_ref()
                .or(t.reason.as_ref())
                .map(|cause| format!(" ({})", cause.trim()));
            format!(
                "; it exited with code {}{}",
                t.exit_code,
                cause.unwrap_or_default()
            )
        });
        let message = waiting.message.as_deref().unwrap_or_default();
        Some(format!(
            "{}: {reason} {message}{}",
            c.name,
            ended.unwrap_or_default()
        ))
    })
}

/// Whether a node can run pods.
pub fn is_node_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|s| s.conditions.iter().flatten());
    conditions.any(|c| c.type_ == "Ready" && c.status == "True")
}

#[cfg(test)]
pub fn assert_platform_settings(
    template: &k8s_openapi::api::core::v1::PodTemplateSpec,
    se_linux_type: Option<&str>,
) {
    let pod = serde_json::json!(template);
    assert_eq!(
        pod["spec"]["securityContext"]["seLinuxOptions"]["type"].as_str(),
        se_linux_type
    );
    assert_eq!(pod["metadata"]["labels"]["sidecar.istio.io/inject"], "false");
    assert_eq!(pod["metadata"]["annotations"]["linkerd.io/inject"], "disabled");
}

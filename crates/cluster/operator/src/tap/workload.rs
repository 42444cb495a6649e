//! The workload of one tap: a Deployment or DaemonSet of sensors, their identity, and a ConfigMap for their notes.

use k8s_openapi::api::apps::v1::{
    DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy, Deployment, DeploymentSpec, DeploymentStrategy,
    RollingUpdateDaemonSet,
};
use k8s_openapi::api::core::v1::{
    Affinity, ConfigMap, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec,
    PodTemplateSpec,
};
use k8s_openapi::api::rbac::v1::PolicyRule;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trawl_api::names::{GROUP, TAP_UID_LABEL};
use trawl_api::{AnalyzerConfig, ByteSize, InterfaceSource, NetworkTapSpec, TapType};
use trawl_config::installation::Installation;
use trawl_config::pods::{
    Analyzer, AnalyzerSpec, ObjectIdentity, SensorSource, SensorSpec, tap_notes_name, tap_objects_name,
};

use super::revision::Revision;
use super::site;
use crate::dependents::{OWNER_ANNOTATION, labels, metadata, rule};
use crate::pod;

/// A CPU limit may be far above what any node has.
const MAX_THREADS: u32 = 64;
/// An idle process of Zeek takes about 150 MiB, and its connections need the rest.
const ZEEK_WORKER_BYTES: u64 = 256 << 20;
/// Makes `kubectl logs` show the observations.
const DEFAULT_CONTAINER_ANNOTATION: &str = "kubectl.kubernetes.io/default-container";

/// Builds the workload of one tap.
pub struct WorkloadBuilder<'a> {
    pub config: &'a Installation,
    pub name: &'a str,
    pub uid: &'a str,
    pub revision: &'a Revision,
    pub owner: OwnerReference,
    pub spec: &'a NetworkTapSpec,
    pub source: &'a InterfaceSource,
    /// The node of a directory store.
    pub store_node: Option<&'a str>,
}

/// The controller of the sensor pods.
pub enum Workload {
    Deployment(Box<Deployment>),
    DaemonSet(Box<DaemonSet>),
}

impl WorkloadBuilder<'_> {
    /// Metadata of all objects of this tap.
    pub fn metadata(&self) -> ObjectMeta {
        let labels = labels("trawl-tap", TAP_UID_LABEL, self.uid);
        metadata(
            &tap_objects_name(self.uid),
            &self.config.namespace,
            self.owner.clone(),
            labels,
        )
    }

    /// Rights of the sensors: to read their tap, to patch its status, to watch its policies and local content, and to write
    /// their notes.
    pub fn sensor_rules(&self) -> Vec<PolicyRule> {
        let site = site::split(self.spec).0;
        let content = [site.suricata.config_map, site.zeek.config_map]
            .into_iter()
            .flatten();
        let own = [
            rule(GROUP, "networktaps", self.name, &["get"]),
            rule(GROUP, "networktaps/status", self.name, &["get", "patch"]),
            rule(
                "",
                "configmaps",
                &tap_objects_name(self.uid),
                &["get", "list", "watch", "patch"],
            ),
        ];
        let content = content.map(|name| rule("", "configmaps", &name, &["get", "list", "watch"]));
        let notes = self
            .node_notes()
            .map(|_| rule("", "configmaps", &tap_notes_name(self.uid), &["patch"]));
        own.into_iter().chain(notes).chain(content).collect()
    }

    /// The sensors' notes for the operator, which have no field in the status. Also has the tap's armed policies and its
    /// site settings.
    pub fn notes(&self) -> ConfigMap {
        ConfigMap {
            metadata: self.metadata(),
            data: Some(site::config_map_data(self.spec)),
            ..ConfigMap::default()
        }
    }

    /// The notes of a tap on many nodes, apart from what its sensors watch.
    pub fn node_notes(&self) -> Option<ConfigMap> {
        (self.spec.type_ == TapType::NodeInterface).then(|| ConfigMap {
            metadata: ObjectMeta {
                name: Some(tap_notes_name(self.uid)),
                ..self.metadata()
            },
            ..ConfigMap::default()
        })
    }

    /// The enabled analyzers: what the sensors get, and what the tap says.
    fn analyzers(&self) -> (Vec<AnalyzerSpec>, Vec<&AnalyzerConfig>) {
        let (tap, installation) = (&self.spec.analyzers, &self.config.analyzers);
        let both = [
            (Analyzer::Suricata, &tap.suricata, &installation.suricata),
            (Analyzer::Zeek, &tap.zeek, &installation.zeek),
        ];
        let enabled = both.into_iter().filter(|(_, requested, _)| requested.enabled);
        let specs = enabled.map(|(name, requested, settings)| {
            let memory_bytes = requested.memory_limit().unwrap_or(1 << 30);
            let spec = AnalyzerSpec {
                name,
                settings: settings.clone(),
                threads: threads(name, requested.cpu_limit().unwrap_or(1), memory_bytes),
                memory_bytes,
                has_net_raw: self.revision.with_net_raw.contains(&name),
                filter: requested.filter.clone().filter(|text| !text.trim().is_empty()),
                cut_off_bytes: requested.cut_off.as_ref().map(ByteSize::bytes),
                cut_encrypted: requested.cut_encrypted.unwrap_or(false),
                extra_logs: requested.extra_logs.clone(),
                logs_protocols: name == Analyzer::Suricata && tap.suricata_logs_protocols(),
                include_sensitive_fields: requested.include_sensitive_fields.unwrap_or(false),
                overlay: requested
                    .custom_content
                    .as_ref()
                    .map(|content| content.reference.clone()),
            };
            (spec, requested)
        });
        specs.unzip()
    }

    fn sensor_spec(&self, analyzers: Vec<AnalyzerSpec>) -> SensorSpec {
        SensorSpec {
            max_silence_seconds: self.spec.max_silence.as_ref().map(|time| time.get().as_secs()),
            accepted_problems: self.spec.accepted_problems.clone().unwrap_or_default(),
            never_record: self
                .spec
                .never_record
                .as_deref()
                .map(trawl_filter::Exclusion::on_one_line)
                .filter(|text| !text.trim().is_empty()),
            tap: ObjectIdentity {
                namespace: self.config.namespace.clone(),
                name: self.name.into(),
                uid: self.uid.into(),
            },
            source: match self.spec.type_ {
                TapType::MirrorInterface => SensorSource::MirrorInterface,
                TapType::NodeInterface => SensorSource::NodeInterface,
            },
            interface: self.source.interface.clone(),
            additional_interfaces: self.source.additional_interfaces.clone().unwrap_or_default(),
            promiscuous: self.source.promiscuous,
            analyzers,
            content: self.config.content.clone(),
            spool_bytes: u64::from(self.config.sensor.spool_mib) << 20,
        }
    }

    /// One sensor for a mirror interface, or one on every selected node for the nodes' own interfaces.
    ///
    /// # Errors
    /// When the sensor's instructions cannot be encoded.
    pub fn workload(&self) -> Result<Workload, serde_json::Error> {
        let meta = self.metadata();
        let selector = LabelSelector {
            match_labels: Some([(TAP_UID_LABEL.to_owned(), self.uid.to_owned())].into()),
            ..LabelSelector::default()
        };
        let annotations = [
            (OWNER_ANNOTATION, self.name),
            (DEFAULT_CONTAINER_ANNOTATION, super::pod::SENSOR),
        ]
        .map(|(key, value)| (key.into(), value.into()));
        let (analyzers, requested) = self.analyzers();
        let template = PodTemplateSpec {
            metadata: Some(pod::metadata(
                &meta,
                annotations.into_iter().chain(self.revision.annotations()),
            )),
            spec: Some(PodSpec {
                affinity: Some(self.affinity()),
                ..super::pod::spec(self.config, &self.sensor_spec(analyzers), &requested)?
            }),
        };
        Ok(match self.spec.type_ {
            TapType::MirrorInterface => Workload::Deployment(Box::new(Deployment {
                metadata: meta,
                spec: Some(DeploymentSpec {
                    replicas: Some(1),
                    // Two sensors would overwrite each other's report.
                    strategy: Some(DeploymentStrategy {
                        type_: Some("Recreate".into()),
                        rolling_update: None,
                    }),
                    selector,
                    template,
                    ..DeploymentSpec::default()
                }),
                status: None,
            })),
            TapType::NodeInterface => Workload::DaemonSet(Box::new(DaemonSet {
                metadata: meta,
                spec: Some(DaemonSetSpec {
                    selector,
                    template,
                    update_strategy: Some(DaemonSetUpdateStrategy {
                        type_: Some("RollingUpdate".into()),
                        rolling_update: Some(RollingUpdateDaemonSet {
                            max_unavailable: Some(IntOrString::Int(1)),
                            ..RollingUpdateDaemonSet::default()
                        }),
                    }),
                    ..DaemonSetSpec::default()
                }),
                status: None,
            })),
        })
    }

    /// The tap's own selector, the label of sensor nodes, and the node of a directory store.
    fn affinity(&self) -> Affinity {
        let selector = &self.source.node_selector;
        let requirement = |key: &str, operator: &str, values: Option<Vec<String>>| NodeSelectorRequirement {
            key: key.into(),
            operator: operator.into(),
            values,
        };
        let mut wanted = vec![requirement(pod::SENSOR_KEY, "In", Some(vec!["true".into()]))];
        for (key, value) in selector.match_labels.iter().flatten() {
            wanted.push(requirement(key, "In", Some(vec![value.clone()])));
        }
        for e in selector.match_expressions.iter().flatten() {
            wanted.push(requirement(&e.key, &e.operator, e.values.clone()));
        }
        let term = NodeSelectorTerm {
            match_expressions: Some(wanted),
            match_fields: self
                .store_node
                .map(|node| vec![requirement("metadata.name", "In", Some(vec![node.into()]))]),
        };
        Affinity {
            node_affinity: Some(NodeAffinity {
                required_during_scheduling_ignored_during_execution: Some(NodeSelector {
                    node_selector_terms: vec![term],
                }),
                ..NodeAffinity::default()
            }),
            ..Affinity::default()
        }
    }
}

/// Threads of Suricata, or processes of Zeek.
fn threads(analyzer: Analyzer, cpus: u32, memory_bytes: u64) -> u32 {
    let most = match analyzer {
        Analyzer::Suricata => MAX_THREADS,
        Analyzer::Zeek => (memory_bytes / ZEEK_WORKER_BYTES).clamp(1, MAX_THREADS.into()) as u32,
    };
    cpus.clamp(1, most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suricata_logs_protocols_unless_the_tap_has_zeek_or_declines() {
        let yaml = trawl_fixtures::stored::text("b9d0b08/trawl-directory.yaml");
        let config = Installation::from_yaml(&yaml).unwrap();
        let sample = include_str!("../../../../../deploy/samples/networktap-mirror.yaml");
        let mut tap: trawl_api::NetworkTap = serde_saphyr::from_str(sample).unwrap();
        for (has_zeek, extra_logs, expected) in [
            (true, None, &[false, false][..]),
            (false, None, &[true]),
            (false, Some(vec!["ssh".into()]), &[true]),
            (false, Some(Vec::new()), &[false]),
        ] {
            let analyzers = &mut tap.spec.analyzers;
            (analyzers.zeek.enabled, analyzers.suricata.extra_logs) = (has_zeek, extra_logs);
            let builder = WorkloadBuilder {
                config: &config,
                name: "a",
                uid: "b",
                revision: &Revision::wanted(&tap, &config.analyzers, None),
                owner: OwnerReference::default(),
                spec: &tap.spec,
                source: tap.spec.source().unwrap(),
                store_node: None,
            };
            let specs = builder.analyzers().0;
            assert_eq!(
                Vec::from_iter(specs.iter().map(|spec| spec.logs_protocols)),
                expected
            );
        }
    }

    #[test]
    fn zeek_gets_a_process_for_each_cpu_that_its_memory_allows() {
        let zeek = |cpus, mib: u64| threads(Analyzer::Zeek, cpus, mib << 20);
        assert_eq!(
            [zeek(4, 2048), zeek(4, 512), zeek(4, 100), zeek(0, 512)],
            [4, 2, 1, 1]
        );
        assert_eq!(threads(Analyzer::Suricata, 1000, 1 << 20), MAX_THREADS);
    }
}

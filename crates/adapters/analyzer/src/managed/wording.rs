//! The advice that differs between a cluster and one machine, because their users change other settings.

use trawl_config::pods::Analyzer;
use trawl_coverage::Platform;

use crate::blindness::Remedies;

const CLUSTER_REMEDIES: Remedies = Remedies {
    no_rules: "provide *.rules files through analyzers.suricata.upstream in trawl.yaml, or through configMap or customContent in the tap",
    failed_rules: "see the log of its container",
    memory_cap: "raise the memory limit of Suricata in the tap",
    gaps: "check the load of the mirror port, and the drops of the tap",
    checksums: "remove stream.checksum-validation from site.yaml",
    dropped_alerts: "raise packet-alert-max in site.yaml",
};

const MACHINE_REMEDIES: Remedies = Remedies {
    no_rules: "give it --rules or --fetch-rules",
    failed_rules: "see its journal",
    memory_cap: "raise --suricata-memory",
    ..CLUSTER_REMEDIES
};

/// The parts of an analyzer's reasons that name a setting or a place.
pub struct Wording {
    pub remedies: &'static Remedies,
    /// What the supervisor runs in.
    pub container: &'static str,
    pub log_volume: &'static str,
    pub home_networks: &'static str,
    pub feed_filter: &'static str,
    /// The uppermost layer of the content, in a list of layers and alone.
    pub site_layer: &'static str,
    pub site_settings: &'static str,
    pub check_memory: &'static str,
    pub enlarge_log_volume: &'static str,
    pub add_cpu: &'static str,
    pub reduce_load: &'static str,
    pub restart: &'static str,
}

impl Wording {
    pub fn of(platform: Platform) -> Self {
        match platform {
            Platform::Cluster => Self {
                remedies: &CLUSTER_REMEDIES,
                container: "container",
                log_volume: "log volume",
                home_networks: "spec.analyzers.homeNetworks",
                feed_filter: "the filter of the tap",
                site_layer: "the tap's own settings and files",
                site_settings: "settings of the tap",
                check_memory: "check its memory limit",
                enlarge_log_volume: "raise sensor.logVolumeMiB",
                add_cpu: "raise its CPU limit",
                reduce_load: "give it a filter, a cutOff or cutEncrypted",
                restart: "delete the pod",
            },
            Platform::Machine => Self {
                remedies: &MACHINE_REMEDIES,
                container: "supervisor",
                log_volume: "disk",
                home_networks: "--home-net",
                feed_filter: "--feed-filter",
                site_layer: "the files of --rules",
                site_settings: "files of --rules",
                check_memory: "check the memory of the machine",
                enlarge_log_volume: "free disk space",
                add_cpu: "raise --threads",
                reduce_load: "add --feed-filter, --cut-off or --cut-encrypted",
                restart: "restart the service",
            },
        }
    }
}

/// Adds `advice` about `trawl.yaml` to a reason. One machine has no such file.
pub fn with_installation_advice(platform: Platform, reason: String, advice: &str) -> String {
    match platform {
        Platform::Cluster => format!("{reason}; {advice}"),
        Platform::Machine => reason,
    }
}

/// What to do about a program that cannot start. `may_need_root` if a permission was denied.
pub fn repair_program(platform: Platform, name: Analyzer, may_need_root: bool) -> String {
    let correct = format!("correct analyzers.{name}.image or .command in trawl.yaml");
    match platform {
        Platform::Cluster if may_need_root => correct + ", or set .feed to veth if it must run as root",
        Platform::Cluster => correct,
        Platform::Machine => format!("install {name} again"),
    }
}

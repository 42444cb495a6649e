//! The fields of `trawl.json` that say what a sensor watches, and where it keeps and gets things.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use trawl_api::limits::{
    CAPTURE_DURATION, DurationRange, MAX_DISABLED_RULES, MAX_SILENCE, is_acceptable_problem,
};
use trawl_config::admission::Retention;
use trawl_config::analyzers::{Archive, is_proxy};
use trawl_config::notifications::Notifications;
use trawl_config::store::S3Config;
use trawl_control::validation::MAX_INTERFACES;

use super::{Configuration, Mode, Requirement, is_interface_name, require, require_set, violations};
use crate::reboot::turn::TURNS;

/// The NetworkTap `mirror`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct StarterTap {
    pub interface: String,
    #[serde(default)]
    pub additional_interfaces: Vec<String>,
    #[serde(default)]
    pub home_networks: Vec<String>,
    #[serde(default)]
    pub zeek: bool,
    #[serde(default)]
    pub cut_encrypted: bool,
    pub max_silence: Option<String>,
    pub never_record: Option<String>,
    #[serde(default)]
    pub disabled_rules: Vec<u32>,
    pub hunt_new_rules: Option<bool>,
    #[serde(default)]
    pub accepted_problems: Vec<String>,
}

impl StarterTap {
    pub fn interfaces(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.interface).chain(&self.additional_interfaces)
    }
}

/// The CapturePolicy `alerts`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct StarterPolicy {
    pub severities: Vec<u8>,
    pub duration: String,
    pub max_captures_per_hour: u32,
    /// The shares have no default, because an update must not change the policy of an existing file.
    pub max_captures_per_rule: Option<u32>,
    pub max_captures_per_source: Option<u32>,
    pub archive_flows: Option<bool>,
    pub flow_history_on_disk: Option<bool>,
}

impl Default for StarterPolicy {
    fn default() -> Self {
        Self {
            severities: vec![1],
            duration: "1m".into(),
            max_captures_per_hour: 10,
            max_captures_per_rule: None,
            max_captures_per_source: None,
            archive_flows: None,
            flow_history_on_disk: None,
        }
    }
}

/// What is absent stays as the image has it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct DiskHistory {
    pub size: Option<String>,
    pub max_age_hours: Option<u32>,
    pub encrypted: bool,
}

/// The archive of alert flows, and the flow history in its directory. What is absent stays as the image has it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct FlowArchive {
    pub size: Option<String>,
    pub keep_free: Option<String>,
    pub flow_history_daily_writes: Option<String>,
    /// In base64.
    pub key: Option<String>,
}

impl FlowArchive {
    /// `None` without a valid key.
    pub fn key_bytes(&self) -> Option<[u8; 32]> {
        STANDARD.decode(self.key.as_ref()?).ok()?.try_into().ok()
    }
}

/// The history in memory of each tap. What is absent stays as the image has it.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct MemoryHistory {
    pub size: Option<String>,
    pub seconds: Option<u32>,
}

impl MemoryHistory {
    /// `None` without a valid size.
    pub fn size_mib(&self) -> Option<u64> {
        parse_mib(self.size.as_deref()?).filter(|mib| (8..=4096).contains(mib))
    }
}

/// How the capture daemon uses the CPUs. What is absent stays as the image has it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Captured {
    pub busy_poll_microseconds: Option<u32>,
    pub reserved_millicores: Option<u32>,
    pub queues: Option<u64>,
}

/// The search engine of an embedded installation.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Search {
    pub enabled: bool,
    pub retention_days: u32,
    pub size: Option<String>,
}

impl Default for Search {
    fn default() -> Self {
        Self {
            enabled: true,
            retention_days: 30,
            size: None,
        }
    }
}

impl Search {
    /// `None` without a valid size.
    pub fn size_mib(&self) -> Option<u64> {
        parse_mib(self.size.as_deref()?).filter(|mib| *mib >= 64)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct BucketStore {
    pub s3: S3Config,
    pub access_key_id: String,
    pub secret_access_key: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Rules {
    pub source: RuleSource,
    pub url: Option<String>,
    pub public_key: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RuleSource {
    EtOpen,
    Url,
    File,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct UpdateSource {
    pub url: Option<String>,
    /// What `gpg --export` writes, in base64.
    pub key: Option<String>,
    /// Counts from 1.
    pub reboot_turn: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct InstallTarget {
    pub disk: String,
    #[serde(default)]
    pub overwrite: bool,
}

impl Rules {
    /// The archive, if it is signed.
    pub fn archive(&self) -> Option<Archive> {
        Some(Archive {
            url: self.url.clone()?,
            sha256: None,
            public_key: Some(self.public_key.clone()?),
        })
    }
}

impl UpdateSource {
    pub fn keyring(&self) -> Option<Vec<u8>> {
        // The first packet of OpenPGP is a public key, in the old or the new format (RFC 9580, section 4.2).
        let is_public_key = |bytes: &Vec<u8>| bytes.len() > 32 && matches!(bytes[0], 0x98..=0x9a | 0xc6);
        STANDARD.decode(self.key.as_ref()?).ok().filter(is_public_key)
    }
}

pub(super) fn problems(file: &Configuration, mode: Option<Mode>) -> Vec<String> {
    let only_embedded = [
        ("tap", file.tap.is_some()),
        ("policy", file.policy.is_some()),
        ("retention", file.retention.is_some()),
        ("search", file.search.is_some()),
        ("store", file.store.is_some()),
        ("sizing", file.sizing.is_some()),
        ("rules", file.rules.is_some()),
        ("notifications", file.notifications.is_some()),
    ];
    let misplaced = only_embedded
        .iter()
        .filter(|(_, is_set)| *is_set && mode != Some(Mode::Embedded))
        .map(|(field, _)| format!("{field}: only an embedded control plane reads it; set it in the cluster"));
    let lacks_tap = mode == Some(Mode::Embedded) && file.tap.is_none();
    let requirements = [
        vec![
            require(
                file.policy.is_none() || !lacks_tap,
                "policy: needs the field tap, whose alerts it captures",
            ),
            require(
                file.sizing.is_none() || !lacks_tap,
                "sizing: needs the field tap, whose analyzers it sizes",
            ),
        ],
        detection_rules(file),
        storage_rules(file),
        archive_rules(&file.archive),
        captured_rules(&file.captured),
        source_rules(file),
        super::sizing::rules(file),
    ];
    let broken = violations(requirements.into_iter().flatten());
    let bucket = file.store.iter().flat_map(|store| store.s3.problems("store.s3"));
    let receivers = file
        .notifications
        .iter()
        .flat_map(Notifications::problems_with_secrets);
    misplaced
        .chain(broken)
        .chain(bucket.chain(receivers).map(|problem| problem.to_string()))
        .collect()
}

fn detection_rules(file: &Configuration) -> Vec<Requirement> {
    let (tap, policy) = (file.tap.as_ref(), file.policy.as_ref());
    let additional = tap.map_or(&[][..], |tap| &tap.additional_interfaces);
    let are_severities =
        |all: &[u8]| !all.is_empty() && is_set(all) && all.iter().all(|one| (1..=4).contains(one));
    vec![
        require(
            tap.is_none_or(|tap| is_interface_name(&tap.interface) && tap.interface != "lo"),
            "tap.interface: must be the name of a NIC, as the console lists it",
        ),
        require(
            tap.is_none_or(|tap| tap.interface != file.management.interface),
            "tap.interface: is the management interface; name the NIC that gets the mirrored traffic",
        ),
        require(
            additional.len() < MAX_INTERFACES
                && additional
                    .iter()
                    .all(|name| is_interface_name(name) && name != "lo"),
            "tap.additionalInterfaces: must be at most 7 names of NICs, as the console lists them",
        ),
        require(
            tap.is_none_or(|tap| is_set(&Vec::from_iter(tap.interfaces()))),
            "tap.additionalInterfaces: must name each NIC once, and must not repeat tap.interface",
        ),
        require(
            !additional.contains(&file.management.interface),
            "tap.additionalInterfaces: contains the management interface; name only NICs that get the mirrored traffic",
        ),
        require_set(
            tap.map_or(&[][..], |tap| &tap.home_networks),
            256,
            |one| trawl_text::parse_network(one).is_some(),
            "tap.homeNetworks: must be at most 256 different addresses or networks, such as 10.0.0.0/8",
        ),
        require_set(
            tap.map_or(&[][..], |tap| &tap.disabled_rules),
            MAX_DISABLED_RULES,
            |rule| *rule != 0,
            "tap.disabledRules: must be at most 4096 different signature IDs, such as 2210045",
        ),
        require_set(
            tap.map_or(&[][..], |tap| &tap.accepted_problems),
            usize::MAX,
            |kind| is_acceptable_problem(kind),
            "tap.acceptedProblems: must be different kinds of problems that can be accepted, such as OneDirection",
        ),
        require(
            tap.and_then(|tap| tap.max_silence.as_deref())
                .is_none_or(|text| is_duration(text, MAX_SILENCE)),
            "tap.maxSilence: must be a duration from 10s to 8760h, such as 5m or 72h",
        ),
        require(
            tap.and_then(|tap| tap.never_record.as_deref())
                .is_none_or(is_filter_text),
            "tap.neverRecord: must be a valid BPF filter of at most 1024 printable ASCII characters, such as net 10.9.0.0/24; trawlctl filter test names the mistake",
        ),
        require(
            policy.is_none_or(|policy| are_severities(&policy.severities)),
            "policy.severities: must be different numbers from 1 to 4, and at least one",
        ),
        require(
            policy.is_none_or(|policy| is_duration(&policy.duration, CAPTURE_DURATION)),
            "policy.duration: must be a duration from 1s to 1h, such as 30s or 1m30s",
        ),
        require(
            policy.is_none_or(|policy| (1..=100).contains(&policy.max_captures_per_hour)),
            "policy.maxCapturesPerHour: must be 1 to 100",
        ),
        require(
            policy
                .and_then(|policy| policy.max_captures_per_rule)
                .is_none_or(|most| (1..=100).contains(&most)),
            "policy.maxCapturesPerRule: must be 1 to 100",
        ),
        require(
            policy
                .and_then(|policy| policy.max_captures_per_source)
                .is_none_or(|most| (1..=100).contains(&most)),
            "policy.maxCapturesPerSource: must be 1 to 100",
        ),
    ]
}

fn archive_rules(archive: &FlowArchive) -> Vec<Requirement> {
    vec![
        require(
            archive.size.as_deref().is_none_or(is_disk_space),
            "archive.size: must be \"0\" for none, a share from 1% to 99%, or 64Mi or more, such as 50Gi",
        ),
        require(
            archive.keep_free.as_deref().is_none_or(is_disk_space),
            "archive.keepFree: must be \"0\", a share from 1% to 99%, or 64Mi or more, such as 10Gi",
        ),
        require(
            (archive.flow_history_daily_writes.as_deref())
                .is_none_or(|text| text == "100%" || (text != "0" && is_disk_space(text))),
            "archive.flowHistoryDailyWrites: must be a share from 1% to 100%, or 64Mi or more, such as 2T",
        ),
        require(
            archive.key.is_none() || archive.key_bytes().is_some(),
            "archive.key: must be the output of `openssl rand -base64 32`",
        ),
    ]
}

fn captured_rules(captured: &Captured) -> Vec<Requirement> {
    vec![
        require(
            captured
                .busy_poll_microseconds
                .is_none_or(|time| (1..=1000).contains(&time)),
            "captured.busyPollMicroseconds: must be 1 to 1000",
        ),
        require(
            captured
                .reserved_millicores
                .is_none_or(|cpu| (1..=1_024_000).contains(&cpu)),
            "captured.reservedMillicores: must be 1 to 1024000",
        ),
        require(
            captured.queues.is_none_or(|queues| (1..=64).contains(&queues)),
            "captured.queues: must be 1 to 64",
        ),
    ]
}

fn storage_rules(file: &Configuration) -> Vec<Requirement> {
    let is_key = |key: &str| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_graphic());
    let install = file.install.as_ref().map(|install| &*install.disk);
    let search = file.search.clone().unwrap_or_default();
    vec![
        require(
            (1..=9999).contains(&search.retention_days),
            "search.retentionDays: must be 1 to 9999",
        ),
        require(
            search.size.is_none() || search.size_mib().is_some(),
            "search.size: must be 64Mi or more as a whole number with Mi or Gi, such as 20Gi",
        ),
        require(
            file.retention.as_deref().is_none_or(Retention::is_ceiling),
            "retention: must be whole hours or days from 1h to 30d, such as 12h or 14d",
        ),
        require(
            file.history.size.as_deref().is_none_or(is_disk_space),
            "history.size: must be \"0\" for none, a share from 1% to 99%, or 64Mi or more as a whole number with M, Mi, G, Gi, T or Ti, such as 500Gi",
        ),
        require(
            (file.history.max_age_hours).is_none_or(|hours| (1..=10_000).contains(&hours)),
            "history.maxAgeHours: must be 1 to 10000",
        ),
        require(
            file.memory_history.size.is_none() || file.memory_history.size_mib().is_some(),
            "memoryHistory.size: must be 8Mi to 4Gi as a whole number with Mi or Gi, such as 512Mi",
        ),
        require(
            (file.memory_history.seconds).is_none_or(|seconds| (1..=86_400).contains(&seconds)),
            "memoryHistory.seconds: must be 1 to 86400",
        ),
        require(
            (file.store.as_ref()).is_none_or(|store| Url::parse(&store.s3.endpoint).is_ok()),
            "store.s3.endpoint: must be an address such as https://s3.example:9000",
        ),
        require(
            file.data_disk.as_deref().is_none_or(is_device),
            "dataDisk: must be the path of a disk, such as /dev/sdb or one in /dev/disk/by-id",
        ),
        require(
            install.is_none_or(is_device),
            "install.disk: must be the path of a disk, such as /dev/nvme0n1 or one in /dev/disk/by-id",
        ),
        require(
            install.is_none() || install != file.data_disk.as_deref(),
            "dataDisk: must be another disk than install.disk",
        ),
        require(
            (file.store.as_ref())
                .is_none_or(|store| is_key(&store.access_key_id) && is_key(&store.secret_access_key)),
            "store: accessKeyId and secretAccessKey must not be empty, and have no spaces or line breaks",
        ),
    ]
}

fn source_rules(file: &Configuration) -> Vec<Requirement> {
    let (rules, update) = (file.rules.as_ref(), &file.update);
    let is_minisign_key =
        |key: &str| key.len() == 56 && key.starts_with("RW") && STANDARD.decode(key).is_ok();
    vec![
        require(
            update
                .reboot_turn
                .is_none_or(|turn| (1..=usize::from(TURNS)).contains(&turn)),
            "update.rebootTurn: must be 1 to 6",
        ),
        require(
            file.proxy.as_deref().is_none_or(is_proxy),
            "proxy: must be http://HOST:PORT without a password, such as http://proxy.example:3128",
        ),
        require(
            rules.is_none_or(|rules| (rules.source == RuleSource::Url) == rules.url.is_some()),
            "rules.url: the source \"url\" needs it, and the other sources do not allow it",
        ),
        require(
            (rules.and_then(|rules| rules.url.as_deref())).is_none_or(|url| is_url(url, &["https"])),
            "rules.url: must begin with https://, and have no password",
        ),
        require(
            rules.is_none_or(|rules| {
                (rules.public_key.as_deref()).is_none_or(|key| rules.url.is_some() && is_minisign_key(key))
            }),
            "rules.publicKey: must be the 56 characters of a minisign key, and needs rules.url",
        ),
        require(
            (update.url.as_deref())
                .is_none_or(|url| is_url(url, &["http", "https"]) && !url.contains(['%', '@', '?', '#'])),
            "update.url: must be the http:// or https:// address of a directory, without %, @, ? and #",
        ),
        require(
            update.key.is_none() || update.keyring().is_some(),
            "update.key: must be the output of `gpg --export | base64 -w0`",
        ),
    ]
}

fn is_set<T: PartialEq>(all: &[T]) -> bool {
    all.iter()
        .enumerate()
        .all(|(index, one)| !all[..index].contains(one))
}

/// Digits without a sign, and what follows them.
fn number_and_unit(text: &str) -> Option<(u64, &str)> {
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let is_plain = digits == "0" || !digits.starts_with('0');
    Some((digits.parse().ok().filter(|_| is_plain)?, unit))
}

/// A whole number of up to seven digits with `Mi` or `Gi`, in MiB.
pub(super) fn parse_mib(text: &str) -> Option<u64> {
    match number_and_unit(text)? {
        (mib @ ..=9_999_999, "Mi") => Some(mib),
        (gib @ ..=9_999_999, "Gi") => Some(gib << 10),
        _ => None,
    }
}

fn is_filter_text(text: &str) -> bool {
    (1..=trawl_api::limits::MAX_FILTER).contains(&text.len())
        && matches!(trawl_filter::Exclusion::compile(text), Ok(Some(_)))
}

fn is_duration(text: &str, range: DurationRange) -> bool {
    trawl_text::parse_duration(text).is_ok_and(|time| (range.min..=range.max).contains(&time))
}

fn is_disk_space(text: &str) -> bool {
    matches!(
        number_and_unit(text),
        Some(
            (0, "")
                | (1..=99, "%")
                | (64..=9_999_999, "Mi")
                | (68..=9_999_999, "M")
                | (1..=9_999_999, "Gi" | "G" | "Ti" | "T")
        )
    )
}

fn is_device(text: &str) -> bool {
    text.strip_prefix("/dev/").is_some_and(|name| {
        !name.is_empty() && !name.contains("..") && name.bytes().all(|byte| byte.is_ascii_graphic())
    })
}

fn is_url(text: &str, schemes: &[&str]) -> bool {
    let is_plain = |url: Url| {
        schemes
            .iter()
            .any(|scheme| text.starts_with(&format!("{scheme}://")))
            && url.username().is_empty()
            && url.password().is_none()
    };
    text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\') && Url::parse(text).is_ok_and(is_plain)
}

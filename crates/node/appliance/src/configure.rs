//! Applies `trawl.json`. The results are in `/run`, so each boot begins from the file.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::{Map, Value, json};

use crate::applied::{self, DIRECTORY};
use crate::configuration::site::DiskHistory;
use crate::configuration::{self, Configuration, Management, Mode, is_mac_address, syntax};
use crate::files::write;
use crate::settings::Settings;
use crate::{firewall, installation, restore, sizing, state, usb};

mod archive;
mod resources;

/// Its name sorts before that of the mirror interfaces, whose pattern may match too.
const NETWORK: &str = "/run/systemd/network/10-trawl-management.network";
/// The environment of captured, which takes precedence over that of its unit.
const CAPTURED: &str = "captured.env";
/// In the state: the name that the node of an embedded control plane got at its first boot.
const NODE_NAME: &str = "node-name";
/// The fields of `trawl.json` that every version knows, and those that this one knows besides.
const FIRST_FIELDS: &str = "name management server token publicName sshKeys";
const LATER_FIELDS: &str = "tap policy rules retention search store notifications history archive memoryHistory captured sizing dataDisk proxy firewall update install usb";
/// Fields that are younger than the object that has them, or that accept more than they did at first.
const INNER_FIELDS: [&str; 16] = [
    "tap.acceptedProblems",
    "tap.disabledRules",
    "tap.additionalInterfaces",
    "tap.maxSilence",
    "tap.neverRecord",
    "tap.cutEncrypted",
    "tap.huntNewRules",
    "archive.flowHistoryDailyWrites",
    "captured.queues",
    "store.s3.proxy",
    "policy.maxCapturesPerRule",
    "policy.maxCapturesPerSource",
    "policy.archiveFlows",
    "policy.flowHistoryOnDisk",
    "policy.duration",
    "update.rebootTurn",
];

pub fn run(settings: &Settings) -> anyhow::Result<()> {
    // Without a valid file, the limits of the image would shrink a larger history or archive.
    keep_packets_off_disk()?;
    restore::finish_state();
    let credential = std::env::var_os("CREDENTIALS_DIRECTORY")
        .map(|directory| PathBuf::from(directory).join("trawl.config"))
        .filter(|path| path.exists());
    if credential.is_none() {
        usb::correct(settings);
    }
    let source = credential.as_ref().unwrap_or(&settings.file);
    let bytes = configuration::read(source).with_context(|| source.display().to_string())?;
    write(&applied::copy_path(), 0o600, &bytes)?;
    let configuration =
        Configuration::parse(&bytes, settings.mode).map_err(|problems| anyhow!(problems.join("; ")))?;

    write(
        Path::new(NETWORK),
        0o644,
        network(&configuration.management).as_bytes(),
    )?;
    firewall::open_ports(settings, &configuration.firewall);
    let node_name = node_name(&configuration, settings.mode);
    if let Some(storage) = usb::Storage::of(&configuration) {
        remember(usb::STORAGE, &serde_json::to_string(&storage)?);
    }
    archive::write_key(&configuration.archive)?;
    let machine = sizing::machine::measure(settings, configuration.tap.as_ref());
    let sizing = sizing::decide(machine, settings, &configuration);
    for (name, text) in [
        ("authorized_keys", configuration.ssh_keys.join("\n")),
        (
            CAPTURED,
            captured_environment(&configuration.history)
                + &archive::environment(&configuration.archive)
                + &resources::captured_environment(&configuration),
        ),
        (
            "reserved.env",
            resources::raise_memory_limit(settings, &sizing)
                + &resources::reserve_cpu(&configuration, &sizing),
        ),
        (
            "mirror.env",
            resources::interface_environment(&configuration, &sizing),
        ),
        (applied::SIZING, serde_json::to_string(&sizing)?),
        (
            "installation.json",
            installation::describe(&configuration, &node_name, &sizing).to_string(),
        ),
        ("k3s.yaml", k3s(&configuration, &node_name, settings.mode)),
        ("management", configuration.management.interface.clone()),
        ("proxy.env", proxy_environment(configuration.proxy.as_deref())),
        ("public-name", configuration.public_name().into()),
    ] {
        write(&Path::new(DIRECTORY).join(name), 0o600, text.as_bytes())?;
    }
    if let Some(image) = &settings.image {
        let of_image = image.update_keyring.as_ref().and_then(|path| fs::read(path).ok());
        let keyring = configuration.update.keyring().or(of_image).unwrap_or_default();
        write(&Path::new(DIRECTORY).join("update-key.pgp"), 0o600, &keyring)?;
        remember(
            &format!("fields-{}", image.version.replace('.', "_")),
            &known_fields(),
        );
    }
    rustix::system::sethostname(configuration.name.as_bytes()).context("cannot set the host name")
}

/// Under another name k3s would register a second node, and leave the pods and taps of the first one waiting.
fn node_name(configuration: &Configuration, mode: Option<Mode>) -> String {
    if mode != Some(Mode::Embedded) {
        return configuration.name.clone();
    }
    let first = Some(state::load(NODE_NAME)).filter(|name| !name.is_empty());
    let name = first.unwrap_or_else(|| configuration.name.clone());
    remember(NODE_NAME, &name);
    name
}

/// A full or broken state must not keep the machine from the network.
fn remember(name: &str, text: &str) {
    if state::load(name) != text
        && let Err(error) = state::save(name, text)
    {
        eprintln!("{error:#}");
    }
}

/// The fields of the file that the next boot reads, which this other version would refuse.
pub fn fields_unknown_to(version: &str, settings: &Settings) -> Vec<String> {
    let bytes = configuration::read(&settings.file).unwrap_or_default();
    unknown_fields(
        &bytes,
        &state::load(&format!("fields-{}", version.replace('.', "_"))),
    )
}

fn unknown_fields(bytes: &[u8], later_fields: &str) -> Vec<String> {
    let file: Map<String, Value> = syntax::decode(bytes).unwrap_or_default();
    let known = Vec::from_iter(FIRST_FIELDS.split(' ').chain(later_fields.split(' ')));
    let is_set = |path: &&str| {
        let mut names = path.split('.');
        let outer = names.next().and_then(|name| file.get(name));
        match outer.and_then(|outer| names.try_fold(outer, |value, name| value.get(name))) {
            // Every version with a policy reads one whole number of seconds, minutes or hours.
            Some(Value::String(text)) if *path == "policy.duration" => {
                text.starts_with('0') || text.trim_start_matches(|c: char| c.is_ascii_digit()).len() != 1
            }
            value => value.is_some(),
        }
    };
    let inner = INNER_FIELDS.into_iter().filter(is_set).map(String::from);
    let all = file.keys().cloned().chain(inner);
    all.filter(|field| !known.contains(&field.as_str())).collect()
}

/// What this version records for [`unknown_fields`].
fn known_fields() -> String {
    format!("{LATER_FIELDS} {}", INNER_FIELDS.join(" "))
}

/// Turns off the disk history and the archive for this boot.
pub fn keep_packets_off_disk() -> anyhow::Result<()> {
    write(
        &Path::new(DIRECTORY).join(CAPTURED),
        0o600,
        b"TRAWL_DISK_HISTORY=0\nTRAWL_ARCHIVE_SIZE=0\n",
    )
}

fn network(management: &Management) -> String {
    let Management {
        interface,
        address,
        gateway,
        dns,
        ntp,
    } = management;
    let key = if is_mac_address(interface) {
        "PermanentMACAddress"
    } else {
        "Name"
    };
    let mut lines = vec!["[Match]".into(), format!("{key}={interface}"), "[Network]".into()];
    lines.extend(dns.iter().map(|server| format!("DNS={server}")));
    lines.extend(ntp.iter().map(|server| format!("NTP={server}")));
    lines.push(match (address, gateway) {
        (Some(address), None) => format!("Address={address}\n"),
        (Some(address), Some(gateway)) => format!("Address={address}\nGateway={gateway}\n"),
        // The default identifier follows the machine ID, which some firmware does not keep.
        (None, _) => "DHCP=yes\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n".into(),
    });
    lines.join("\n")
}

fn captured_environment(history: &DiskHistory) -> String {
    let lines = [
        history
            .size
            .as_ref()
            .map(|size| format!("TRAWL_DISK_HISTORY={size}\n")),
        history
            .max_age_hours
            .map(|hours| format!("TRAWL_DISK_HISTORY_AGE={hours}h\n")),
        history
            .encrypted
            .then(|| "TRAWL_DISK_HISTORY_KEY=/run/trawl/history.key\n".into()),
    ];
    lines.into_iter().flatten().collect()
}

/// For the images that containerd pulls. k3s itself must reach its server and its pods directly.
fn proxy_environment(proxy: Option<&str>) -> String {
    let lines = |proxy| format!("CONTAINERD_HTTP_PROXY={proxy}\nCONTAINERD_HTTPS_PROXY={proxy}\n");
    proxy.map(lines).unwrap_or_default()
}

/// JSON is YAML too.
fn k3s(configuration: &Configuration, node_name: &str, mode: Option<Mode>) -> String {
    let mut file = json!({"node-name": node_name});
    for (key, value) in [("server", &configuration.server), ("token", &configuration.token)] {
        if let Some(value) = value {
            file[key] = json!(value);
        }
    }
    if mode == Some(Mode::Embedded) {
        file["tls-san"] = json!([configuration.public_name()]);
    }
    file.to_string()
}

#[cfg(test)]
mod stored;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::tests::joining;

    #[test]
    fn management_interface_is_matched_by_name_or_mac_address() {
        let by_name = network(&joining(&json!({})).management);
        assert!(by_name.starts_with("[Match]\nName=enp1s0\n[Network]\nDHCP=yes\n"));
        let management = json!({"interface": "02-00-00-00-00-AB", "address": "192.0.2.5/24", "gateway": "192.0.2.1", "dns": ["192.0.2.2"], "ntp": ["time.example"]});
        assert_eq!(
            network(&joining(&json!({"management": management})).management),
            "[Match]\nPermanentMACAddress=02:00:00:00:00:ab\n[Network]\nDNS=192.0.2.2\nNTP=time.example\nAddress=192.0.2.5/24\nGateway=192.0.2.1\n"
        );
    }

    #[test]
    fn history_changes_only_what_the_file_names() {
        let environment = |history| captured_environment(&joining(&json!({"history": history})).history);
        assert_eq!(environment(json!({})), "");
        assert_eq!(
            environment(json!({"size": "80%", "maxAgeHours": 168, "encrypted": true})),
            "TRAWL_DISK_HISTORY=80%\nTRAWL_DISK_HISTORY_AGE=168h\nTRAWL_DISK_HISTORY_KEY=/run/trawl/history.key\n"
        );
    }

    #[test]
    fn version_without_a_record_knows_only_the_first_fields() {
        let file = br#"{"name": "a", "proxy": "b"}"#;
        assert_eq!(unknown_fields(file, ""), ["proxy"]);
        assert!(unknown_fields(file, LATER_FIELDS).is_empty());
        // The message of serde lists all fields.
        let all = Configuration::parse(br#"{"a": 1}"#, None)
            .err()
            .unwrap_or_default()
            .concat();
        let all = Vec::from_iter(all.split('`').skip(3).step_by(2)).join(" ");
        assert_eq!(all, format!("{FIRST_FIELDS} {LATER_FIELDS}"));
    }

    #[test]
    fn version_with_one_interface_per_tap_does_not_know_more() {
        let file = br#"{"tap": {"interface": "a", "additionalInterfaces": ["b"]}}"#;
        assert_eq!(unknown_fields(file, "tap"), ["tap.additionalInterfaces"]);
        assert!(unknown_fields(file, &known_fields()).is_empty());
    }

    #[test]
    fn version_without_a_proxy_for_the_store_does_not_know_it() {
        let file = br#"{"store": {"s3": {"proxy": "a"}}}"#;
        assert_eq!(unknown_fields(file, "store"), ["store.s3.proxy"]);
        assert!(unknown_fields(file, &known_fields()).is_empty());
        assert!(unknown_fields(br#"{"store": {"s3": {}}}"#, "store").is_empty());
    }

    #[test]
    fn rollback_notices_the_hunts_and_the_daily_writes() {
        let file = br#"{"tap": {"huntNewRules": false}, "archive": {"flowHistoryDailyWrites": "2T"}}"#;
        assert_eq!(
            unknown_fields(file, LATER_FIELDS),
            ["tap.huntNewRules", "archive.flowHistoryDailyWrites"]
        );
        assert!(unknown_fields(file, &known_fields()).is_empty());
    }

    #[test]
    fn only_a_control_plane_gets_a_name_for_its_certificate() {
        let mut configuration = joining(&json!({}));
        assert_eq!(
            k3s(&configuration, &configuration.name, Some(Mode::Join)),
            r#"{"node-name":"sensor-1","server":"https://k3s.example:6443","token":"hunter2"}"#
        );
        (configuration.server, configuration.token) = (None, None);
        assert_eq!(
            k3s(&configuration, &configuration.name, Some(Mode::Embedded)),
            r#"{"node-name":"sensor-1","tls-san":["sensor-1"]}"#
        );
    }
}

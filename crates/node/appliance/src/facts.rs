//! Observes the machine. What cannot be read is an error in its fact, so that the rest is still reported.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use jiff::Timestamp;
use rustix::fs::{StatVfsMountFlags, statvfs};
use serde::Deserialize;
use trawl_control::{AttachmentStatus, Client, DEFAULT_SOCKET};

use crate::boot_entries::{self, BootEntry};
use crate::cluster::{self, ProbeResult};
use crate::configuration::Configuration;
use crate::configuration::site::StarterTap;
use crate::credentials::{self, KUBELET_CERTIFICATE};
use crate::firewall::{self, FirewallState};
use crate::notes::Outcome;
use crate::objects::{self, ObservedInstallation};
use crate::settings::Settings;
use crate::sizing::Sizing;
use crate::sizing::machine::{self, Nic};
use crate::token::Token;
use crate::{applied, data_disk, disks, notes};

/// The units that k3s requires in `nixos-modules/cluster.nix`.
const K3S_DEPENDENCIES: [&str; 2] = ["trawl-first-boot", "trawl-create-cas"];

pub struct Facts {
    /// `None` without a file.
    pub configuration: Option<Result<Configuration, Vec<String>>>,
    /// The Ethernet NICs.
    pub links: Result<Vec<Link>, String>,
    pub sizing: Option<Sizing>,
    pub tap_nics: Vec<Nic>,
    pub is_state_mounted: bool,
    pub disk_bytes: Option<u64>,
    /// 0 for a state that is read-only.
    pub free_bytes: u64,
    /// The same for the data disk, if it is mounted.
    pub data_free_bytes: Option<u64>,
    pub has_unused_data_disk: bool,
    pub attachments: Result<Vec<AttachmentStatus>, String>,
    pub is_kubelet_healthy: bool,
    /// A failed unit that keeps k3s from starting.
    pub failed_k3s_dependency: Option<&'static str>,
    /// What the k3s server says to our token; `None` when there is none to join.
    pub server_probe: Option<ProbeResult>,
    pub boot_entries: Result<Vec<BootEntry>, String>,
    pub has_update_failed: bool,
    pub has_install_failed: bool,
    pub has_reboot_failed: bool,
    pub firewall: Option<FirewallState>,
    /// The installation in an embedded control plane.
    pub objects: Result<ObservedInstallation, String>,
    pub now: Timestamp,
    pub is_clock_synchronized: Result<bool, String>,
    pub are_network_policies_unapplied: bool,
    /// When the certificate of the kubelet begins and ends; `None` until k3s has made it.
    pub certificate_validity: Option<Range<Timestamp>>,
    pub host_fingerprint: Option<String>,
    /// The disks that hold an image of Trawl.
    pub image_disks: Vec<String>,
    /// What earlier steps of this boot have to say.
    pub notes: Vec<(&'static str, Outcome)>,
}

/// An interface, as `ip -json -details address` prints it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Link {
    pub ifname: String,
    pub address: String,
    flags: Vec<String>,
    link_type: String,
    /// Only virtual interfaces have it.
    linkinfo: Option<serde_json::Value>,
    addr_info: Vec<Address>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Address {
    local: String,
    scope: String,
}

impl Link {
    /// By name or MAC address.
    pub fn matches_name_or_mac(&self, name: &str) -> bool {
        self.ifname == name || self.address == name
    }

    pub fn has_carrier(&self) -> bool {
        self.flags.iter().any(|flag| flag == "LOWER_UP")
    }

    pub fn global_addresses(&self) -> Vec<&str> {
        self.addr_info
            .iter()
            .filter(|address| address.scope == "global")
            .map(|address| &*address.local)
            .collect()
    }
}

pub async fn gather(settings: &Settings) -> Facts {
    let configuration = applied::configuration(settings);
    let is_kubelet_healthy = cluster::is_kubelet_healthy().await;
    let valid = configuration.as_ref().and_then(|parsed| parsed.as_ref().ok());
    let server_probe =
        match valid.and_then(|valid| valid.server.as_ref().zip(Token::parse(valid.token.as_ref()?))) {
            Some((server, token)) => {
                let has_joined = is_kubelet_healthy || Path::new(KUBELET_CERTIFICATE).exists();
                Some(cluster::probe(server, token, has_joined).await)
            }
            None => None,
        };
    let id = settings.image.as_ref().map_or("", |image| &image.id);
    let objects = match settings.is_embedded() && is_kubelet_healthy {
        true => objects::read()
            .await
            .map_err(|error| error.root_cause().to_string()),
        false => Err("k3s does not run".into()),
    };
    let tap_interfaces = valid
        .into_iter()
        .flat_map(|valid| &valid.tap)
        .flat_map(StarterTap::interfaces);
    Facts {
        tap_nics: tap_interfaces.filter_map(|name| machine::nic(name)).collect(),
        sizing: applied::sizing(),
        configuration,
        objects,
        now: Timestamp::now(),
        is_clock_synchronized: is_clock_synchronized(settings).map_err(|error| error.to_string()),
        are_network_policies_unapplied: settings.is_embedded() && has_failed("trawl-check-network-policies"),
        certificate_validity: credentials::validity(),
        host_fingerprint: credentials::host_fingerprint(),
        image_disks: disks::with_image(),
        notes: notes::all(),
        links: links(settings).map_err(|error| format!("{error:#}")),
        is_state_mounted: is_state_mounted(),
        disk_bytes: disk_bytes(),
        free_bytes: free_bytes("/var"),
        data_free_bytes: data_disk::is_mounted().then(|| free_bytes(data_disk::MOUNT_POINT)),
        has_unused_data_disk: data_disk::is_unused(),
        attachments: attachments().await,
        is_kubelet_healthy,
        failed_k3s_dependency: K3S_DEPENDENCIES
            .into_iter()
            .find(|unit| !is_kubelet_healthy && settings.mode.is_some() && has_failed(unit)),
        server_probe,
        boot_entries: boot_entries::list(id).map_err(|error| error.to_string()),
        firewall: firewall::observe(settings),
        has_reboot_failed: has_failed("trawl-reboot"),
        has_update_failed: has_failed("trawl-update"),
        has_install_failed: settings.is_embedded() && has_failed("trawl-install"),
    }
}

pub async fn attachments() -> Result<Vec<AttachmentStatus>, String> {
    let status = Client::new(DEFAULT_SOCKET).status().await;
    status
        .map(|status| status.attachments)
        .map_err(|error| error.to_string())
}

/// The kernel knows that, whichever program sets the clock, and forgets it some hours after the last answer of a server.
fn is_clock_synchronized(settings: &Settings) -> anyhow::Result<bool> {
    let answer = settings.run("timedatectl", ["show", "--value", "--property=NTPSynchronized"])?;
    Ok(answer.trim() == "yes")
}

fn links(settings: &Settings) -> anyhow::Result<Vec<Link>> {
    let output = settings
        .command("ip", ["-json", "-details", "address"])
        .output()?;
    let mut links: Vec<Link> = serde_json::from_slice(&output.stdout)?;
    links.retain(|link| link.link_type == "ether" && link.linkinfo.is_none());
    Ok(links)
}

fn has_failed(unit: &str) -> bool {
    let output = Command::new("systemctl").args(["is-failed", unit]).output();
    output.is_ok_and(|output| output.status.success())
}

fn free_bytes(path: &str) -> u64 {
    let writable = statvfs(path)
        .ok()
        .filter(|found| !found.f_flag.contains(StatVfsMountFlags::RDONLY));
    writable.map_or(0, |found| found.f_bavail * found.f_frsize)
}

fn is_state_mounted() -> bool {
    let device = |path| fs::metadata(path).map(|found| found.dev()).ok();
    device("/var") != device("/")
}

/// Of the disk with the ESP. sysfs counts in 512 bytes, whatever the sector size.
fn disk_bytes() -> Option<u64> {
    let esp = fs::canonicalize("/dev/disk/by-partlabel/trawl-esp").ok()?;
    let size = fs::read_to_string(
        Path::new("/sys/class/block")
            .join(esp.file_name()?)
            .join("../size"),
    )
    .ok()?;
    size.trim().parse::<u64>().ok()?.checked_mul(512)
}

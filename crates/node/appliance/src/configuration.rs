//! `trawl.json`: what differs from sensor to sensor. Problems name fields and never quote values, because a console shows them.

use std::fs::File;
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use reqwest::Url;
use serde::Deserialize;
use serde_json::{Map, Value};
use trawl_config::names::{is_dns_label, is_dns_subdomain};
use trawl_config::notifications::Notifications;

use self::ports::PortList;
use self::site::{
    BucketStore, Captured, DiskHistory, FlowArchive, InstallTarget, MemoryHistory, Rules, Search,
    StarterPolicy, StarterTap, UpdateSource,
};
use self::sizing::SizingOverrides;
use crate::token::Token;

pub(crate) mod ports;
pub(crate) mod ranges;
pub(crate) mod site;
pub(crate) mod sizing;
pub(crate) mod syntax;
mod unusable;

const MAX_BYTES: usize = 65_536;
const OBJECTS: [&str; 13] = [
    "archive",
    "captured",
    "history",
    "install",
    "memoryHistory",
    "notifications",
    "policy",
    "rules",
    "search",
    "sizing",
    "store",
    "tap",
    "update",
];

/// The role of a machine in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The sensor joins an existing k3s cluster
    Join,
    /// The sensor runs its own control plane
    Embedded,
}

/// A valid file. It has no `Debug`, because of its secrets.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Configuration {
    pub(crate) name: String,
    pub(crate) management: Management,
    pub(crate) server: Option<String>,
    pub(crate) token: Option<String>,
    public_name: Option<String>,
    #[serde(default)]
    pub(crate) ssh_keys: Vec<String>,
    pub(crate) tap: Option<StarterTap>,
    pub(crate) policy: Option<StarterPolicy>,
    pub(crate) rules: Option<Rules>,
    pub(crate) retention: Option<String>,
    pub(crate) search: Option<Search>,
    pub(crate) store: Option<BucketStore>,
    pub(crate) notifications: Option<Notifications>,
    #[serde(default)]
    pub(crate) history: DiskHistory,
    #[serde(default)]
    pub(crate) archive: FlowArchive,
    #[serde(default)]
    pub(crate) memory_history: MemoryHistory,
    #[serde(default)]
    pub(crate) captured: Captured,
    pub(crate) sizing: Option<SizingOverrides>,
    pub(crate) data_disk: Option<String>,
    pub(crate) proxy: Option<String>,
    #[serde(default)]
    pub(crate) firewall: PortList,
    #[serde(default)]
    pub(crate) update: UpdateSource,
    pub(crate) install: Option<InstallTarget>,
    #[expect(
        dead_code,
        reason = "`usb.rs` looks for it in the text, which need not be valid"
    )]
    usb: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Management {
    /// A name or a MAC address.
    pub interface: String,
    /// With a prefix length; `None` for DHCP.
    pub address: Option<String>,
    pub gateway: Option<IpAddr>,
    #[serde(default)]
    pub dns: Vec<IpAddr>,
    #[serde(default)]
    pub ntp: Vec<String>,
}

impl Management {
    pub fn own_address(&self) -> Option<IpAddr> {
        Some(address_with_prefix(self.address.as_deref()?)?.addr())
    }
}

/// Reads enough of a file to parse it, or to find it too large.
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl Configuration {
    /// Parses the file for a machine with this role in a cluster.
    ///
    /// # Errors
    /// The first mistake in its structure, or else all mistakes in its values.
    pub fn parse(bytes: &[u8], mode: Option<Mode>) -> Result<Self, Vec<String>> {
        // serde also takes a list for the fields of an object.
        let fields: Map<String, Value> = syntax::decode(bytes).unwrap_or_default();
        if let Some(field) = OBJECTS
            .iter()
            .find(|field| fields.get(**field).is_some_and(Value::is_array))
        {
            return Err(vec![format!("{field}: expected an object in {{ }}")]);
        }
        let mut configuration: Self = syntax::decode(bytes).map_err(|problem| vec![problem])?;
        let interface = &mut configuration.management.interface;
        if let Some(address) = normalize_mac_address(interface) {
            *interface = address;
        }
        match configuration.problems(mode) {
            problems if problems.is_empty() => Ok(configuration),
            problems => Err(problems),
        }
    }

    /// Like [`Self::parse`], for a file that is not in use yet, and so can be refused for its [`Self::conflicts`] too.
    ///
    /// # Errors
    /// The same as there, or else the conflicts. Wrong ports are added to either.
    pub fn check(bytes: &[u8], mode: Option<Mode>) -> Result<Self, Vec<String>> {
        let configuration =
            Self::parse(bytes, mode).map_err(|problems| [problems, ports::problems(bytes)].concat())?;
        let mut problems = unusable::problems(&configuration);
        problems.extend_from_slice(&configuration.firewall.problems);
        if mode == Some(Mode::Embedded) {
            problems.extend(configuration.conflicts());
        }
        if problems.is_empty() {
            Ok(configuration)
        } else {
            Err(problems)
        }
    }

    /// The name or address by which users reach an embedded control plane.
    pub(crate) fn public_name(&self) -> &str {
        let address = self
            .management
            .address
            .as_deref()
            .and_then(|address| address.split('/').next());
        self.public_name.as_deref().or(address).unwrap_or(&self.name)
    }

    fn problems(&self, mode: Option<Mode>) -> Vec<String> {
        let Management {
            interface,
            address,
            gateway,
            ntp,
            ..
        } = &self.management;
        let (joins, is_embedded) = (mode == Some(Mode::Join), mode == Some(Mode::Embedded));
        let network = address.as_deref().and_then(address_with_prefix);
        let token = self.token.as_deref();
        let rules = [
            require(
                is_dns_label(&self.name),
                "name: must be 1 to 63 lower-case letters, digits and inner dashes",
            ),
            require(
                is_mac_address(interface) || is_interface_name(interface),
                "management.interface: must be a MAC address, or a name of 1 to 15 letters, digits, dots, dashes and underscores",
            ),
            require(
                interface != "lo",
                "management.interface: must be a NIC, not the loopback interface",
            ),
            require(
                address.is_none() || network.is_some(),
                "management.address: must be an address with its prefix length, such as 192.0.2.5/24",
            ),
            require(
                address.is_some() == gateway.is_some() || is_embedded && address.is_some(),
                "management.gateway: set both it and management.address, or neither for DHCP",
            ),
            require(
                network
                    .zip(*gateway)
                    .is_none_or(|(network, gateway)| is_on_link(network, gateway)),
                "management.gateway: must be another address in the network of management.address",
            ),
            require(
                ntp.iter().all(|server| is_host(server)),
                "management.ntp: must be names or addresses",
            ),
            require(
                !joins || self.server.is_some(),
                "server: is missing; name the k3s server to join",
            ),
            require(
                joins || self.server.is_none(),
                "server: this image joins no cluster; leave it out, or flash sensor-image",
            ),
            require(
                self.server.as_deref().is_none_or(is_server),
                "server: must be https://HOST:PORT without a path, such as https://192.0.2.1:6443",
            ),
            require(
                !joins || token.is_some(),
                "token: is missing; make one on the server with `k3s token create`",
            ),
            require(
                joins || token.is_none(),
                "token: this image joins no cluster; leave it out",
            ),
            require(
                token
                    .and_then(Token::parse)
                    .is_none_or(|token| !token.is_server_token),
                "token: is the k3s server token, which grants administrator rights; make one with `k3s token create`",
            ),
            require(
                token.is_none_or(|token| Token::parse(token).is_some()),
                "token: is not a token of k3s; copy all of it, without spaces and line breaks",
            ),
            require(
                is_embedded || self.public_name.is_none(),
                "publicName: only an embedded control plane has one; leave it out",
            ),
            require(
                !is_embedded || self.public_name.is_some() || address.is_some(),
                "publicName: is missing; with DHCP, give the name or reserved address by which you will reach this sensor",
            ),
            require(
                self.public_name.as_deref().is_none_or(is_host),
                "publicName: must be a name in lower case, or an address",
            ),
            require(
                self.ssh_keys.iter().all(|key| is_ssh_key(key)),
                "sshKeys: each must be the whole line of a .pub file, such as \"ssh-ed25519 AAAA...\", without a space before it or a line break",
            ),
            require(
                !is_embedded || !self.ssh_keys.is_empty(),
                "sshKeys: is empty; an embedded control plane hands out its kubeconfig by SSH only",
            ),
        ];
        violations(rules).chain(site::problems(self, mode)).collect()
    }
}

/// A condition that the file must meet.
struct Requirement {
    is_met: bool,
    /// The message if it does not.
    problem: &'static str,
    /// The index of the wrong item of a list.
    item: Option<usize>,
}

fn require(is_met: bool, problem: &'static str) -> Requirement {
    Requirement {
        is_met,
        problem,
        item: None,
    }
}

/// Requires a list of at most `max` valid and different items, and names the first that is not.
fn require_set<T: PartialEq>(
    all: &[T],
    max: usize,
    is_valid: impl Fn(&T) -> bool,
    problem: &'static str,
) -> Requirement {
    let is_wrong = |(index, one): (usize, &T)| index >= max || !is_valid(one) || all[..index].contains(one);
    let item = all.iter().enumerate().position(is_wrong);
    Requirement {
        is_met: item.is_none(),
        problem,
        item,
    }
}

fn violations(requirements: impl IntoIterator<Item = Requirement>) -> impl Iterator<Item = String> {
    requirements
        .into_iter()
        .filter(|requirement| !requirement.is_met)
        .map(|Requirement { problem, item, .. }| match item {
            Some(index) => format!("{problem}; correct its item [{index}], counted from 0"),
            None => problem.into(),
        })
}

/// Takes the notations of Linux, Windows and Cisco, and the bare digits of a label.
fn normalize_mac_address(text: &str) -> Option<String> {
    let digits = text.replace([':', '-', '.'], "").to_ascii_lowercase();
    let pairs = Vec::from_iter(digits.as_bytes().chunks(2).map(String::from_utf8_lossy));
    Some(pairs.join(":")).filter(|address| is_mac_address(address))
}

pub(crate) fn is_mac_address(text: &str) -> bool {
    let is_byte = |part: &str| part.len() == 2 && part.bytes().all(|digit| digit.is_ascii_hexdigit());
    text.len() == 17 && text.split([':', '-']).all(is_byte)
}

fn is_interface_name(text: &str) -> bool {
    (1..=15).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn is_host(text: &str) -> bool {
    let is_name = is_dns_subdomain(text) && text.contains(char::is_alphabetic);
    is_name || text.parse::<IpAddr>().is_ok()
}

/// An address with the prefix length of its network.
fn address_with_prefix(text: &str) -> Option<IpNet> {
    trawl_text::parse_cidr(text).filter(|host| text.contains('/') && host.prefix_len() > 0)
}

fn is_on_link(host: IpNet, other: IpAddr) -> bool {
    let is_link_local =
        matches!((host, other), (IpNet::V6(_), IpAddr::V6(other)) if other.is_unicast_link_local());
    host.addr() != other && (host.contains(&other) || is_link_local)
}

fn is_server(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    text.strip_prefix("https://").is_some_and(|authority| {
        authority.trim_end_matches('/').bytes().all(is_plain) && Url::parse(text).is_ok()
    })
}

/// Options before the key are refused, and so is a key that was cut off.
fn is_ssh_key(text: &str) -> bool {
    let mut words = text.split(' ');
    let algorithm = words.next().unwrap_or_default().as_bytes();
    let key = STANDARD
        .decode(words.next().unwrap_or_default())
        .unwrap_or_default();
    // RFC 4253, section 6.6: fields that begin with their length; the first is the algorithm.
    let (mut rest, mut fields) = (&key[..], Vec::new());
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((field, after)) = after.split_at_checked(u32::from_be_bytes(*length) as usize)
    {
        fields.push(field);
        rest = after;
    }
    rest.is_empty() && fields.len() > 1 && fields[0] == algorithm && !text.contains(char::is_control)
}

#[cfg(test)]
pub(crate) mod tests;

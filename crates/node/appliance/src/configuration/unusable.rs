//! Values that are well-formed and cannot work. Only a new file is refused for them: a sensor that already has one must
//! still start, so that its owner can log in.

use std::net::IpAddr;

use ipnet::IpNet;
use reqwest::Url;

use super::{Configuration, Management, address_with_prefix};

const SIGNATURE_TAG: u8 = 2;

pub(super) fn problems(file: &Configuration) -> Vec<String> {
    let management = &file.management;
    let is_local = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    let server = host(file.server.as_deref());
    let server_address = server.as_ref().and_then(|server| server.parse().ok());
    let mut found = impossible_addresses(management);
    let mut refuse = |is_wrong: bool, field: &str, problem: &str| {
        found.extend(is_wrong.then(|| format!("{field}: {problem}")));
    };
    refuse(
        management.interface.parse::<IpAddr>().is_ok(),
        "management.interface",
        "is an IP address; give the name or MAC address of the NIC",
    );
    refuse(
        management.dns.iter().copied().any(is_local),
        "management.dns",
        "names the sensor itself; give the DNS servers of your network",
    );
    refuse(
        server_address.is_some_and(|address| is_local(address) || Some(address) == management.own_address()),
        "server",
        "names the sensor itself; give the address of the k3s server",
    );
    for (field, name) in [("server", server)].into_iter().chain(shared_hosts(file)) {
        refuse(
            name.as_deref() == Some("localhost"),
            field,
            "must be a name that other machines can reach",
        );
    }
    for (field, path) in [
        ("dataDisk", file.data_disk.as_deref()),
        (
            "install.disk",
            file.install.as_ref().map(|install| &*install.disk),
        ),
    ] {
        refuse(
            path.is_some_and(is_partition),
            field,
            "is a partition; name a whole disk",
        );
    }
    refuse(
        file.update
            .keyring()
            .is_some_and(|keyring| last_packet_tag(&keyring) != Some(SIGNATURE_TAG)),
        "update.key",
        "is cut off; copy the whole output of `gpg --export | base64 -w0`",
    );
    refuse(
        file.sizing.as_ref().is_some_and(|sizing| sizing.zeek.is_set())
            && !file.tap.as_ref().is_some_and(|tap| tap.zeek),
        "sizing.zeek",
        "needs tap.zeek; set that to true, or leave this out",
    );
    let never_record = file.tap.as_ref().and_then(|tap| tap.never_record.as_deref());
    let ambiguity = never_record.and_then(trawl_filter::Ambiguity::of);
    found.extend(ambiguity.map(|ambiguity| format!("tap.neverRecord: {ambiguity}")));
    found
}

/// The fields with an address that no host of its network can have.
fn impossible_addresses(management: &Management) -> Vec<String> {
    let Some(host) = management.address.as_deref().and_then(address_with_prefix) else {
        return Vec::new();
    };
    let is_impossible = |address: IpAddr| {
        let is_edge = address.is_ipv4()
            && host.prefix_len() < 31
            && IpNet::new(address, host.prefix_len())
                .is_ok_and(|net| [net.network(), net.broadcast()].contains(&address));
        is_edge || address.is_loopback() || address.is_multicast() || address.is_unspecified()
    };
    let fields = [("address", Some(host.addr())), ("gateway", management.gateway)].into_iter();
    fields
        .filter(|(_, address)| address.is_some_and(is_impossible))
        .map(|(field, _)| format!("management.{field}: must be the address of a host, and not a network, broadcast, multicast or loopback address"))
        .collect()
}

/// The fields with a host that laptops or pods connect to, for which loopback would be their own.
pub(super) fn shared_hosts(file: &Configuration) -> [(&'static str, Option<String>); 5] {
    let s3 = file.store.as_ref().map(|store| &store.s3);
    let rules_url = file.rules.as_ref().and_then(|rules| rules.url.as_deref());
    [
        ("publicName", file.public_name.clone()),
        ("proxy", host(file.proxy.as_deref())),
        ("store.s3.endpoint", host(s3.map(|s3| &*s3.endpoint))),
        ("store.s3.proxy", host(s3.and_then(|s3| s3.proxy.as_deref()))),
        ("rules.url", host(rules_url)),
    ]
}

/// The name or address in a URL.
pub(super) fn host(url: Option<&str>) -> Option<String> {
    Some(Url::parse(url?).ok()?.host_str()?.trim_matches(['[', ']']).into())
}

/// By the names that the kernel and udev give.
fn is_partition(path: &str) -> bool {
    let stem = path.trim_end_matches(|character: char| character.is_ascii_digit());
    let is_on = |disks: &[&str]| disks.iter().any(|disk| stem.starts_with(disk));
    stem != path
        && (is_on(&["/dev/sd", "/dev/vd", "/dev/xvd"])
            || is_on(&["/dev/nvme", "/dev/mmcblk"]) && stem.ends_with('p')
            || stem.ends_with("-part"))
}

/// The type of the last OpenPGP packet, or `None` if a packet is incomplete (RFC 9580, section 4.2).
fn last_packet_tag(mut bytes: &[u8]) -> Option<u8> {
    loop {
        let (header, rest) = bytes.split_first()?;
        let is_legacy = header & 0x40 == 0;
        let (length, body) = match rest {
            _ if is_legacy => split_number(rest, 1 << (header & 3))?,
            [first @ 0..192, body @ ..] => (usize::from(*first), body),
            [192..224, ..] => split_number(rest, 2).map(|(number, body)| (number - 0xc000 + 192, body))?,
            [255, rest @ ..] => split_number(rest, 4)?,
            _ => return None,
        };
        bytes = body.get(length..)?;
        if bytes.is_empty() {
            return Some(if is_legacy {
                (header >> 2) & 0xf
            } else {
                header & 0x3f
            });
        }
    }
}

/// A big-endian number of `width` bytes, and what follows it.
fn split_number(bytes: &[u8], width: usize) -> Option<(usize, &[u8])> {
    let (number, rest) = bytes.split_at_checked(width)?;
    Some((
        number.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)),
        rest,
    ))
}

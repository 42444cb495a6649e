//! Addresses, ports and whole flows.

use std::net::IpAddr;
use std::sync::LazyLock;

use ipnet::{IpNet, IpSubnets, Ipv4Subnets, Ipv6Subnets};
use regex::Regex;
use trawl_events::pod::Pod;
use trawl_text::{refang, split_list};

use super::list;
use crate::filter::{End, Network, Ports, ValueError};

/// Writes each range with a plain hyphen. Word processors make a dash of it.
fn with_plain_ranges(text: &str) -> String {
    static DASH: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\s*[-‐‑–—]\s*").expect("a fixed pattern"));
    DASH.replace_all(text, "-").into()
}

/// A list of addresses, networks, `ADDRESS:PORT`, `192.0.2.*`, `192.0.2.10-20` or URLs with an address.
///
/// # Errors
/// A value is none of these.
pub fn ends(text: &str) -> Result<Vec<End>, ValueError> {
    Ok(list(&with_plain_ranges(text), &[], one_value)?.concat())
}

/// One address, which may have a port.
///
/// # Errors
/// The text has none, or several.
pub fn address(text: &str) -> Result<IpAddr, &'static str> {
    match ends(text).as_deref() {
        Ok([end]) => end.network.host(),
        _ => None,
    }
    .ok_or("not the IP address of one host")
}

fn one_value(text: &str) -> Result<Vec<End>, ValueError> {
    let text = text
        .split_once("://")
        .map_or(text, |(_, url)| url.split(['/', '?']).next().unwrap_or(url));
    // The address may have ended a sentence.
    let text = text.strip_suffix('.').unwrap_or(text);
    if let Some((first, last)) = text.split_once('-') {
        return range(first, last).ok_or(ValueError::Network);
    }
    Ok(vec![
        wildcard(text).map_or_else(|| text.parse(), |network| Ok(network.into()))?,
    ])
}

/// Such as `192.0.2.*` or `10.*.*.*`.
fn wildcard(text: &str) -> Option<Network> {
    let start = text.trim_end_matches(".*");
    let known = start.split('.').count();
    let is_pattern = start != text && text.split('.').count() <= 4;
    is_pattern.then(|| {
        format!("{start}{}/{}", ".0".repeat(4 - known), 8 * known)
            .parse()
            .ok()
    })?
}

/// The `last` of an IPv4 range may be only its last number.
fn range(first: &str, last: &str) -> Option<Vec<End>> {
    let last = last
        .parse()
        .ok()
        .or_else(|| format!("{}.{last}", first.rsplit_once('.')?.0).parse().ok());
    let networks: IpSubnets = match (first.parse().ok()?, last?) {
        (IpAddr::V4(first), IpAddr::V4(last)) if first <= last => Ipv4Subnets::new(first, last, 0).into(),
        (IpAddr::V6(first), IpAddr::V6(last)) if first <= last => Ipv6Subnets::new(first, last, 0).into(),
        _ => return None,
    };
    Some(
        networks
            .map(|network: IpNet| Network::from(network).into())
            .collect(),
    )
}

/// Both ends of a flow as a table shows it, such as `tcp 192.0.2.11:38100 -> 192.0.2.22:9000`.
pub fn flow(text: &str) -> Option<[End; 2]> {
    let text = refang(text);
    let arrows = ["<->", "->", "→", "↔", " > "];
    let (source, destination) = arrows.iter().find_map(|arrow| text.split_once(arrow))?;
    // A narrow terminal has the sensor on the same line.
    let sensor = destination.rsplit_once(" on ").filter(|(_, sensor)| {
        sensor.contains('/') && !sensor.contains(' ') && sensor.parse::<End>().is_err()
    });
    let destination = sensor.map_or(destination, |(end, _)| end);
    let (mut source, destination) = (split_list(source), split_list(destination));
    let is_protocol = |word: &String| word.parse::<End>().is_err() && !["not", "!"].contains(&word.as_str());
    if source.first().is_some_and(is_protocol) {
        source.remove(0);
    }
    // Only pods may follow an end. Ignoring other words would change what the text selects.
    let end = |words: &[String]| {
        let is_pod = |word: &String| {
            ["from", "to"].contains(&word.as_str())
                || word.parse::<Pod>().is_ok() && word.parse::<End>().is_err()
        };
        let (end, rest) = words.split_first()?;
        end.parse().ok().filter(|_| rest.iter().all(is_pod))
    };
    Some([end(&source)?, end(&destination)?])
}

/// A list of ports and their ranges. A protocol, as in `443/tcp`, is left out.
///
/// # Errors
/// [`ValueError::Port`].
pub fn ports(text: &str) -> Result<Vec<Ports>, ValueError> {
    let labels = ["tcp", "udp", "sctp", "port", "ports", ""];
    list(&with_plain_ranges(text).replace('/', " "), &labels, str::parse)
}

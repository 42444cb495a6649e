//! Notices when almost no traffic is to or from the home networks. Most rules of Suricata cannot fire then.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use trawl_api::AnalyzerStatus;
#[cfg(target_os = "linux")]
use trawl_control::{Client, TapIdentity};
use trawl_text::parse_network;

use crate::settings::{Networks, listed_home, own_values};

/// How often to [sample](Samples::take).
pub const INTERVAL: Duration = Duration::from_secs(2);
const VARIABLE: &str = "vars.address-groups.";
/// Variables that name each other in a circle must come to an end.
const MAX_VARIABLES: usize = 64;
/// With fewer new packets the daemon's sample is mostly the one before.
#[cfg(target_os = "linux")]
const MIN_NEW_PACKETS: u64 = 64;
/// For each address family.
const MIN_SAMPLES: usize = 100;
const JUDGED_SAMPLES: usize = 2000;
/// For both families, so that a family with 1 % of the traffic is judged, and one that has left the link is forgotten.
const MAX_SAMPLES: usize = 16_000;

/// Source and destination of the newest sampled packets.
#[derive(Debug, Default)]
pub struct Samples {
    pairs: VecDeque<[IpAddr; 2]>,
    /// The tap's count of packets at the last sample.
    #[cfg(target_os = "linux")]
    packets: u64,
}

impl Samples {
    /// Asks the daemon for more, if the tap's count of packets has grown enough.
    #[cfg(target_os = "linux")]
    pub async fn take(&mut self, daemon: &Client, tap: &TapIdentity, packets: u64) {
        if packets.abs_diff(self.packets) >= MIN_NEW_PACKETS
            && let Ok(new) = daemon.sample_addresses(tap.clone()).await
        {
            self.add(new);
            self.packets = packets;
        }
    }

    pub fn add(&mut self, new: Vec<[IpAddr; 2]>) {
        self.pairs
            .extend(new.into_iter().filter(|pair| !pair.iter().any(is_link_scoped)));
        self.pairs.drain(..self.pairs.len().saturating_sub(MAX_SAMPLES));
    }

    /// The address families that have enough samples, of which hardly any is to or from these networks.
    pub fn miss(&self, home: &[IpNet]) -> Option<Miss> {
        self.find_miss(MIN_SAMPLES, home, busiest_network)
    }

    /// The same for a capture file, and for the families that have at least `min_samples`.
    ///
    /// A file may have only the flows of one attack, and no packet says which end is at home. The wrong end would hide the
    /// alerts, so this proposes all addresses, with which rules fire in both directions.
    pub fn miss_among(&self, min_samples: usize, home: &[IpNet]) -> Option<Miss> {
        self.find_miss(min_samples, home, |pairs| {
            Some(IpNet::new(pairs.first()?[0], 0).ok()?.trunc())
        })
    }

    fn find_miss(
        &self,
        min_samples: usize,
        home: &[IpNet],
        propose: fn(&[[IpAddr; 2]]) -> Option<IpNet>,
    ) -> Option<Miss> {
        let missed = |is_ipv4: bool| {
            let family = self
                .pairs
                .iter()
                .rev()
                .filter(|[from, _]| from.is_ipv4() == is_ipv4);
            let pairs = Vec::from_iter(family.take(JUDGED_SAMPLES).copied());
            (pairs.len() >= min_samples && are_foreign(&pairs, home)).then(|| propose(&pairs))?
        };
        let (families, networks) = match (missed(true), missed(false)) {
            (None, None) => return None,
            (Some(ipv4), None) => ("IPv4", ipv4.to_string()),
            (None, Some(ipv6)) => ("IPv6", ipv6.to_string()),
            (Some(ipv4), Some(ipv6)) => ("IPv4 and IPv6", format!("{ipv4} and {ipv6}")),
        };
        Some(Miss { families, networks })
    }
}

/// Whether less than 1 % of these sources and destinations have an end in `home`.
pub fn are_foreign(pairs: &[[IpAddr; 2]], home: &[IpNet]) -> bool {
    let is_home = |address: &IpAddr| home.iter().any(|network| network.contains(address));
    pairs.iter().filter(|pair| pair.iter().any(is_home)).count() * 100 < pairs.len()
}

/// Traffic that the home networks do not fit, in the words of a status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Miss {
    pub families: &'static str,
    /// For each of the families, a network that would fit.
    pub networks: String,
}

impl Miss {
    /// The reason of an analyzer whose user has to change this `setting`.
    pub fn reason(&self, setting: &str) -> String {
        format!(
            "{} on {}; set {setting} to include the site's networks, such as {}",
            AnalyzerStatus::NO_HOME_TRAFFIC,
            self.families,
            self.networks
        )
    }
}

/// Every link has chatter with such addresses, whatever its networks are.
fn is_link_scoped(address: &IpAddr) -> bool {
    address.is_multicast()
        || address.is_unspecified()
        || match address {
            IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
            IpAddr::V6(address) => address.is_unicast_link_local(),
        }
}

/// The /24 or /48 that takes part in most of these packets.
fn busiest_network(pairs: &[[IpAddr; 2]]) -> Option<IpNet> {
    let network = |address: &IpAddr| IpNet::new(*address, if address.is_ipv4() { 24 } else { 48 }).ok();
    let mut counts = BTreeMap::<IpNet, usize>::new();
    for pair in pairs {
        for network in BTreeSet::from_iter(pair.iter().filter_map(network).map(|network| network.trunc())) {
            *counts.entry(network).or_default() += 1;
        }
    }
    Some(counts.into_iter().min_by_key(|(_, count)| Reverse(*count))?.0)
}

/// Networks that include all of `HOME_NET`, for a site that has `listed` these and has these configuration `files`.
pub fn of_site(listed: &[IpNet], files: &[String]) -> Option<Vec<IpNet>> {
    if let Some(listed) = listed_home(listed, files) {
        return Some(Networks::new(&listed, &[]).home().into());
    }
    // Which file Suricata reads last is unknown, so all of them count.
    expand_home_net(|name| Vec::from_iter(own_values(files, name)))
}

/// Networks that include all of `HOME_NET`, from what `suricata --dump-config` prints. `None` if none are known, as for
/// `any`, a range, or only exclusions.
pub fn parse_home_net(settings: &str) -> Option<Vec<IpNet>> {
    expand_home_net(|name| {
        let values = settings.lines().filter_map(|line| {
            line.strip_prefix(VARIABLE)?
                .strip_prefix(name)?
                .strip_prefix(" = ")
        });
        values.collect()
    })
}

fn expand_home_net<'a>(values: impl Fn(&'a str) -> Vec<&'a str>) -> Option<Vec<IpNet>> {
    let defined = |name| Some(values(name)).filter(|values| !values.is_empty());
    let (mut open, mut networks) = (defined("HOME_NET")?, Vec::new());
    for _ in 0..MAX_VARIABLES {
        let Some(list) = open.pop() else {
            return Some(networks).filter(|networks| !networks.is_empty());
        };
        if list.trim_start().starts_with('!') {
            return None;
        }
        let words = list.split([',', '[', ']']).map(str::trim);
        for word in words.filter(|word| !word.is_empty() && !word.starts_with('!')) {
            match word.strip_prefix('$') {
                Some(name) => open.extend(defined(name)?),
                None => networks.push(parse_network(word)?),
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_is_known_only_as_a_list_of_networks() {
        let home = |value: &str| {
            let settings = format!("{VARIABLE}HOME_NET = {value}\n{VARIABLE}LAB = [fd00::/8]\n");
            Some(Vec::from_iter(parse_home_net(&settings)?.iter().map(ToString::to_string)).join(" "))
        };
        assert_eq!(
            home("[10.0.0.0/8, !10.1.0.0/16,$LAB]").unwrap(),
            "10.0.0.0/8 fd00::/8"
        );
        for unknown in [
            "any",
            "![10.0.0.0/8]",
            "[!10.0.0.1]",
            "10.0.0.1-10.0.0.9",
            "$HOME_NET",
            "$NONE",
            "",
        ] {
            assert_eq!(home(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn home_of_a_site_comes_from_its_list_or_else_from_its_files() {
        let network = |text| parse_network(text).unwrap();
        let files = ["HOME_NET: \"[192.0.2.0/24,$LAB]\"\nLAB: fd00::/8".to_owned()];
        assert_eq!(
            of_site(&[], &files).unwrap(),
            ["192.0.2.0/24", "fd00::/8"].map(network)
        );
        let listed = ["10.0.0.0/8", "fd00::/8"].map(network);
        assert_eq!(of_site(&listed, &files).unwrap(), listed);
        assert_eq!(of_site(&[], &["HOME_NET: any".into()]), None);
    }

    #[test]
    fn each_family_is_judged_by_itself_and_gets_a_network() {
        let mut samples = Samples::default();
        let mut add = |count, pair: [&str; 2]| {
            samples.add(vec![pair.map(|address| address.parse().unwrap()); count]);
        };
        add(60, ["2001:db8:7::1", "2001:db8:1::1"]);
        add(60, ["2001:db8:2::1", "2001:db8:7:1::2"]);
        add(500, ["fe80::1", "fe80::2"]);
        add(9000, ["10.0.0.1", "192.0.2.1"]);
        assert_eq!(samples.miss(Networks::new(&[], &[]).home()), None);
        let miss = samples.miss(&[parse_network("10.0.0.0/8").unwrap()]).unwrap();
        assert_eq!((miss.families, &*miss.networks), ("IPv6", "2001:db8:7::/48"));
    }

    #[test]
    fn home_is_missed_below_one_percent_of_enough_unicast() {
        let (home, mut samples) = ([parse_network("10.0.0.0/8").unwrap()], Samples::default());
        let mut misses_after = |count, pair: [&str; 2]| {
            samples.add(vec![pair.map(|address| address.parse().unwrap()); count]);
            samples.miss(&home).is_some()
        };
        assert!(!misses_after(500, ["fe80::1", "ff02::1"]));
        assert!(!misses_after(99, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(900, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(5, ["192.0.2.1", "10.0.0.1"]));
        assert!(!misses_after(10, ["10.0.0.1", "192.0.2.1"]));
    }

    #[test]
    fn network_proposed_for_a_file_hides_no_direction() {
        for pair in [["203.0.113.9", "198.51.100.1"], ["64:ff9b:1::9", "64:ff9b::1"]] {
            let (pair, mut samples) = (pair.map(|address| address.parse().unwrap()), Samples::default());
            samples.add(vec![pair]);
            let miss = samples.miss_among(1, Networks::new(&[], &[]).home()).unwrap();
            let networks = Networks::new(&[parse_network(&miss.networks).unwrap()], &[]);
            for address in pair {
                assert!(
                    networks.is_home(address) && networks.is_external(address),
                    "{miss:?}"
                );
            }
        }
    }
}

//! Notices when almost no traffic is to or from the home networks. Most rules of Suricata cannot fire then.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use trawl_control::{Client, TapIdentity};
use trawl_text::parse_network;

/// How often to [sample](Samples::take).
pub const INTERVAL: Duration = Duration::from_secs(2);
const VARIABLE: &str = "vars.address-groups.";
/// Variables that name each other in a circle must come to an end.
const MAX_VARIABLES: usize = 64;
/// With fewer new packets the daemon's sample is mostly the one before.
const MIN_NEW_PACKETS: u64 = 64;
const MIN_SAMPLES: usize = 100;
const MAX_SAMPLES: usize = 2000;

/// Source and destination of the newest sampled packets.
#[derive(Debug, Default)]
pub struct Samples {
    pairs: VecDeque<[IpAddr; 2]>,
    /// The tap's count of packets at the last sample.
    packets: u64,
}

impl Samples {
    /// Asks the daemon for more, if the tap's count of packets has grown enough.
    pub async fn take(&mut self, daemon: &Client, tap: &TapIdentity, packets: u64) {
        if packets.abs_diff(self.packets) >= MIN_NEW_PACKETS
            && let Ok(new) = daemon.sample_addresses(tap.clone()).await
        {
            self.add(new);
            self.packets = packets;
        }
    }

    fn add(&mut self, new: Vec<[IpAddr; 2]>) {
        // Every link has such chatter, whatever its networks are.
        self.pairs
            .extend(new.into_iter().filter(|[_, to]| !to.is_multicast()));
        self.pairs.drain(..self.pairs.len().saturating_sub(MAX_SAMPLES));
    }

    /// Whether there are enough of them, and hardly any is to or from these networks.
    pub fn miss(&self, home: &[IpNet]) -> bool {
        let is_home = |address: &IpAddr| home.iter().any(|network| network.contains(address));
        let matching = self.pairs.iter().filter(|pair| pair.iter().any(is_home)).count();
        self.pairs.len() >= MIN_SAMPLES && matching * 100 < self.pairs.len()
    }
}

/// Networks that include all of `HOME_NET`, from what `suricata --dump-config` prints. `None` if none are known, as for
/// `any`, a range, or only exclusions.
pub fn parse_home_net(settings: &str) -> Option<Vec<IpNet>> {
    let value = |name: &str| {
        let mut lines = settings.lines();
        lines.find_map(|line| {
            line.strip_prefix(VARIABLE)?
                .strip_prefix(name)?
                .strip_prefix(" = ")
        })
    };
    let (mut open, mut networks) = (vec![value("HOME_NET")?], Vec::new());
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
                Some(name) => open.push(value(name)?),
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
    fn home_is_missed_below_one_percent_of_enough_unicast() {
        let (home, mut samples) = ([parse_network("10.0.0.0/8").unwrap()], Samples::default());
        let mut misses_after = |count, pair: [&str; 2]| {
            samples.add(vec![pair.map(|address| address.parse().unwrap()); count]);
            samples.miss(&home)
        };
        assert!(!misses_after(500, ["fe80::1", "ff02::1"]));
        assert!(!misses_after(99, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(900, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(5, ["192.0.2.1", "10.0.0.1"]));
        assert!(!misses_after(10, ["10.0.0.1", "192.0.2.1"]));
    }
}

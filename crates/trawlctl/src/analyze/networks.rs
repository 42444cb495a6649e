//! HOME_NET and EXTERNAL_NET of an analysis, and whether they fit its packets.

use std::net::IpAddr;

use ipnet::IpNet;
use trawl_analyzer::home_networks::{self, Miss, Samples};
use trawl_analyzer::settings::{self, network_variables, own_values};
use trawl_api::AnalyzerSelection;
use trawl_text::parse_network;

use super::suricata::Configuration;
use trawl_client::cli::SuricataArgs;

/// The address pairs that stand for a whole capture.
const MAX_SAMPLES: usize = 2000;

/// The networks that a tap lists. Either list may be empty.
#[derive(Debug, Default)]
pub struct TapNetworks {
    home: Vec<IpNet>,
    external: Vec<IpNet>,
}

impl TapNetworks {
    pub fn with_home(home: Vec<IpNet>) -> Self {
        Self {
            home,
            external: Vec::new(),
        }
    }

    pub fn of(analyzers: &AnalyzerSelection) -> Self {
        let parse = |texts: &Option<Vec<String>>| {
            texts
                .iter()
                .flatten()
                .filter_map(|text| parse_network(text))
                .collect()
        };
        Self {
            home: parse(&analyzers.home_networks),
            external: parse(&analyzers.external_networks),
        }
    }
}

#[derive(Debug)]
pub struct Networks {
    /// The YAML that sets the variables, for the file that Suricata reads last.
    pub variables: String,
    /// HOME_NET, or where it comes from.
    pub description: String,
    /// Networks that include all of HOME_NET, if any are known.
    home: Option<Vec<IpNet>>,
    /// `None` if a configuration file sets a variable, because it may use any syntax of Suricata.
    exact: Option<settings::Networks>,
}

impl Networks {
    /// Flags come first, then the tap, then `--config`, then this machine's Suricata, then the default of a sensor.
    pub fn choose(
        args: &SuricataArgs,
        tap: Option<TapNetworks>,
        site: Option<&str>,
        machine: Option<&Configuration>,
    ) -> Self {
        let tap = tap.unwrap_or_default();
        let [home, external] = [(&args.home_net, &tap.home), (&args.external_net, &tap.external)]
            .map(|(flag, tap)| if flag.is_empty() { tap } else { flag });
        let files = [
            site.unwrap_or_default().to_owned(),
            machine.map(Configuration::variables).unwrap_or_default(),
        ];
        let listed = settings::Networks::new(home, external);
        let file_home = |files| own_values(files, "HOME_NET").next().filter(|_| home.is_empty());
        let has_file_external =
            external.is_empty() && own_values(&files, "EXTERNAL_NET").any(|value| value != "!$HOME_NET");
        Self {
            variables: network_variables(home, external, &files),
            description: match (file_home(&files[..1]), file_home(&files[1..])) {
                (Some(_), _) => "from --config".into(),
                (None, Some(value)) => format!("{value} from this machine's Suricata"),
                (None, None) => Vec::from_iter(listed.home().iter().map(ToString::to_string)).join(","),
            },
            home: home_networks::of_site(home, &files),
            exact: (file_home(&files).is_none() && !has_file_external).then_some(listed),
        }
    }
}

/// The sources and destinations of a capture's packets.
#[derive(Debug, Default)]
pub struct Addresses {
    unicast_packets: u64,
    /// Spread evenly over the capture: one of every `1 << halvings` packets.
    samples: Vec<[IpAddr; 2]>,
    halvings: u32,
    may_cross: bool,
}

impl Addresses {
    pub fn add(&mut self, [from, to]: [IpAddr; 2], networks: &Networks) {
        // Every link has multicast, whatever its networks are.
        if to.is_multicast() {
            return;
        }
        self.may_cross = self.may_cross
            || networks.exact.as_ref().is_none_or(|exact| {
                let crosses = |home, external| exact.is_home(home) && exact.is_external(external);
                crosses(from, to) || crosses(to, from)
            });
        if self.unicast_packets.trailing_zeros() >= self.halvings {
            self.samples.push([from, to]);
        }
        self.unicast_packets += 1;
        if self.samples.len() == MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
            self.halvings += 1;
        }
    }

    /// The address families of which hardly a packet is to or from HOME_NET.
    pub fn miss(&self, networks: &Networks) -> Option<Miss> {
        let mut samples = Samples::default();
        samples.add(self.samples.clone());
        // A capture may have only one short flow.
        samples.miss_among(1, networks.home.as_ref()?)
    }

    /// Whether hardly a packet is to or from HOME_NET, as in a capture of another site. IPv4 decides if it occurs, because
    /// all global IPv6 is at home by default.
    pub fn are_foreign(&self, networks: &Networks) -> bool {
        let has_ipv4 = self.samples.iter().any(|[from, _]| from.is_ipv4());
        let judged = self.samples.iter().filter(|[from, _]| from.is_ipv4() == has_ipv4);
        let judged = Vec::from_iter(judged.copied());
        networks
            .home
            .as_ref()
            .is_some_and(|home| home_networks::are_foreign(&judged, home))
    }

    /// Whether there are packets, and none is between HOME_NET and EXTERNAL_NET.
    pub fn never_cross(&self) -> bool {
        self.unicast_packets > 0 && !self.may_cross
    }
}

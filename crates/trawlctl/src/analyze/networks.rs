//! HOME_NET and EXTERNAL_NET of an analysis.

use std::net::IpAddr;

use ipnet::IpNet;
use trawl_api::AnalyzerSelection;
use trawl_text::parse_network;

use super::settings;
use trawl_client::cli::AnalyzeArgs;

/// An empty list leaves the variable to Suricata's configuration.
#[derive(Debug, Default)]
pub struct Networks {
    pub home: Vec<IpNet>,
    pub external: Vec<IpNet>,
}

impl Networks {
    pub fn of_tap(analyzers: &AnalyzerSelection) -> Self {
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

    /// Flags come first, then the tap, then `--config`, then the default of a sensor.
    pub fn choose(args: &AnalyzeArgs, tap: Option<Self>, site: Option<&str>) -> Self {
        let mut networks = tap.unwrap_or_default();
        if !args.home_net.is_empty() {
            networks.home.clone_from(&args.home_net);
        }
        if !args.external_net.is_empty() {
            networks.external.clone_from(&args.external_net);
        }
        if networks.home.is_empty() && !site.is_some_and(|site| settings::sets(site, "HOME_NET")) {
            networks.home = settings::default_home_networks();
        }
        // Suricata refuses the default, which negates the home networks, when they hold all addresses.
        if networks.external.is_empty() && networks.home.iter().any(|home| home.prefix_len() == 0) {
            networks.external = ["0.0.0.0/0", "::/0"]
                .into_iter()
                .filter_map(parse_network)
                .collect();
        }
        networks
    }

    pub fn is_home(&self, address: IpAddr) -> bool {
        self.home.iter().any(|network| network.contains(&address))
    }

    pub fn is_external(&self, address: IpAddr) -> bool {
        match self.external.is_empty() {
            true => !self.is_home(address),
            false => self.external.iter().any(|network| network.contains(&address)),
        }
    }
}

/// As Suricata and `--home-net` take them.
pub fn joined(networks: &[IpNet]) -> String {
    Vec::from_iter(networks.iter().map(ToString::to_string)).join(",")
}

//! The Suricata of this machine, with the rules and the settings that the arguments choose.

use std::path::{Path, PathBuf};

use ipnet::IpNet;
use trawl_analyzer::settings::own_values;
use trawl_client::Failure;
use trawl_client::cli::{ClusterArgs, SuricataArgs};
use trawl_client::connect::Local;
use trawl_text::parse_network;

use super::networks::{Networks, TapNetworks};
use super::rules::{self, RuleFile};
use super::settings::{self, Settings};
use super::suricata::{Configuration, RULES_HINT, Suricata};
use crate::source::unreadable;

pub struct Analyzer {
    pub suricata: Suricata,
    pub rules: Vec<RuleFile>,
    /// Why this machine has no rules. `rules` is empty then.
    pub missing_rules: Option<Failure>,
    args: SuricataArgs,
    /// Present when the rules are those of this machine's Suricata.
    machine: Option<Configuration>,
    /// Present when the rules are those of this machine's sensor.
    sensor_home: Option<Vec<IpNet>>,
    site: Option<String>,
}

impl Analyzer {
    /// The rules are those of the flags, or else of this machine's sensor, or else of this machine's Suricata.
    pub fn new(
        suricata: Suricata,
        cluster_args: &ClusterArgs,
        args: &SuricataArgs,
        config: Option<&Path>,
    ) -> Result<Self, Failure> {
        let (mut machine, mut sensor_home, mut missing_rules) = (None, None, None);
        let rules = if !args.rules.is_empty() {
            rules::load(&args.rules)?
        } else {
            let files = match sensor_output(cluster_args)? {
                Some(output) => {
                    sensor_home = Some(home_networks(&output.join(trawl_local::HOME_NETWORKS))?);
                    Ok(vec![output.join(trawl_local::RULES)])
                }
                None => machine.insert(suricata.configuration()).rule_files(),
            };
            files
                .and_then(|files| rules::load(&files))
                .unwrap_or_else(|failure| {
                    missing_rules = Some(failure.hint(RULES_HINT));
                    Vec::new()
                })
        };
        let site = config.map(settings::read_site).transpose()?;
        Ok(Self {
            suricata,
            rules,
            missing_rules,
            args: args.clone(),
            machine,
            sensor_home,
            site,
        })
    }

    /// `tap` are the networks of the tap that the capture comes from.
    pub fn networks(&self, tap: Option<TapNetworks>) -> Networks {
        let tap = tap.or_else(|| self.sensor_home.clone().map(TapNetworks::with_home));
        Networks::choose(&self.args, tap, self.site.as_deref(), self.machine.as_ref())
    }

    /// Whether the user has named HOME_NET for this run, by a flag or in `--config`.
    pub fn has_named_home_net(&self) -> bool {
        !self.args.home_net.is_empty() || own_values(self.site.as_slice(), "HOME_NET").next().is_some()
    }

    /// Has every address at home, for a capture of another site.
    pub fn all_networks(&self) -> Networks {
        let all = ["0.0.0.0/0", "::/0"].into_iter().filter_map(parse_network);
        self.networks(Some(TapNetworks::with_home(all.collect())))
    }

    pub fn settings<'a>(&'a self, networks: &'a Networks, logs_protocols: bool) -> Settings<'a> {
        Settings {
            rules: &self.rules,
            networks,
            machine: self.machine.as_ref(),
            site: self.site.as_deref(),
            logs_protocols,
        }
    }
}

/// The output directory of the first sensor of this machine that runs Suricata, and whose group the user is in.
fn sensor_output(cluster_args: &ClusterArgs) -> Result<Option<PathBuf>, Failure> {
    let local = Some(cluster_args.local.clone().flatten());
    let sensors = match Local::find(&ClusterArgs {
        local,
        ..ClusterArgs::default()
    }) {
        Err(_) if cluster_args.local.is_none() => None,
        found => found?,
    };
    let mut outputs = sensors.iter().flat_map(Local::outputs);
    Ok(outputs
        // The sensor can write these names, so root must not follow a link or wait for a pipe there.
        .find(|output| {
            [trawl_local::RULES, trawl_local::HOME_NETWORKS]
                .iter()
                .all(|name| {
                    output
                        .join(name)
                        .symlink_metadata()
                        .is_ok_and(|file| file.is_file())
                })
        })
        .map(Into::into))
}

fn home_networks(path: &Path) -> Result<Vec<IpNet>, Failure> {
    let text = std::fs::read_to_string(path).map_err(|error| unreadable(path.display(), error))?;
    let parse =
        |word| parse_network(word).ok_or_else(|| unreadable(path.display(), format!("{word} is no network")));
    text.split_whitespace().map(parse).collect()
}

#[cfg(test)]
mod stored {
    use super::*;

    #[test]
    fn rules_and_home_networks_of_a_sensor_are_read_whole() {
        let args = ClusterArgs {
            local: Some(Some(trawl_fixtures::stored::path("0.5.0/standalone-state"))),
            ..ClusterArgs::default()
        };
        let output = sensor_output(&args).unwrap().unwrap();
        assert_eq!(
            rules::load(&[output.join(trawl_local::RULES)]).unwrap()[0].rules,
            3
        );
        let home = home_networks(&output.join(trawl_local::HOME_NETWORKS)).unwrap();
        assert_eq!(
            home,
            ["10.9.0.0/24", "2001:db8::/32"].map(|network| network.parse::<IpNet>().unwrap())
        );
    }
}

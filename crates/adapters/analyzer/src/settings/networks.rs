//! Chooses `HOME_NET` and `EXTERNAL_NET`.
//!
//! The private ranges tell a site's IPv4 hosts from the internet, but its IPv6 hosts have global addresses. Until a site
//! lists its IPv6 networks, every global IPv6 address is therefore both at home and external, so that rules fire in both
//! directions. `EXTERNAL_NET` cannot be `!$HOME_NET` then.

use std::net::IpAddr;

use ipnet::IpNet;
use trawl_text::parse_network;

const GLOBAL_IPV6: &str = "2000::/3";
/// As in `suricata.yaml`. The last one is also external, so pass them through [`Networks`].
pub const DEFAULT_HOME_NETWORKS: [&str; 5] = [
    "10.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "fc00::/7",
    GLOBAL_IPV6,
];

/// The addresses that rules take for the site, and for the outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Networks {
    home: Vec<IpNet>,
    external: External,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum External {
    Any,
    Only(Vec<IpNet>),
    AllBut(Vec<IpNet>),
}

impl Networks {
    /// Completes the lists of a site, which may be empty. An address family without a home network keeps its default.
    pub fn new(listed_home: &[IpNet], listed_external: &[IpNet]) -> Self {
        let has_family = |list: &[IpNet], network: &IpNet| {
            list.iter()
                .any(|listed| listed.addr().is_ipv4() == network.addr().is_ipv4())
        };
        let defaults = DEFAULT_HOME_NETWORKS.into_iter().filter_map(parse_network);
        let mut home = listed_home.to_vec();
        home.extend(defaults.filter(|default| !has_family(listed_home, default)));
        let (global, own): (Vec<_>, Vec<_>) =
            (home.iter().copied()).partition(|network| Some(*network) == parse_network(GLOBAL_IPV6));
        let external = if !listed_external.is_empty() {
            let unlisted = global
                .iter()
                .filter(|global| !has_family(listed_external, global));
            External::Only(listed_external.iter().chain(unlisted).copied().collect())
        } else if home.iter().any(|network| network.prefix_len() == 0) {
            // Suricata refuses to negate all addresses of a family.
            External::Any
        } else {
            External::AllBut(own)
        };
        Self { home, external }
    }

    pub fn home(&self) -> &[IpNet] {
        &self.home
    }

    pub fn is_home(&self, address: IpAddr) -> bool {
        contains(&self.home, address)
    }

    pub fn is_external(&self, address: IpAddr) -> bool {
        match &self.external {
            External::Any => true,
            External::Only(networks) => contains(networks, address),
            External::AllBut(networks) => !contains(networks, address),
        }
    }

    /// The value of `HOME_NET`.
    pub fn home_net(&self) -> String {
        address_group(&self.home)
    }

    /// The value of `EXTERNAL_NET`.
    pub fn external_net(&self) -> String {
        match &self.external {
            External::Any => "any".into(),
            External::Only(networks) => address_group(networks),
            External::AllBut(networks) => format!("!{}", address_group(networks)),
        }
    }
}

fn contains(networks: &[IpNet], address: IpAddr) -> bool {
    networks.iter().any(|network| network.contains(&address))
}

fn address_group(networks: &[IpNet]) -> String {
    format!(
        "[{}]",
        Vec::from_iter(networks.iter().map(ToString::to_string)).join(",")
    )
}

/// The lines of YAML that set both variables, for a file that Suricata reads last. `home` and `external` are the lists
/// of the site, and take precedence over its own configuration `files`.
pub fn network_variables(home: &[IpNet], external: &[IpNet], files: &[String]) -> String {
    const OUTSIDE_HOME: &str = "!$HOME_NET";
    let line = |name: &str, value: &str| format!("vars.address-groups.{name}: \"{value}\"\n");
    let home = listed_home(home, files);
    let networks = Networks::new(home.as_deref().unwrap_or_default(), external);
    let keeps_home = home.is_none();
    let keeps_external = external.is_empty()
        && networks.external != External::Any
        && own_values(files, "EXTERNAL_NET").any(|value| value != OUTSIDE_HOME);
    let mut lines = String::new();
    if !keeps_home {
        lines += &line("HOME_NET", &networks.home_net());
    }
    if keeps_home && external.is_empty() && !keeps_external {
        lines += &line("EXTERNAL_NET", OUTSIDE_HOME);
    } else if !keeps_external {
        lines += &line("EXTERNAL_NET", &networks.external_net());
    }
    if lines.is_empty() { "{}\n".into() } else { lines }
}

/// The home networks that a site has `listed`, or else has in its configuration `files`. `None` if those give `HOME_NET`
/// several values, or one that is more than a list of networks.
pub fn listed_home(listed: &[IpNet], files: &[String]) -> Option<Vec<IpNet>> {
    match Vec::from_iter(own_values(files, "HOME_NET").filter(|_| listed.is_empty()))[..] {
        [] => Some(listed.into()),
        [value] => (value
            .split(',')
            .map(|word| parse_network(word.trim_matches(['[', ']', ' ']))))
        .collect(),
        _ => None,
    }
}

/// The values that these configuration files give a variable, apart from the value in Trawl's `suricata.yaml`.
pub fn own_values<'a>(files: &'a [String], name: &'a str) -> impl Iterator<Item = &'a str> {
    let default = values(super::TEMPLATE, name).next();
    (files.iter().flat_map(move |text| values(text, name))).filter(move |value| Some(*value) != default)
}

/// A value that begins on the next line is empty.
fn values<'a>(yaml: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    yaml.lines().filter_map(move |line| {
        let (before, after) = line.split('#').next()?.split_once(name)?;
        let value = after
            .trim_start_matches(['"', '\'', ' '])
            .strip_prefix(':')?
            .trim();
        let unquoted = (value.strip_prefix(['"', '\''])).and_then(|rest| rest.split(['"', '\'']).next());
        let is_longer_name = before.ends_with(|last: char| last.is_alphanumeric() || last == '_');
        (!is_longer_name).then(|| unquoted.unwrap_or(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::TEMPLATE;

    const PRIVATE: &str = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16";

    fn list(text: &str) -> Vec<IpNet> {
        text.split(',').filter_map(parse_network).collect()
    }

    /// `HOME_NET` and `EXTERNAL_NET`, or `-` for a variable that is left to the `site` file.
    fn variables(home: &str, external: &str, site: &str) -> String {
        let lines = network_variables(&list(home), &list(external), &[TEMPLATE.into(), site.into()]);
        let value = |name| values(&lines, name).next().unwrap_or("-");
        format!("{} {}", value("HOME_NET"), value("EXTERNAL_NET")).replace(PRIVATE, "private")
    }

    #[test]
    fn template_has_the_default_networks() {
        let networks = Networks::new(&[], &[]);
        assert_eq!(networks, Networks::new(networks.home(), &[]));
        for (name, value) in [
            ("HOME_NET", networks.home_net()),
            ("EXTERNAL_NET", networks.external_net()),
        ] {
            assert_eq!(Vec::from_iter(values(TEMPLATE, name)), [value]);
        }
    }

    #[test]
    fn family_without_a_home_network_keeps_its_default() {
        for (home, external, expected) in [
            ("", "", "[private,fc00::/7,2000::/3] ![private,fc00::/7]"),
            (
                "192.0.2.0/24",
                "",
                "[192.0.2.0/24,fc00::/7,2000::/3] ![192.0.2.0/24,fc00::/7]",
            ),
            (
                "2001:db8::/32",
                "",
                "[2001:db8::/32,private] ![2001:db8::/32,private]",
            ),
            (
                "",
                "0.0.0.0/0",
                "[private,fc00::/7,2000::/3] [0.0.0.0/0,2000::/3]",
            ),
            ("0.0.0.0/0", "", "[0.0.0.0/0,fc00::/7,2000::/3] any"),
            ("::/0", "", "[::/0,private] any"),
            ("::/0", "10.0.0.0/8", "[::/0,private] [10.0.0.0/8]"),
        ] {
            assert_eq!(variables(home, external, ""), expected);
        }
    }

    #[test]
    fn variables_of_a_file_stay_unless_the_site_lists_networks() {
        let home = "vars.address-groups.HOME_NET: \"[192.0.2.0/24,!192.0.2.1]\"";
        assert_eq!(
            variables("", "", "HOME_NET: '[192.0.2.0/24]'"),
            variables("192.0.2.0/24", "", "")
        );
        assert_eq!(variables("", "", home), "- !$HOME_NET");
        assert_eq!(variables("", "", &format!("{home}\n  EXTERNAL_NET: any")), "- -");
        assert_eq!(
            variables("10.0.0.0/8,fd00::/8", "", home),
            "[10.0.0.0/8,fd00::/8] ![10.0.0.0/8,fd00::/8]"
        );
        for same in [
            "EXTERNAL_NET: '!$HOME_NET'",
            "# HOME_NET: any",
            "OLD_HOME_NET: any",
            "LAB: \"$HOME_NET\"",
        ] {
            assert_eq!(variables("", "", same), variables("", "", ""), "{same}");
        }
    }
}

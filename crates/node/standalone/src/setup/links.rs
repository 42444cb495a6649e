//! The network interfaces of this machine, and whether the machine uses them.

use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use ipnet::IpNet;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use trawl_analyzer::settings::DEFAULT_HOME_NETWORKS;

use super::change::{ignore_missing, run};

/// As `ip -json` prints them.
#[derive(Default, Deserialize)]
pub struct Links {
    links: Vec<Link>,
    routes: Vec<Route>,
    /// The text of `/proc/net/pppoe`. The interface below a session has no address and no route.
    pppoe: String,
    with_ipv6: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Link {
    ifname: String,
    flags: Vec<String>,
    master: Option<String>,
    /// The parent of a VLAN or the like, or the other end of a veth.
    link: Option<String>,
    addr_info: Vec<Address>,
    address: Option<String>,
    /// Present if the address was changed.
    permaddr: Option<String>,
    /// Present for a NIC, and absent for a virtual interface, whose address can be new at each boot.
    parentdev: Option<String>,
}

#[derive(Deserialize)]
struct Address {
    local: IpAddr,
    prefixlen: u8,
    scope: String,
}

#[derive(Deserialize)]
struct Route {
    dst: String,
    dev: Option<String>,
    #[serde(default)]
    nexthops: Vec<NextHop>,
}

#[derive(Deserialize)]
struct NextHop {
    dev: Option<String>,
}

impl Route {
    fn leaves_by(&self, link: &Link) -> bool {
        let name = Some(&link.ifname);
        self.dev.as_ref() == name || self.nexthops.iter().any(|hop| hop.dev.as_ref() == name)
    }
}

impl Links {
    pub fn read() -> anyhow::Result<Self> {
        fn ip<T: DeserializeOwned>(arguments: &str) -> anyhow::Result<T> {
            serde_json::from_str(&run("ip", arguments.split(' '))?)
                .with_context(|| format!("cannot read the output of ip {arguments}"))
        }
        let links: Vec<Link> = ip("-json -details address show")?;
        let has_ipv6 =
            |name: &String| std::fs::read(ipv6_switch(name)).is_ok_and(|value| value.starts_with(b"0"));
        Ok(Self {
            with_ipv6: links
                .iter()
                .map(|link| link.ifname.clone())
                .filter(has_ipv6)
                .collect(),
            links,
            routes: ip("-json route show table all")?,
            pppoe: std::fs::read_to_string("/proc/net/pppoe").unwrap_or_default(),
        })
    }

    fn find(&self, name: &str) -> anyhow::Result<&Link> {
        self.links
            .iter()
            .find(|link| link.ifname == name)
            .with_context(|| {
                let names = Vec::from_iter(self.links.iter().map(|link| link.ifname.as_str()));
                format!(
                    "this machine has no interface {name}; it has {}",
                    names.join(", ")
                )
            })
    }

    pub fn is_up(&self, name: &str) -> anyhow::Result<bool> {
        Ok(self.find(name)?.flags.iter().any(|flag| flag == "UP"))
    }

    pub fn has_ipv6(&self, name: &str) -> bool {
        self.with_ipv6.iter().any(|own| own == name)
    }

    /// The hardware address of a NIC.
    pub fn hardware(&self, name: &str) -> Option<&str> {
        let link = self.find(name).ok().filter(|link| link.parentdev.is_some())?;
        link.permaddr.as_deref().or(link.address.as_deref())
    }

    /// Fails if another NIC has taken the name. Early in a boot, even the uplink looks unused.
    pub fn check_hardware(&self, name: &str, expected: &[String]) -> anyhow::Result<()> {
        match self.hardware(name) {
            Some(address) if !expected.iter().any(|known| known == address) => bail!(
                "{name} is now the NIC {address}, and not the one of setup; repeat setup with the name of the mirror interface"
            ),
            _ => Ok(()),
        }
    }

    /// Fails if the machine would lose traffic when Trawl takes every frame of this interface.
    pub fn check_unused(&self, name: &str) -> anyhow::Result<()> {
        match self.use_of(self.find(name)?) {
            Some(usage) => bail!(
                "--mirror would cut this machine off from {name}, which {usage}; leave --mirror out to share the interface"
            ),
            None => Ok(()),
        }
    }

    fn use_of(&self, link: &Link) -> Option<String> {
        let name = Some(&link.ifname);
        if let Some(address) = link.addr_info.iter().find(|address| address.scope != "link") {
            return Some(format!("has the address {}", address.local));
        }
        if let Some(master) = &link.master {
            return Some(format!("is a member of {master}"));
        }
        let is_child =
            |other: &&Link| other.link.as_ref() == name && link.link.as_ref() != Some(&other.ifname);
        if let Some(child) = self.links.iter().find(is_child) {
            return Some(format!("carries {}", child.ifname));
        }
        if self
            .pppoe
            .lines()
            .any(|session| session.split_whitespace().nth(2) == Some(&link.ifname))
        {
            return Some("carries a PPPoE session".into());
        }
        // The kernel adds these routes to every interface that is up.
        let is_automatic = |route: &Route| {
            ["fe80:", "ff00:", "multicast"]
                .iter()
                .any(|start| route.dst.starts_with(start))
        };
        let route = self
            .routes
            .iter()
            .find(|route| route.leaves_by(link) && !is_automatic(route))?;
        Some(format!("has the route to {}", route.dst))
    }

    /// The private IPv4 networks, as for a tap of a cluster, and this machine's. The default for IPv6 is all global addresses.
    ///
    /// A home network is not external, so one that is not the site's hides attacks from there. The machine's networks say
    /// nothing about a mirrored link, and the neighbours on its uplink can be other customers of the provider.
    pub fn home_networks(&self, is_mirror: bool) -> Vec<IpNet> {
        let defaults = DEFAULT_HOME_NETWORKS
            .into_iter()
            .filter_map(trawl_text::parse_network);
        let own = self.links.iter().filter(|_| !is_mirror).flat_map(|link| {
            let is_uplink = self
                .routes
                .iter()
                .any(|route| route.dst == "default" && route.leaves_by(link));
            let global = link.addr_info.iter().filter(|address| address.scope == "global");
            global.filter_map(move |address| match is_uplink {
                true => Some(IpNet::from(address.local)),
                false => IpNet::new(address.local, address.prefixlen).ok(),
            })
        });
        IpNet::aggregate(
            &defaults
                .chain(own)
                .filter(|network| network.addr().is_ipv4())
                .collect(),
        )
    }
}

fn ipv6_switch(name: &str) -> PathBuf {
    format!("/proc/sys/net/ipv6/conf/{name}/disable_ipv6").into()
}

/// Does nothing in a kernel without IPv6.
pub fn set_ipv6(name: &str, is_enabled: bool) -> anyhow::Result<()> {
    let written = std::fs::write(ipv6_switch(name), if is_enabled { "0" } else { "1" });
    ignore_missing(written).with_context(|| format!("cannot write {}", ipv6_switch(name).display()))
}

pub fn set_up(name: &str, is_up: bool) -> anyhow::Result<()> {
    run(
        "ip",
        ["link", "set", "dev", name, if is_up { "up" } else { "down" }],
    )
    .map(drop)
}

#[cfg(test)]
pub mod tests {
    use serde_json::json;

    use super::*;

    pub fn example() -> Links {
        let address =
            |local, prefixlen, scope| json!([{"local": local, "prefixlen": prefixlen, "scope": scope}]);
        let links = json!({
            "links": [
                {"ifname": "lo", "addr_info": address("127.0.0.1", 8, "host")},
                {"ifname": "wan", "flags": ["UP"], "addr_info": address("198.51.100.7", 24, "global")},
                {"ifname": "lan", "addr_info": address("10.1.0.1", 16, "global")},
                {"ifname": "port", "master": "br0"},
                {"ifname": "trunk"}, {"ifname": "trunk.10", "link": "trunk"},
                {"ifname": "nic", "parentdev": "0000:05:00.0", "address": "02:00:00:00:00:07"},
                {"ifname": "dsl"}, {"ifname": "routed"}, {"ifname": "hop"},
                {"ifname": "span", "link": "peer", "addr_info": address("fe80::1", 64, "link")},
                {"ifname": "peer", "link": "span"},
            ],
            "routes": [
                {"dst": "fe80::/64", "dev": "span"}, {"dst": "ff00::/8", "dev": "span"},
                {"dst": "default", "dev": "routed"}, {"dst": "192.0.2.0/24", "nexthops": [{"dev": "hop"}]},
            ],
            "pppoe": "Id Address Device\n00000100 02:00:00:00:00:01 dsl\n",
            "with_ipv6": ["span"],
        });
        serde_json::from_value(links).unwrap()
    }

    #[test]
    fn other_nic_with_the_name_of_the_mirror_is_refused() {
        let (links, own) = (example(), ["02:00:00:00:00:07".into()]);
        assert!(links.check_hardware("nic", &own).is_ok() && links.check_hardware("span", &[]).is_ok());
        let refusal = links
            .check_hardware("nic", &["02:00:00:00:00:08".into()])
            .unwrap_err();
        assert!(
            refusal
                .to_string()
                .starts_with("nic is now the NIC 02:00:00:00:00:07")
        );
    }

    #[test]
    fn interface_that_the_machine_uses_is_refused_with_its_use() {
        let links = example();
        for (name, usage) in [
            ("lo", "address 127.0.0.1"),
            ("wan", "address 198.51.100.7"),
            ("port", "member of br0"),
            ("trunk", "carries trunk.10"),
            ("dsl", "PPPoE"),
            ("routed", "route to default"),
            ("hop", "route to 192.0.2.0/24"),
            ("typo", "no interface typo; it has lo, wan"),
        ] {
            let error = links.check_unused(name).unwrap_err().to_string();
            assert!(error.contains(usage), "{error}");
        }
        links.check_unused("span").unwrap();
    }

    #[test]
    fn home_networks_leave_out_neighbours_that_may_be_attackers() {
        const PRIVATE: &str = "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16";
        let home = |links: &Links, is_mirror| {
            Vec::from_iter(links.home_networks(is_mirror).iter().map(ToString::to_string)).join(" ")
        };
        let mut links = example();
        assert_eq!(home(&links, true), PRIVATE);
        assert_eq!(home(&links, false), format!("{PRIVATE} 198.51.100.0/24"));
        links
            .routes
            .push(serde_json::from_value(json!({"dst": "default", "dev": "wan"})).unwrap());
        assert_eq!(home(&links, false), format!("{PRIVATE} 198.51.100.7/32"));
    }
}

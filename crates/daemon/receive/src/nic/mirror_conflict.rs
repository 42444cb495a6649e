//! Finds out whether an interface is in use, and so must not become a mirror interface.

use super::probe::describe;
use crate::interface::InterfaceName;
use crate::sys::netlink::rtnetlink::{self, AddressOrigin, LinkFacts};
use crate::sys::netlink::{Netlink, NetlinkError};
use crate::sys::stacked_links;

/// Kinds of upper links, which receive through a lower one. A veth also names its peer as lower link, but is none of
/// them.
const UPPER_KINDS: [&str; 8] = [
    "vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec", "hsr", "bareudp",
];
/// Kinds of links that receive the frames of their ports.
const MASTER_KINDS: [&str; 5] = ["bridge", "bond", "team", "openvswitch", "vrf"];

pub(super) fn find(name: &InterfaceName) -> Option<String> {
    let unknown = |cause: String| Some(format!("cannot check whether {name} is in use: {cause}"));
    let link_use = match read(name) {
        Ok(link_use) => link_use?,
        Err(e) => return unknown(describe(&e)),
    };
    conflict(&link_use).or_else(|| match stacked_links::any_is_up_on(link_use.link.index) {
        Ok(is_used) => is_used.then(|| stacked_link_conflict(name.as_str())),
        Err(e) => unknown(e.to_string()),
    })
}

/// Why an interface with a stacked link that Trawl cannot name is no mirror interface.
pub fn stacked_link_conflict(name: &str) -> String {
    format!(
        "a macvlan or similar interface is stacked on {name}, possibly in a container, and would receive nothing more; delete it, or tap {name} as a node interface instead"
    )
}

/// How an interface is used.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkUse {
    pub link: LinkFacts,
    pub all: Vec<LinkFacts>,
    pub address: AddressOrigin,
    pub default_route: bool,
}

/// `None` when the interface does not exist.
pub(super) fn read(name: &InterfaceName) -> Result<Option<LinkUse>, NetlinkError> {
    let mut netlink = Netlink::route()?;
    let link = match rtnetlink::by_name(&mut netlink, name) {
        Ok(link) => link,
        Err(e) if e.errno == libc::ENODEV => return Ok(None),
        Err(e) => return Err(e),
    };
    Ok(Some(LinkUse {
        all: rtnetlink::all(&mut netlink)?,
        address: rtnetlink::address_origin(&mut netlink, link.index)?,
        default_route: rtnetlink::has_default_route(&mut netlink, link.index)?,
        link,
    }))
}

fn conflict(link_use: &LinkUse) -> Option<String> {
    let (link, all) = (&link_use.link, &link_use.all);
    let name = &link.name;
    let advice = "tap it as a node interface instead, or name an interface that only receives copies";
    if link.flags & libc::IFF_LOOPBACK as u32 != 0 {
        return Some(format!(
            "{name} is the loopback and carries the node's own traffic; tap it as a node interface instead"
        ));
    }
    if link_use.address == AddressOrigin::Advertised {
        return Some(format!(
            "{name} got an IPv6 address from a router advertisement, possibly a mirrored one; if the node does not use the interface, run: sysctl -w net.ipv6.conf.{name}.disable_ipv6=1, otherwise tap it as a node interface instead"
        ));
    }
    if link_use.address == AddressOrigin::Configured {
        return Some(format!(
            "{name} has an IP address: the node would lose its traffic; {advice}"
        ));
    }
    if link_use.default_route {
        return Some(format!("{name} carries the default route of the node; {advice}"));
    }
    if let Some(index) = link.master {
        let master = all.iter().find(|l| l.index == index);
        let (of, kind) = master.map_or(("another interface", "device"), |m| {
            (&*m.name, m.kind.as_deref().unwrap_or("switch"))
        });
        return Some(format!(
            "{name} is a port of {of} ({kind}), which would receive nothing more from it; run: ip link set {name} nomaster, or tap it as a node interface instead"
        ));
    }
    if let Some(upper_device) = upper_device(link, all) {
        return Some(format!(
            "{upper_device} is stacked on {name} and would receive nothing more; delete it, or tap {name} as a node interface instead"
        ));
    }
    let ports: Vec<&str> = all
        .iter()
        .filter(|l| l.master == Some(link.index))
        .map(|l| &*l.name)
        .collect();
    let kind = link.kind.as_deref().filter(|k| MASTER_KINDS.contains(k))?;
    (!ports.is_empty()).then(|| {
        format!(
            "{name} is a {kind}: what its ports receive does not all come through it; take the ports ({}) out of it and name each of them as a mirror interface",
            ports.join(", ")
        )
    })
}

pub(super) fn upper_device<'a>(link: &LinkFacts, all: &'a [LinkFacts]) -> Option<&'a str> {
    let rides = |l: &&LinkFacts| {
        l.lower == Some(link.index) && l.kind.as_deref().is_some_and(|k| UPPER_KINDS.contains(&k))
    };
    all.iter().find(rides).map(|l| &*l.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(index: u32, name: &str, kind: Option<&str>) -> LinkFacts {
        LinkFacts {
            index,
            name: name.into(),
            kind: kind.map(Into::into),
            ..LinkFacts::default()
        }
    }

    fn unused() -> LinkUse {
        let link = link(2, "eth1", None);
        LinkUse {
            all: vec![link.clone()],
            link,
            ..LinkUse::default()
        }
    }

    #[test]
    fn accepts_an_unused_interface() {
        assert_eq!(conflict(&unused()), None);
        let mut veth = unused();
        veth.all.push(LinkFacts {
            lower: Some(2),
            ..link(3, "far0", Some("veth"))
        });
        assert_eq!(conflict(&veth), None);
        let mut empty_bond = unused();
        empty_bond.link.kind = Some("bond".into());
        assert_eq!(conflict(&empty_bond), None);
    }

    #[test]
    fn rejects_a_used_interface_and_names_the_user() {
        let with = |change: &dyn Fn(&mut LinkUse)| {
            let mut link_use = unused();
            change(&mut link_use);
            conflict(&link_use).unwrap_or_else(|| panic!("{link_use:?}"))
        };
        let cases = [
            (with(&|a| a.link.flags = libc::IFF_LOOPBACK as u32), "loopback"),
            (with(&|a| a.address = AddressOrigin::Configured), "IP address"),
            (
                with(&|a| a.address = AddressOrigin::Advertised),
                "router advertisement",
            ),
            (with(&|a| a.default_route = true), "default route"),
            (
                with(&|a| {
                    a.link.master = Some(9);
                    a.all.push(link(9, "br0", Some("bridge")));
                }),
                "port of br0 (bridge)",
            ),
            (
                with(&|a| {
                    a.link.master = Some(9);
                    a.all.push(link(9, "ovs-system", None));
                }),
                "port of ovs-system (switch)",
            ),
            (with(&|a| a.link.master = Some(9)), "port of another interface"),
            (
                with(&|a| {
                    a.all.push(LinkFacts {
                        lower: Some(2),
                        ..link(3, "eth1.7", Some("vlan"))
                    });
                }),
                "eth1.7 is stacked on eth1",
            ),
            (
                with(&|a| {
                    a.link.kind = Some("bond".into());
                    a.all.push(LinkFacts {
                        master: Some(2),
                        ..link(3, "eth2", None)
                    });
                }),
                "(eth2)",
            ),
        ];
        for (message, wanted) in cases {
            assert!(message.contains(wanted), "{message}");
        }
    }
}

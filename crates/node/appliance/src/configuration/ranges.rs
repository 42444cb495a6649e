//! Management networks with which an embedded control plane cannot work. They are no mistake in the file, because a
//! sensor that has one must still get its address, so that its owner can log in and change it.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;

use super::{Configuration, unusable};

/// The networks that the embedded cluster uses, as `nixos-modules/cluster.nix` and k3s set them.
const TAKEN: [(Ipv4Net, &str); 3] = [
    (Ipv4Net::new_assert(Ipv4Addr::new(10, 42, 0, 0), 16), "its pods"),
    (
        Ipv4Net::new_assert(Ipv4Addr::new(10, 43, 0, 0), 16),
        "its Services",
    ),
    (Ipv4Net::new_assert(Ipv4Addr::new(10, 44, 0, 1), 32), "its node"),
];
pub(crate) const ONLY_IPV6: &str =
    "an embedded control plane serves its API and downloads over IPv4 only; give the sensor an IPv4 address";

/// Why the sensor cannot have or reach this address.
pub(crate) fn conflict(address: IpAddr) -> Option<String> {
    let IpAddr::V4(address) = address else { return None };
    let (network, user) = TAKEN.iter().find(|(network, _)| network.contains(&address))?;
    Some(format!(
        "lies in {network}, which the embedded cluster uses for {user}; use another network"
    ))
}

impl Configuration {
    /// The fields whose addresses keep an embedded control plane from working.
    #[must_use]
    pub fn conflicts(&self) -> Vec<String> {
        let (management, address) = (&self.management, self.management.own_address());
        let parse = |host: Option<String>| host?.parse::<IpAddr>().ok();
        let own = [
            ("management.address", address),
            ("management.gateway", management.gateway),
        ];
        let shared = unusable::shared_hosts(self).map(|(field, host)| (field, parse(host)));
        let update = [("update.url", parse(unusable::host(self.update.url.as_deref())))];
        let dns = management
            .dns
            .iter()
            .map(|server| ("management.dns", Some(*server)));
        let ntp = management
            .ntp
            .iter()
            .map(|server| ("management.ntp", server.parse().ok()));
        let is_out_of_reach =
            |address: IpAddr| address.is_ipv6() || address.is_loopback() || address.is_unspecified();
        let out_of_reach = shared
            .into_iter()
            .filter(|(_, address)| address.is_some_and(is_out_of_reach))
            .map(|(field, _)| {
                format!("{field}: must be a name, or an IPv4 address that other machines can reach")
            });
        let all = own.into_iter().chain(shared).chain(update).chain(dns).chain(ntp);
        let mut found = Vec::from_iter(
            all.filter_map(|(field, address)| Some(format!("{field}: {}", conflict(address?)?))),
        );
        found.dedup();
        found.extend(out_of_reach);
        if address.is_some_and(|address| address.is_ipv6()) {
            found.push(format!("management.address: {ONLY_IPV6}"));
        }
        found
    }
}

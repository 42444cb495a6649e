//! The names that a sensor saw for addresses. Any host can claim any name, so each says where it was seen.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_events::text::{Text, TextList};

use crate::filter::Name;
use crate::row::host_name;

/// Most names of one address. A proxy or a CDN has many.
const MAX_NAMES: usize = 3;
/// The fields of a DHCP record, of Suricata and of Zeek.
const LEASED_ADDRESS: [&str; 6] = [
    "assigned_ip",
    "assigned_addr",
    "client_ip",
    "client_addr",
    "requested_ip",
    "requested_addr",
];
const CLIENT_NAME: [&str; 2] = ["hostname", "host_name"];
const CLIENT_MAC: [&str; 2] = ["client_mac", "mac"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NameSource {
    Dhcp,
    Dns,
    Tls,
    Http,
}

trawl_text::wire_names!(NameSource: Dhcp = "DHCP", Dns = "DNS", Tls = "TLS", Http = "HTTP");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedName {
    pub name: Text,
    pub seen_in: Vec<NameSource>,
}

/// Keeps the first names that are added for each wanted address.
#[derive(Debug)]
pub struct Names(BTreeMap<IpAddr, Vec<ObservedName>>);

impl Names {
    pub fn of(addresses: &[IpAddr]) -> Self {
        Self(addresses.iter().map(|address| (*address, Vec::new())).collect())
    }

    pub fn finish(mut self) -> BTreeMap<IpAddr, Vec<ObservedName>> {
        self.0.retain(|_, names| !names.is_empty());
        self.0
    }

    fn add(&mut self, address: IpAddr, name: &str, source: NameSource) {
        let name = Name::canonical(name);
        let is_name = !name.is_empty() && !name.starts_with('[') && name.parse::<IpAddr>().is_err();
        let Some(known) = self.0.get_mut(&address.to_canonical()).filter(|_| is_name) else {
            return;
        };
        let has_room = known.len() < MAX_NAMES;
        match known.iter_mut().find(|known| known.name.as_str() == name) {
            Some(known) if !known.seen_in.contains(&source) => known.seen_in.push(source),
            None if has_room => known.push(ObservedName {
                name: name.into(),
                seen_in: vec![source],
            }),
            _ => {}
        }
    }

    /// Takes the answers of a lookup, or the server of a request or a handshake.
    pub fn add_record(&mut self, record: &Observation) {
        let details = record.typed_details();
        let (Some(name), Some(flow)) = (host_name(&details), &record.flow) else {
            return;
        };
        let server = flow.destination.ip.get();
        match &*details {
            Details::Dns(dns) => {
                let answers = dns.answers.iter().flat_map(TextList::as_slice);
                for address in answers.filter_map(|answer| answer.as_str().parse().ok()) {
                    self.add(address, name, NameSource::Dns);
                }
            }
            Details::Tls(_) => self.add(server, name, NameSource::Tls),
            // The server of a CONNECT is a proxy.
            Details::Http(http) if http.connect_target.is_none() => self.add(server, name, NameSource::Http),
            Details::Log(log) if log.name.as_str() == "quic" => self.add(server, name, NameSource::Tls),
            _ => {}
        }
    }

    /// Takes DHCP records, the newest first. An address has the name of its last holder, and none if that has sent none.
    pub fn add_leases(&mut self, records: &[Observation]) {
        let mut holders = BTreeMap::new();
        for record in records {
            let field = |keys: &'static [&str]| keys.iter().filter_map(|key| lease_field(record, key));
            let mut addresses = field(&LEASED_ADDRESS).filter_map(|text| text.parse::<IpAddr>().ok());
            let Some(address) = addresses.find(|address| !address.is_unspecified()) else {
                continue;
            };
            let (mac, name) = (field(&CLIENT_MAC).next(), field(&CLIENT_NAME).next());
            let (holder, known_name) = holders.entry(address).or_insert((mac, None));
            if *holder == mac {
                *known_name = known_name.or(name);
            }
        }
        for (address, (_, name)) in holders {
            self.add(address, name.unwrap_or_default(), NameSource::Dhcp);
        }
    }
}

/// Suricata has the fields in an object `dhcp`, and Zeek at the top.
fn lease_field<'a>(record: &'a Observation, key: &str) -> Option<&'a str> {
    let Details::Log(log) = &record.details else {
        return None;
    };
    let of_eve = log.fields.get("dhcp").and_then(|body| body.get(key));
    of_eve.or(log.fields.get(key)).and_then(Value::as_str)
}

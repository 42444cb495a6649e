//! Finds the addresses that the packets of an alert have.
//!
//! With `xff: {mode: overwrite}`, Suricata puts the address from an HTTP header in place of the client's, in both
//! directions and also in `flow`. Nothing in the alert marks this, and only its `packet` has the real address.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use crate::details::Signature;
use crate::fields::Fields;
use crate::observation::Flow;
use crate::values::Address;

/// Gives `flow` the addresses of the logged packet, and notes in `signature` how the packets may differ from `flow`.
pub(super) fn correct(
    record: &Fields,
    of_packet: Option<[IpAddr; 2]>,
    flow: &mut Flow,
    signature: &mut Signature,
) {
    let stated = |name| record.if_valid::<Cow<str>>(name)?.parse::<IpAddr>().ok();
    let Some(addresses) = of_packet.or_else(|| Some([stated("src_ip")?, stated("dest_ip")?])) else {
        return;
    };
    let is_mapped = addresses.iter().any(|address| address.to_canonical() != *address);
    signature.ipv4_mapped = is_mapped.then_some(true);
    for (end, address) in [&mut flow.source, &mut flow.destination]
        .into_iter()
        .zip(addresses)
    {
        if end.ip != address.into() {
            signature.forwarded_for = Some(std::mem::replace(&mut end.ip, address.into()));
        }
    }
    if of_packet.is_none() {
        signature.unverified_ip = unverified_client(record, addresses);
    }
}

/// The address of the client, if Suricata may have overwritten it.
fn unverified_client(record: &Fields, [source, destination]: [IpAddr; 2]) -> Option<Address> {
    // In the mode extra-data, the header's address has a field of its own.
    if record.if_valid::<Cow<str>>("xff").is_some() {
        return None;
    }
    let http: Fields = record.if_valid("http")?;
    let header: Cow<str> = http.if_valid("xff").unwrap_or_default();
    let is_listed = |address: Address| {
        let mut listed = header.split([',', ' ']).filter_map(header_address);
        listed.any(|other| address == other.into())
    };
    let client = match record.if_valid::<Cow<str>>("direction").as_deref() {
        Some("to_client") => destination,
        None if is_listed(destination.into()) => destination,
        _ => source,
    };
    // No packet has addresses of two families, so the header may also have another name.
    (is_listed(client.into()) || source.is_ipv4() != destination.is_ipv4()).then(|| client.into())
}

/// Proxies write an address alone, in brackets, or with a port.
fn header_address(text: &str) -> Option<IpAddr> {
    let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip());
    text.trim_matches(['[', ']']).parse().ok().or_else(with_port)
}

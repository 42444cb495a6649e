//! The filter for an event, also where its packets have other addresses than it names.

use crate::{Address, AddressForm, Port, Protocol, Template, Values};
use trawl_api::TriggerType;
use trawl_events::details::Signature;
use trawl_events::observation::Flow;
use trawl_filter::{Filter, Options};

use super::Failure;

/// Whether [`flow_filter`] tests the ports of `flow`.
#[must_use]
pub fn selects_by_ports(flow: &Flow) -> bool {
    // Zeek states type and code of ICMP as ports, and many of its logs name no protocol.
    flow.known_protocol()
        .map_or(flow.protocol.is_none(), Protocol::has_ports)
        && flow.source.port.is_some()
        && flow.destination.port.is_some()
}

/// The filter for both directions of `flow`. Unless [`selects_by_ports`], it selects all packets between the two hosts,
/// of the flow's protocol if that is known. A host that may be forwarded is left out.
///
/// # Errors
/// The values give no filter, as when the addresses are of two families.
pub fn flow_filter(flow: &Flow, alert: Option<&Signature>) -> Result<String, Failure> {
    let protocol = flow.known_protocol().filter(|protocol| protocol.is_transport());
    let has_ports = selects_by_ports(flow);
    if let Some(client) = alert.and_then(|alert| alert.unverified_ip).filter(|_| !has_ports) {
        let server = if flow.is_from_client(client) {
            flow.destination.ip
        } else {
            flow.source.ip
        };
        let port = flow.source.port.or(flow.destination.port).map(|_| " and port 0");
        return Ok(format!("host {server}{}", port.unwrap_or_default()));
    }
    let end = |side: &str, name: &str| match has_ports {
        true => format!("{side} host {{{{{name}.ip}}}} and {side} port {{{{{name}.port}}}}"),
        false => format!("{side} host {{{{{name}.ip}}}}"),
    };
    let direction = |from, to| format!("({} and {})", end("src", from), end("dst", to));
    let both = format!(
        "{} or {}",
        direction("source", "destination"),
        direction("destination", "source")
    );
    let text = match protocol {
        Some(protocol) => format!("{protocol} and ({both})"),
        None => both,
    };
    let template =
        Template::parse(&text, TriggerType::SuricataAlert).expect("every form is a valid template");
    Ok(render(&template, flow, alert)?.text)
}

/// A template with the values of one event.
#[derive(Debug)]
pub struct RenderedFilter {
    pub text: String,
    pub compiled: Filter,
}

/// The ports of source and destination. One of them may be 0, if the protocol has ports.
fn ports(flow: &Flow) -> [Option<u16>; 2] {
    match flow.ports() {
        Some(ports) if flow.known_protocol().is_some_and(Protocol::has_ports) => ports.map(Some),
        _ => [flow.source.port, flow.destination.port].map(|port| port.map(Port::get)),
    }
}

fn values(flow: &Flow, alert: Option<&Signature>) -> Values {
    let [source_port, destination_port] = ports(flow);
    Values {
        source_ip: Some(flow.source.ip),
        source_port,
        destination_ip: Some(flow.destination.ip),
        destination_port,
        protocol: flow.known_protocol(),
        rule_id: alert.map(|alert| alert.rule_id),
        severity: alert.map(|alert| alert.severity),
    }
}

/// The text of [`render`]. For most events it is known without compiling, and may be invalid then.
pub(super) fn text(template: &Template, flow: &Flow, alert: Option<&Signature>) -> Option<String> {
    match alert.filter(|alert| alert.unverified_ip.is_some() || alert.ipv4_mapped == Some(true)) {
        Some(_) => Some(render(template, flow, alert).ok()?.text),
        None => template.render(&values(flow, alert)).ok(),
    }
}

/// The first filter that compiles among those that fit the event.
pub(super) fn render(
    template: &Template,
    flow: &Flow,
    alert: Option<&Signature>,
) -> Result<RenderedFilter, Failure> {
    let values = values(flow, alert);
    let plain = template.render(&values)?;
    let in_form = |form| {
        template
            .render_as(&values, form)
            .ok()
            .filter(|text| *text != plain)
    };
    let compile = |text| compile(text, alert.and_then(|alert| alert.tunnel_port));
    let try_form = |form| compile(in_form(form)?).ok();

    if let Some(client) = alert.and_then(|alert| alert.unverified_ip)
        && let Some(by_port) = in_form(AddressForm::ByPort(client))
        && let Some(flow) = flow_without(flow, client)
        // `by_port` keeps what else the template demands, and `flow` keeps other connections of that port out.
        && let Ok(found) = compile(format!("({plain}) or (({by_port}) and ({flow}))"))
    {
        return Ok(found);
    }
    if alert.is_some_and(|alert| alert.ipv4_mapped == Some(true)) {
        // A template with `ip host` or `ip6 host` takes only one of the two forms.
        if let Some(found) = try_form(AddressForm::PlainOrMapped) {
            return Ok(found);
        }
        return compile(plain.clone()).or_else(|failure| try_form(AddressForm::Mapped).ok_or(failure));
    }
    compile(plain)
}

fn compile(text: String, tunnel_port: Option<u16>) -> Result<RenderedFilter, Failure> {
    let options = Options {
        tunnels: true,
        tunnel_port,
        ..Options::default()
    };
    let compiled = trawl_filter::compile_with(&text, &options)?.filter;
    Ok(RenderedFilter { text, compiled })
}

/// Selects both directions of `flow` by its ports and the address of its server.
fn flow_without(flow: &Flow, client: Address) -> Option<String> {
    let [source_port, destination_port] = ports(flow);
    let (client_port, server_port, host) = match flow.is_from_client(client) {
        true => (source_port?, destination_port?, flow.destination.ip),
        false => (destination_port?, source_port?, flow.source.ip),
    };
    let protocol = flow.known_protocol()?;
    let direction = |server, client| {
        format!(
            "({server} host {host} and {protocol} {server} port {server_port} and {client} port {client_port})"
        )
    };
    Some(format!(
        "{} or {}",
        direction("dst", "src"),
        direction("src", "dst")
    ))
}

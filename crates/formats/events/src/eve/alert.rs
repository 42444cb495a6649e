//! Parses an alert of Suricata.

use std::borrow::Cow;

use jiff::Timestamp;

use super::addresses;
use super::packet::{LoggedFrame, LoggedPacket};
use super::payload::{AlertPayload, alert_match};
use crate::AddresslessAlert;
use crate::details::{Details, MAX_RULE_BYTES, MAX_VLANS, Signature};
use crate::fields::Fields;
use crate::record::{Record, Rejection};
use crate::references;
use crate::text::{Text, http_path};
use crate::values::{Protocol, Severity};

pub(super) fn parse(record: &Fields, time: Timestamp) -> Result<Record, Rejection> {
    let mut signature = signature(record, time)?;
    let flow = super::flow(record)?;
    let mut packet = LoggedPacket::of(record, flow.as_ref());
    let source = record.if_valid::<Cow<str>>("pkt_src").unwrap_or_default();
    // "stream (flow timeout)", "capture timeout flush", "detect reload flush" and "shutdown flush".
    let is_late = source.contains("timeout") || source.contains("flush");
    signature.late = is_late.then_some(true);
    let logged = packet.as_ref().and_then(|packet| packet.frame.as_ref());
    let is_made_up = is_late || source.starts_with("stream") || logged.is_some_and(LoggedFrame::is_invented);
    let mut frame = None;
    if let Some(packet) = packet.as_mut().filter(|_| !is_made_up) {
        frame = packet.frame.take();
        // A reassembled packet has real bytes, but no capture has its headers.
        signature.packet_digest = (source != "defrag").then(|| packet.digest.clone());
    }
    let payload = AlertPayload {
        frame,
        matched: Some(alert_match(record, &signature)),
    };
    let Some(mut flow) = flow else {
        return Ok(Record::Alert {
            time,
            flow: None,
            details: Details::Log(AddresslessAlert::log(signature)),
            payload,
        });
    };
    addresses::correct(
        record,
        packet.as_ref().and_then(|packet| packet.addresses),
        &mut flow,
        &mut signature,
    );
    if flow.known_protocol().is_none()
        && let Some(number) = packet.as_ref().and_then(|packet| packet.protocol)
    {
        flow.protocol = Some(Protocol::from_number(number).name().into());
    }
    Ok(Record::Alert {
        time,
        flow: Some(flow),
        details: Details::Signature(signature),
        payload,
    })
}

/// All but what the packet and the addresses tell.
fn signature(record: &Fields, time: Timestamp) -> Result<Signature, Rejection> {
    let alert: Fields = record.required("alert")?;
    let http: Option<Fields> = record.if_valid("http");
    let rule_id = alert.required("signature_id")?;
    let vlans: Vec<u16> = record.if_valid("vlan").unwrap_or_default();
    let rule: Option<Cow<str>> = alert.if_valid("rule");
    let rule = rule.as_deref().map(str::trim).filter(|text| !text.is_empty());
    Ok(Signature {
        rule_id,
        severity: Severity::new(alert.required("severity")?).map_err(|_| Rejection::Priority(rule_id))?,
        category: alert.optional("category")?.unwrap_or_default(),
        message: alert.optional("signature")?.unwrap_or_default(),
        revision: alert.optional("rev")?,
        generator_id: alert.optional("gid")?,
        application_protocol: record
            .if_valid("app_proto")
            .filter(|name: &Text<64>| name.as_str() != "failed"),
        host: http
            .as_ref()
            .map_or_else(|| server_name(record), |http| http.if_valid("hostname")),
        path: http.and_then(|http| http_path(&http.if_valid::<Cow<str>>("url")?)),
        ja4: ["tls", "quic"]
            .into_iter()
            .find_map(|name| record.if_valid::<Fields>(name)?.if_valid("ja4")),
        drill: record.if_valid("trawl_drill"),
        metadata: alert.if_valid("metadata"),
        references: references::of_alert(&alert, rule),
        rule: rule.map(Text::from),
        rule_truncated: rule
            .is_some_and(|text| text.len() > MAX_RULE_BYTES)
            .then_some(true),
        flow_start: record
            .if_valid::<Fields>("flow")
            .and_then(|flow| flow.if_valid("start"))
            .filter(|start| *start <= time),
        interface: record.if_valid("in_iface"),
        vlan: vlans.iter().copied().take(MAX_VLANS).collect(),
        tunnel_port: tunnel_port(record),
        packet_digest: None,
        late: None,
        after_gap: None,
        found_later: None,
        ipv4_mapped: None,
        forwarded_for: None,
        unverified_ip: None,
    })
}

fn tunnel_port(record: &Fields) -> Option<u16> {
    let tunnel: Fields = record.if_valid("tunnel")?;
    let is_udp = Protocol::parse(&tunnel.if_valid::<Cow<str>>("proto")?) == Ok(Protocol::Udp);
    tunnel.if_valid("dest_port").filter(|port| is_udp && *port != 0)
}

fn server_name(record: &Fields) -> Option<Text> {
    if let Some(tls) = record.if_valid::<Fields>("tls") {
        return tls.if_valid("sni");
    }
    let dns: Fields = record.if_valid("dns")?;
    // Suricata 8 renamed the list.
    let queries: Vec<Fields> = dns.if_valid("queries").or_else(|| dns.if_valid("query"))?;
    queries.first()?.if_valid("rrname")
}

//! Turns the tables of a device into a [`Switch`] and into counters.

use std::collections::BTreeMap;

use trawl_api::limits::MAX_SWITCH_PORTS;
use trawl_lifecycle::mirror::counters::PortCounters;
use trawl_lifecycle::mirror::{Identity, Port, Problem, Switch};

use crate::chips::{FAMILIES, Family, unsupported};
use crate::command::{Row, malformed};

pub const INGRESS: &str = "mirror-ingress";
pub const EGRESS: &str = "mirror-egress";
pub const RULE_PROPERTIES: &[&str] = &["switch", "disabled", "mirror", "mirror-ports"];
pub const BRIDGE_PROPERTIES: &[&str] = &["interface", "bridge", "disabled"];
/// The counters of the MAC. Those named `driver-…` count only what passes the CPU.
const RECEIVED: [&str; 3] = ["rx-unicast", "rx-multicast", "rx-broadcast"];
const SENT: [&str; 3] = ["tx-unicast", "tx-multicast", "tx-broadcast"];

pub fn switch_properties() -> Vec<&'static str> {
    FAMILIES
        .iter()
        .map(|family| family.target)
        .chain(["name", "type", "rspan"])
        .collect()
}

pub fn port_properties() -> Vec<&'static str> {
    FAMILIES
        .iter()
        .filter_map(|family| family.ingress_target)
        .chain(["name", "switch", "running", INGRESS, EGRESS])
        .collect()
}

pub fn counter_properties() -> Vec<&'static str> {
    [&["name"][..], &RECEIVED, &SENT].concat()
}

/// The rows of all menus that bear on mirroring.
pub struct Tables {
    pub switches: Vec<Row>,
    pub ports: Vec<Row>,
    pub rules: Vec<Row>,
    pub bridge_ports: Vec<Row>,
}

impl Tables {
    pub fn switch(&self, identity: &Identity) -> Result<Switch, Problem> {
        let (row, family) = supported_chip(identity, &self.switches)?;
        let name = row.required("name")?;
        let on_chip = |row: &&Row| row.text("switch") == Some(name);
        let ports: Vec<_> = self
            .ports
            .iter()
            .filter(on_chip)
            .map(|row| self.port(row, family))
            .collect::<Result<_, _>>()?;
        // An empty table must not pass for a reverted switch.
        if !(1..=MAX_SWITCH_PORTS).contains(&ports.len()) {
            return Err(malformed(&format!(
                "lists {} ports, not 1 to {MAX_SWITCH_PORTS}",
                ports.len()
            )));
        }
        let mirrors = |rule: &&Row| rule.flag("mirror") != Ok(false) || rule.port("mirror-ports").is_some();
        Ok(Switch {
            name: name.into(),
            chip: row.required("type")?.into(),
            target: row.port(family.target),
            has_ingress_targets: family.ingress_target.is_some(),
            rspan: row.flag("rspan")?,
            mirror_rules: enabled(&self.rules).filter(on_chip).filter(mirrors).count(),
            ports,
        })
    }

    fn port(&self, row: &Row, family: &Family) -> Result<Port, Problem> {
        let name = row.required("name")?;
        let membership = enabled(&self.bridge_ports).find(|member| member.text("interface") == Some(name));
        let reports_links = self.ports.iter().any(|port| port.text("running").is_some());
        Ok(Port {
            name: name.into(),
            ingress: row.flag(INGRESS)?,
            egress: row.flag(EGRESS)?,
            ingress_target: family.ingress_target.and_then(|property| row.port(property)),
            bridge: membership
                .and_then(|member| member.text("bridge"))
                .map(str::to_owned),
            is_link_down: reports_links && !row.flag("running")?,
        })
    }
}

/// The one chip that passes the gate. Large switches have a second, simple one for their management port.
pub fn supported_chip<'a>(
    identity: &Identity,
    switches: &'a [Row],
) -> Result<(&'a Row, &'static Family), Problem> {
    let known = Vec::from_iter(
        switches
            .iter()
            .filter_map(|row| Some((row, Family::of(row.text("type")?)?))),
    );
    let types = Vec::from_iter(switches.iter().filter_map(|row| row.text("type")).take(4));
    match known[..] {
        [(row, family)] if family.supports(&identity.version) => Ok((row, family)),
        _ if types.is_empty() => Err(unsupported(identity, "no switch chip that can be read")),
        _ => Err(unsupported(
            identity,
            &format!("switch chip {}", types.join(" and ")),
        )),
    }
}

fn enabled(rows: &[Row]) -> impl Iterator<Item = &Row> {
    rows.iter().filter(|row| row.flag("disabled") != Ok(true))
}

/// Leaves out ports that lack a counter: absent is not zero.
pub fn counters(interfaces: &[Row]) -> BTreeMap<String, PortCounters> {
    let port = |row: &Row| {
        let sum = |properties: [&str; 3]| {
            properties.iter().try_fold(0u64, |sum, property| {
                sum.checked_add(row.text(property)?.parse().ok()?)
            })
        };
        Some((
            row.text("name")?.into(),
            PortCounters {
                received: sum(RECEIVED)?,
                sent: sum(SENT)?,
            },
        ))
    };
    interfaces.iter().filter_map(port).collect()
}

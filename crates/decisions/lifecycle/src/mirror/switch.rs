//! What a device reports of itself and of its mirror.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use trawl_api::{MirrorDirection, PortMirrorSpec, Reason};

use super::Problem;

/// Model, firmware and serial number, as a device states them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub model: String,
    pub version: String,
    /// Version of the boot loader.
    pub firmware: Option<String>,
    pub serial_number: Option<String>,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, version {}", self.model, self.version)?;
        self.firmware
            .iter()
            .try_for_each(|firmware| write!(f, ", firmware {firmware}"))
    }
}

/// The switch chip that can mirror. Its `Display` says what it mirrors, completely enough to configure that again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Switch {
    pub name: String,
    /// Model of the chip.
    pub chip: String,
    pub target: Option<String>,
    /// Whether each port names the target of its ingress traffic; `target` then gets only egress traffic.
    pub has_ingress_targets: bool,
    /// Whether copies get a VLAN tag.
    pub rspan: bool,
    /// Enabled ACL rules that mirror.
    pub mirror_rules: usize,
    pub ports: Vec<Port>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Port {
    pub name: String,
    pub ingress: bool,
    pub egress: bool,
    /// Only with [`Switch::has_ingress_targets`].
    pub ingress_target: Option<String>,
    /// The bridge that it is an enabled member of.
    pub bridge: Option<String>,
    pub is_link_down: bool,
}

impl Port {
    /// `None` when it is not mirrored.
    pub fn direction(&self) -> Option<MirrorDirection> {
        match (self.ingress, self.egress) {
            (true, true) => Some(MirrorDirection::Both),
            (true, false) => Some(MirrorDirection::Ingress),
            (false, true) => Some(MirrorDirection::Egress),
            (false, false) => None,
        }
    }
}

impl Switch {
    pub fn port(&self, name: &str) -> Option<&Port> {
        self.ports.iter().find(|port| port.name == name)
    }

    /// The mirrored ports.
    pub fn sources(&self) -> impl Iterator<Item = (&Port, MirrorDirection)> {
        self.ports
            .iter()
            .filter_map(|port| Some((port, port.direction()?)))
    }

    /// Where the ingress traffic of `port` goes, if it is mirrored.
    pub fn ingress_target<'a>(&'a self, port: &'a Port) -> Option<&'a str> {
        if self.has_ingress_targets {
            &port.ingress_target
        } else {
            &self.target
        }
        .as_deref()
    }

    /// The port that gets the copies; that of the chip if there are several.
    pub fn effective_target(&self) -> Option<&str> {
        let of_chip = self.target.as_deref();
        let used = self.ports.iter().flat_map(|port| {
            [
                port.ingress.then(|| self.ingress_target(port)),
                port.egress.then_some(of_chip),
            ]
        });
        match Vec::from_iter(used.flatten().collect::<BTreeSet<_>>())[..] {
            [only] => only,
            _ => of_chip,
        }
    }

    /// Checks that all ports of `spec` are ports of this chip.
    pub fn check_ports(&self, spec: &PortMirrorSpec) -> Result<(), Problem> {
        let sources = spec.sources.iter().map(|name| ("spec.sources", name));
        let Some((field, name)) = sources
            .chain([("spec.target", &spec.target)])
            .find(|(_, name)| self.port(name).is_none())
        else {
            return Ok(());
        };
        let ports = Vec::from_iter(self.ports.iter().map(|port| port.name.as_str())).join(", ");
        let message = format!(
            "{field}: {name} is not a port of {}; bonds, VLANs and ports of other chips cannot be used; choose from {ports}",
            self.name
        );
        Err(Problem::new(Reason::DeviceUnsupported, message))
    }

    /// Mirroring that no PortMirror can declare. It is left alone: editing an ACL rule suspends all of them for a moment.
    pub fn foreign_settings(&self) -> Option<String> {
        let rules =
            (self.mirror_rules > 0).then(|| format!("switch rules that mirror: {}", self.mirror_rules));
        let settings = Vec::from_iter(rules.into_iter().chain(self.rspan.then(|| "RSPAN is on".into())));
        (!settings.is_empty()).then(|| settings.join("; "))
    }

    /// Why the sensor gets more or less than the copies from `target`.
    pub fn target_warnings(&self, target: &str) -> Vec<String> {
        let Some(port) = self.port(target) else {
            return Vec::new();
        };
        let bridged = port.bridge.iter().map(|bridge| {
            format!("{target} is still a member of the bridge {bridge}, whose traffic mixes with the copies: disable it in /interface/bridge/port")
        });
        bridged
            .chain(
                port.is_link_down
                    .then(|| format!("{target} has no link: check the cable to the sensor")),
            )
            .collect()
    }
}

impl fmt::Display for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups = BTreeMap::<_, Vec<&str>>::new();
        for (port, direction) in self.sources() {
            let (ingress, egress) = (self.ingress_target(port), self.target.as_deref());
            let copies = match direction {
                MirrorDirection::Both if ingress != egress => vec![("Ingress", ingress), ("Egress", egress)],
                MirrorDirection::Ingress => vec![("Ingress", ingress)],
                _ => vec![(direction.as_str(), egress)],
            };
            copies
                .into_iter()
                .for_each(|copy| groups.entry(copy).or_default().push(&port.name));
        }
        let mut parts = Vec::from_iter(groups.iter().map(|((direction, target), ports)| {
            format!(
                "{} ({direction}) to {}",
                ports.join(", "),
                target.unwrap_or("no target")
            )
        }));
        if parts.is_empty() {
            parts.push(
                self.target
                    .as_ref()
                    .map_or("nothing".into(), |target| format!("nothing (target {target})")),
            );
        }
        parts.extend(self.foreign_settings());
        f.write_str(&parts.join("; "))
    }
}

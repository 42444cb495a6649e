//! The writes that lead from an observed switch to a wanted one.
//!
//! A switch has no transactions, so the order matters: stop what must stop, set the target, start the rest. Wherever the
//! series breaks off, no port is copied to a target that neither the old nor the new mirror copies it to.

use std::fmt;

use trawl_api::{ManagedMirror, PortMirrorSpec};

use super::{Port, Switch};

/// One request to a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Directions {
        port: String,
        ingress: bool,
        egress: bool,
    },
    Target(Option<String>),
    IngressTarget {
        port: String,
        target: Option<String>,
    },
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directions {
                port,
                ingress,
                egress,
            } => match (ingress, egress) {
                (true, true) => write!(f, "mirror {port}"),
                (true, false) => write!(f, "mirror only the ingress of {port}"),
                (false, true) => write!(f, "mirror only the egress of {port}"),
                (false, false) => write!(f, "stop mirroring {port}"),
            },
            Self::Target(Some(target)) => write!(f, "set the target to {target}"),
            Self::Target(None) => write!(f, "unset the target"),
            Self::IngressTarget {
                port,
                target: Some(target),
            } => write!(f, "set the ingress target of {port} to {target}"),
            Self::IngressTarget { port, target: None } => write!(f, "unset the ingress target of {port}"),
        }
    }
}

/// Makes the switch mirror `spec` and no other port. Needs [`Switch::check_ports`] to pass.
pub fn configure(observed: &Switch, spec: &PortMirrorSpec) -> Vec<Write> {
    let mut wanted = observed.clone();
    wanted.target = Some(spec.target.clone());
    for port in &mut wanted.ports {
        let is_source = spec.sources.contains(&port.name);
        port.ingress = is_source && spec.direction.has_ingress();
        port.egress = is_source && spec.direction.has_egress();
        port.ingress_target = (port.ingress && observed.has_ingress_targets).then(|| spec.target.clone());
    }
    writes(observed, &wanted)
}

/// Whether the switch mirrors `spec` and nothing else.
pub fn is_configured(observed: &Switch, spec: &PortMirrorSpec) -> bool {
    observed.check_ports(spec).is_ok()
        && configure(observed, spec).is_empty()
        && observed.foreign_settings().is_none()
}

/// Undoes what a PortMirror has set. The target stays while a port that it did not set is mirrored to it.
pub fn revert(observed: &Switch, managed: &ManagedMirror) -> Vec<Write> {
    // A managed port that is missing was renamed, and any port could be that one.
    let includes = |names: &[String], port: &str| {
        names
            .iter()
            .any(|name| name == port || observed.port(name).is_none())
    };
    let mut wanted = observed.clone();
    for port in wanted
        .ports
        .iter_mut()
        .filter(|port| includes(&managed.sources, &port.name))
    {
        (port.ingress, port.egress, port.ingress_target) = (false, false, None);
    }
    let is_used = wanted
        .ports
        .iter()
        .any(|port| port.egress || port.ingress && !observed.has_ingress_targets);
    wanted
        .target
        .take_if(|target| !is_used && includes(&managed.targets, target));
    writes(observed, &wanted)
}

fn writes(observed: &Switch, wanted: &Switch) -> Vec<Write> {
    let (mut stop, mut targets, mut start) = (Vec::new(), Vec::new(), Vec::new());
    if observed.target != wanted.target {
        targets.push(Write::Target(wanted.target.clone()));
    }
    let directions = |port: &Port| (port.ingress, port.egress);
    for (old, new) in observed.ports.iter().zip(&wanted.ports) {
        let set = |(ingress, egress)| Write::Directions {
            port: old.name.clone(),
            ingress,
            egress,
        };
        let common = (old.ingress && new.ingress, old.egress && new.egress);
        if common != directions(old) {
            stop.push(set(common));
        }
        if old.ingress_target != new.ingress_target {
            let phase = if new.ingress_target.is_some() {
                &mut targets
            } else {
                &mut stop
            };
            phase.push(Write::IngressTarget {
                port: old.name.clone(),
                target: new.ingress_target.clone(),
            });
        }
        if common != directions(new) {
            start.push(set(directions(new)));
        }
    }
    [stop, targets, start].concat()
}

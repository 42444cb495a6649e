mod counters;
mod decide;
mod plan;

use trawl_api::{LocalRef, MirrorDirection, MirrorProvider, PortMirrorSpec};

use super::plan::Write;
use super::{Port, Switch};

const PORTS: [&str; 5] = ["a", "b", "c", "d", "e"];

fn spec(sources: &[&str], target: &str, direction: MirrorDirection) -> PortMirrorSpec {
    PortMirrorSpec {
        provider: MirrorProvider::MikroTikRouterOS7,
        device_ref: LocalRef::new("switch"),
        sources: sources.iter().map(|&name| name.into()).collect(),
        target: target.into(),
        direction,
    }
}

fn clean_switch() -> Switch {
    Switch {
        ports: PORTS
            .map(|name| Port {
                name: name.into(),
                ..Port::default()
            })
            .into(),
        ..Switch::default()
    }
}

fn apply(switch: &mut Switch, write: &Write) {
    for found in &mut switch.ports {
        match write.clone() {
            Write::Target(target) => switch.target = target,
            Write::Directions {
                port,
                ingress,
                egress,
            } if port == found.name => (found.ingress, found.egress) = (ingress, egress),
            Write::IngressTarget { port, target } if port == found.name => found.ingress_target = target,
            _ => {}
        }
    }
}

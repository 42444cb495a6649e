//! PortMirror.

use super::schema_node::{Rule, SchemaNode};
use super::{Kind, shared};
use crate::{limits, messages};

/// Port names of switches, such as `ether1` or `sfp-sfpplus2`.
const PORT: &str = r"^[A-Za-z0-9][A-Za-z0-9._/-]*$";

/// Lays the limits of PortMirror over its derived schema.
pub fn overlay(root: &mut SchemaNode<'_>) {
    let mut spec = root.at("spec");
    shared::local_ref(&mut spec.at("deviceRef"));
    spec.at("sources").items(1, limits::MAX_SOURCES).is_set();
    port(&mut spec.at("sources.[]"));
    port(&mut spec.at("target"));
    spec.rule(Rule::new("!(self.target in self.sources)", messages::LOOP).names(".target"));
    shared::immutable(
        &mut spec,
        Kind::PortMirror,
        ".provider",
        "self.provider == oldSelf.provider".into(),
    );
    shared::immutable(
        &mut spec,
        Kind::PortMirror,
        ".deviceRef",
        "self.deviceRef == oldSelf.deviceRef".into(),
    );

    let mut status = root.at("status");
    status.at("observedGeneration").counter();
    status
        .at("observedSources")
        .items(0, limits::MAX_SWITCH_PORTS)
        .is_set();
    status.at("observedSources.[]").length(1, limits::MAX_PORT);
    status.at("observedTarget").length(0, limits::MAX_PORT);
    status
        .at("observedDirections")
        .set("maxProperties", limits::MAX_SWITCH_PORTS);
    status.at("deviceIdentity").length(0, limits::MAX_DEVICE_TEXT);
    status.at("device.addressDigest").length(1, 64);
    status.at("managed.pendingDigest").length(1, 64);
    status
        .at("device.serialNumber")
        .length(1, limits::MAX_DEVICE_TEXT);
    status
        .at("managed.previous")
        .length(1, limits::MAX_PREVIOUS_MIRROR);
    status.at("managed.changes").counter();
    for ports in ["managed.sources", "managed.targets"] {
        status.at(ports).items(0, limits::MAX_SWITCH_PORTS).is_set();
        status.at(&format!("{ports}.[]")).length(1, limits::MAX_PORT);
    }
}

fn port(node: &mut SchemaNode<'_>) {
    node.form(limits::MAX_PORT, PORT, messages::port());
}

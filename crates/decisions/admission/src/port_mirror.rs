//! PortMirror.

use serde_json::Value;
use trawl_api::PortMirrorSpec;

use crate::findings::Findings;
use crate::{Kind, Rules, spec};

/// Validates a mirror that is created or changed.
pub fn validate(rules: &Rules, object: &Value, old: Option<&Value>, findings: &mut Findings) {
    let Some(new) = spec::read::<PortMirrorSpec>(Kind::PortMirror, object, findings) else {
        return;
    };
    new.validate()
        .into_iter()
        .for_each(|problem| findings.add(problem));
    if let Some(old) = old {
        immutable(object, old, findings);
        warn_without_driver(rules, old, findings);
    } else if !rules.providers.contains(&new.provider) {
        let known = match &rules.providers[..] {
            [] => "none".into(),
            known => Vec::from_iter(known.iter().map(|provider| provider.as_str())).join(", "),
        };
        let provider = new.provider;
        findings.problem(
            "spec.provider",
            format!("{provider} has no driver in this installation; drivers come with the kustomize component port-mirror; providers with a driver: {known}"),
        );
    }
}

/// Warns that the change or the deletion of a stored mirror will not reach its device.
pub fn warn_without_driver(rules: &Rules, old: &Value, findings: &mut Findings) {
    if !rules
        .providers
        .iter()
        .any(|provider| old["spec"]["provider"] == provider.as_str())
    {
        findings.warn(
            "spec.provider",
            "has no driver in this installation any more: without the component port-mirror the device is neither changed nor reverted",
        );
    }
}

/// Checks that the device is unchanged: deleting a mirror reverts the device that it names.
fn immutable(object: &Value, old: &Value, findings: &mut Findings) {
    for field in ["provider", "deviceRef"] {
        if object["spec"][field] != old["spec"][field] {
            findings.problem(
                format!("spec.{field}"),
                "is immutable: the device that was configured would keep mirroring; delete the PortMirror, which \
                 reverts its device, and create another",
            );
        }
    }
}

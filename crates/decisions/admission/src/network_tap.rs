//! NetworkTap.

use serde_json::Value;
use trawl_api::NetworkTapSpec;
use trawl_filter::{Ambiguity, Exclusion};
use trawl_text::parse_cidr;

use crate::findings::Findings;
use crate::{Kind, spec};

const NEVER_RECORD: &str = "spec.neverRecord";

/// Validates a tap that is created or changed.
pub fn validate(object: &Value, old: Option<&Value>, findings: &mut Findings) {
    let Some(new) = spec::read::<NetworkTapSpec>(Kind::NetworkTap, object, findings) else {
        return;
    };
    new.validate()
        .into_iter()
        .for_each(|problem| findings.add(problem));
    if let Some(old) = old {
        immutable(&new, object, old, findings);
    }
    if let Some(text) = new
        .never_record
        .as_deref()
        .filter(|_| !findings.has(NEVER_RECORD))
    {
        never_record(text, old, findings);
    }
    for (index, mute) in new.analyzers.suricata.mutes.iter().flatten().enumerate() {
        if let Some(text) = &mute.network
            && let Some(network) = parse_cidr(text)
            && network != network.trunc()
        {
            findings.warn(
                &format!("spec.analyzers.suricata.mutes[{index}].network"),
                &format!("has host bits, and mutes all of {}", network.trunc()),
            );
        }
    }
    for (name, analyzer) in [
        ("suricata", &new.analyzers.suricata),
        ("zeek", &new.analyzers.zeek),
    ] {
        if !analyzer.enabled && analyzer.custom_content.is_some() {
            findings.warn(
                &format!("spec.analyzers.{name}.customContent"),
                "has no effect while the analyzer is not enabled",
            );
        }
        let field = format!("spec.analyzers.{name}.filter");
        if let Some(text) = analyzer.filter.as_deref().filter(|_| !findings.has(&field))
            && let Err(error) = trawl_filter::compile(text)
        {
            findings.problem(field, error.to_string());
        }
    }
}

fn never_record(text: &str, old: Option<&Value>, findings: &mut Findings) {
    if let Err(error) = Exclusion::compile(text) {
        findings.problem(NEVER_RECORD, error.to_string());
    } else if let Some(ambiguity) = Ambiguity::of(text) {
        // The nodes widen a stored filter, and it must not block other changes.
        match old.is_some_and(|old| old["spec"]["neverRecord"] == text) {
            true => findings.warn(NEVER_RECORD, &ambiguity.to_string()),
            false => findings.problem(NEVER_RECORD, ambiguity.to_string()),
        }
    }
}

/// Checks that the interface is unchanged: counters, conditions and evidence belong to it.
fn immutable(new: &NetworkTapSpec, object: &Value, old: &Value, findings: &mut Findings) {
    const MESSAGE: &str =
        "is immutable: to observe another interface, delete this NetworkTap and create a new one";
    if object["spec"]["type"] != old["spec"]["type"] {
        findings.problem("spec.type", MESSAGE);
        return;
    }
    let field = match new.type_ {
        trawl_api::TapType::MirrorInterface => "mirrorInterface",
        trawl_api::TapType::NodeInterface => "nodeInterface",
    };
    if object["spec"][field]["interface"] != old["spec"][field]["interface"] {
        findings.problem(format!("spec.{field}.interface"), MESSAGE);
    }
}

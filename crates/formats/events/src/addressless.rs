//! Alerts about frames without IP addresses, such as STP, ARP or a truncated IPv4 header.
//!
//! The schema promises a flow in every `signature`, and no policy could build a filter without one. Such an alert is
//! therefore a `log` record with the name `alert`, which is not sent to the worker. Its frame can still be archived.

use serde::{Deserialize, Serialize};
use serde_json::{Map, json};

use crate::Observation;
use crate::details::{Details, Log, Signature};
use crate::text::Text;
use crate::values::Severity;

const NAME: &str = "alert";

/// The field `alert` of the record, with the names of EVE.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddresslessAlert {
    pub signature_id: u32,
    pub signature: Text<512>,
    pub category: Text<128>,
    pub severity: Severity,
}

impl AddresslessAlert {
    /// `None` for every other observation.
    pub fn of(observation: &Observation) -> Option<Self> {
        match &observation.details {
            Details::Log(log) if log.name.as_str() == NAME => Self::deserialize(log.fields.get(NAME)?).ok(),
            _ => None,
        }
    }

    /// What [`Self::log`] has kept of the alert.
    pub(crate) fn signature(log: &Log) -> Option<Signature> {
        let field = |name| log.fields.get(name);
        let alert = field(NAME).filter(|_| log.name.as_str() == NAME)?;
        let signature = json!({
            "rule_id": alert["signature_id"], "severity": alert["severity"], "category": alert["category"],
            "message": alert["signature"], "revision": alert["rev"], "rule": alert["rule"], "rule_truncated": log.truncated,
            "vlan": field("vlan").unwrap_or(&json!([])), "interface": field("in_iface"), "packet_digest": field("packet_digest"),
            "found_later": field("found_later"),
        });
        serde_json::from_value(signature).ok()
    }

    pub(crate) fn log(alert: Signature) -> Log {
        let mut body = json!(Self {
            signature_id: alert.rule_id,
            signature: alert.message,
            category: alert.category,
            severity: alert.severity,
        });
        if let Some(rule) = &alert.rule {
            body["rule"] = json!(rule);
        }
        if let Some(revision) = alert.revision {
            body["rev"] = json!(revision);
        }
        let mut fields = Map::from_iter([(NAME.into(), body)]);
        fields.extend((!alert.vlan.is_empty()).then(|| ("vlan".into(), json!(alert.vlan))));
        fields.extend(alert.interface.map(|name| ("in_iface".into(), json!(name))));
        fields.extend(
            alert
                .packet_digest
                .map(|digest| ("packet_digest".into(), json!(digest))),
        );
        fields.extend(alert.found_later.map(|mark| ("found_later".into(), json!(mark))));
        Log {
            name: NAME.into(),
            fields,
            truncated: alert.rule_truncated,
            redacted: None,
        }
    }
}

impl Observation {
    /// Replaces the details of an alert, with or without addresses.
    pub fn set_alert(&mut self, alert: Signature) {
        self.details = match self.details {
            Details::Log(_) => Details::Log(AddresslessAlert::log(alert)),
            _ => Details::Signature(alert),
        };
    }
}

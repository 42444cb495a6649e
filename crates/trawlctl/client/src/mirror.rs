//! `trawlctl mirror`: which switch ports are mirrored, as read back from the device.

pub mod check;
pub mod diff;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::{ConditionType, MirrorPhase, PortMirror};

use crate::Platform;
use crate::resource::{Description, Printable};
use trawl_view::table::{age, or_dash};

/// Longer than two resyncs of trawl-mirror.
const STALE_AFTER: SignedDuration = SignedDuration::from_mins(12);

/// Why the switch cannot be relied on to mirror what is declared; `None` if it can.
pub fn problem(mirror: &PortMirror, now: Timestamp) -> Option<String> {
    let Some(status) = mirror
        .status
        .as_ref()
        .filter(|status| status.observed_generation == mirror.metadata.generation)
    else {
        return Some("trawl-mirror has not acted on the last change".into());
    };
    let configured = trawl_api::conditions::find(&status.conditions, ConditionType::MirrorConfigured);
    match (status.phase, &status.last_verified_time) {
        (Some(MirrorPhase::Active), Some(time)) if now.duration_since(time.0) < STALE_AFTER => None,
        (Some(MirrorPhase::Active), _) => {
            Some("the last read-back is stale; check that trawl-mirror runs".into())
        }
        _ => Some(configured.map_or("not verified".into(), |c| format!("{}: {}", c.reason, c.message))),
    }
}

impl Printable for PortMirror {
    const SINGULAR: &'static str = "mirror";
    const PREFIX: &'static str = "portmirror.trawl.cloud";
    const COLUMNS: &'static [&'static str] = &[
        "NAME",
        "PROVIDER",
        "SOURCES",
        "TARGET",
        "DIRECTION",
        "PHASE",
        "VERIFIED",
        "AGE",
    ];
    const WIDE_COLUMNS: &'static [&'static str] = &["OBSERVED SOURCES", "OBSERVED TARGET", "DEVICE"];

    fn row(&self, now: Timestamp) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let observed = status.observed_sources.join(",");
        vec![
            self.name_any(),
            self.spec.provider.to_string(),
            self.spec.sources.join(","),
            self.spec.target.clone(),
            self.spec.direction.to_string(),
            or_dash(status.phase),
            or_dash(status.last_verified_time.map(|time| age(time.0, now))),
            or_dash(self.creation_timestamp().map(|time| age(time.0, now))),
            or_dash(Some(observed).filter(|text| !text.is_empty())),
            or_dash(status.observed_target),
            or_dash(status.device_identity),
        ]
    }

    fn describe(&self, _: Platform, now: Timestamp) -> Description {
        let mut description = Description::new(now);
        let (spec, status) = (&self.spec, self.status.clone().unwrap_or_default());
        description
            .field("Name", self.name_any())
            .optional("Namespace", self.namespace())
            .optional("Phase", status.phase);
        description
            .section("Wanted")
            .field("Provider", spec.provider)
            .field("Device", format!("Secret {}", spec.device_ref.name))
            .field("Sources", spec.sources.join(", "))
            .field("Target", &spec.target)
            .field("Direction", spec.direction);
        description
            .section("Read back")
            .optional("Device", status.device_identity.clone())
            .optional(
                "Serial number",
                status.device.and_then(|device| device.serial_number),
            )
            .optional("Target", status.observed_target.clone())
            .time("Verified", &status.last_verified_time);
        for source in &status.observed_sources {
            let direction = status.observed_directions.get(source);
            description.field(source, or_dash(direction));
        }
        if let Some(managed) = status.managed {
            description
                .section("Before this PortMirror")
                .field("Mirrored", managed.previous);
        }
        description.conditions(&status.conditions, self.metadata.generation);
        description
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resource::tests::assert_columns;

    #[test]
    fn mirror_description_separates_spec_and_observed_state() {
        let mut mirror: PortMirror = serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "PortMirror",
            "metadata": {"name": "m", "creationTimestamp": "2026-03-01T12:00:00Z"},
            "spec": {"provider": "MikroTikRouterOS7", "deviceRef": {"name": "switch"},
                "sources": ["ether1", "ether2"], "target": "ether9"},
        }))
        .expect("mirror");
        let cells = [
            "m",
            "MikroTikRouterOS7",
            "ether1,ether2",
            "ether9",
            "Both",
            "-",
            "-",
            "30s",
            "-",
            "-",
            "-",
        ];
        assert_columns(&mirror, &cells);
        let status = json!({"phase": "Degraded", "observedSources": ["ether1"], "observedTarget": "ether8",
            "observedDirections": {"ether1": "Ingress"}});
        mirror.status = Some(serde_json::from_value(status).expect("status"));
        let text = mirror.describe(Platform::Cluster, Timestamp::now()).text();
        let (wanted, read) = text.split_once("Read back:").expect("both");
        assert!(
            wanted.contains("ether9") && wanted.contains("Secret switch"),
            "{text}"
        );
        assert!(
            read.contains("ether8") && read.contains("ether1:          Ingress"),
            "{text}"
        );
    }
}

//! The pods at the ends of a flow.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::observation::{Flow, object};
use crate::text::Text;

object! {
    /// A pod of Kubernetes.
    #[derive(Eq)]
    Pod { namespace: Text<63>, name: Text<253>, } optional {
        /// The kind and name of its controller, such as `Deployment/orders`.
        workload: Text<320>,
    }
}

object! {
    /// The pods that had the addresses of a flow at the time of the record.
    #[derive(Default, Eq)]
    FlowPods { lookup: PodLookup, } optional { source: Pod, destination: Pod, }
}

/// `Complete`: no pod was reported for an end without a name. `Incomplete`: such an end may have been a pod, because pods
/// were not watched at that time, or two pods claimed the address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PodLookup {
    Complete,
    #[default]
    Incomplete,
}

impl Pod {
    /// `None` without a namespace or a name. `workload` is a kind and a name.
    pub fn new(namespace: &str, name: &str, workload: Option<(&str, &str)>) -> Option<Self> {
        let workload = workload.filter(|(kind, name)| !kind.is_empty() && !name.is_empty());
        (!namespace.is_empty() && !name.is_empty()).then(|| Self {
            namespace: namespace.into(),
            name: name.into(),
            workload: workload.map(|(kind, name)| format!("{kind}/{name}").into()),
        })
    }

    /// A pod can change its workload.
    pub fn has_same_name(&self, other: &Self) -> bool {
        self.name == other.name && self.namespace == other.namespace
    }

    /// Such as `shop/orders-0 (StatefulSet/orders)`.
    pub fn with_workload(&self) -> String {
        match &self.workload {
            Some(workload) => format!("{self} ({})", workload.as_str()),
            None => self.to_string(),
        }
    }
}

impl fmt::Display for Pod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace.as_str(), self.name.as_str())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not NAMESPACE/NAME of a pod, such as shop/orders-0")]
pub struct InvalidPod;

impl FromStr for Pod {
    type Err = InvalidPod;

    fn from_str(text: &str) -> Result<Self, InvalidPod> {
        let is_label = |label: &str| {
            !label.is_empty()
                && label
                    .bytes()
                    .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let (namespace, name) = text.split_once('/').ok_or(InvalidPod)?;
        let is_valid = namespace.len() <= 63
            && name.len() <= 253
            && is_label(namespace)
            && name.split('.').all(is_label);
        Self::new(namespace, name, None)
            .filter(|_| is_valid)
            .ok_or(InvalidPod)
    }
}

impl Flow {
    pub fn source_pod(&self) -> Option<&Pod> {
        self.pods.as_ref()?.source.as_ref()
    }

    pub fn destination_pod(&self) -> Option<&Pod> {
        self.pods.as_ref()?.destination.as_ref()
    }

    /// The flow as text, with each pod behind its address.
    pub fn with_pods(&self) -> String {
        let [source, destination] = [self.source_pod(), self.destination_pod()]
            .map(|pod| pod.map(|pod| format!(" ({pod})")).unwrap_or_default());
        let protocol = self.protocol.as_ref().map_or("ip", Text::as_str);
        format!(
            "{protocol} {}{source} -> {}{destination}",
            self.source, self.destination
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::hubble::{Message, parse_line};

    #[test]
    fn only_a_namespace_and_a_name_are_a_pod() {
        assert_eq!("shop/a-0.b".parse::<Pod>().unwrap().to_string(), "shop/a-0.b");
        let long = format!("a/{}", "b".repeat(254));
        for text in [
            "", "a", "a/", "/b", "a/b/c", "a/..", "a/b*", "A/b", "a.b/c", "a/\"", &long,
        ] {
            assert_eq!(text.parse::<Pod>(), Err(InvalidPod), "{text}");
        }
    }

    #[test]
    fn drop_keeps_its_pod_and_workload() {
        let line = json!({"flow": {"time": "2026-08-29T12:00:01Z", "verdict": "DROPPED", "event_type": {"type": 1},
            "IP": {"source": "10.244.1.7", "destination": "192.0.2.1"},
            "source": {"namespace": "shop", "pod_name": "db-0", "workloads": [{"name": "db", "kind": "StatefulSet"}]}}});
        let Some(Ok(Message::Drop(event))) = parse_line(line.to_string().as_bytes()) else {
            panic!("no drop");
        };
        let flow = event.drop_observation("trawl-system").unwrap().flow.unwrap();
        assert_eq!(flow.with_pods(), "ip 10.244.1.7 (shop/db-0) -> 192.0.2.1");
        assert_eq!(
            flow.source_pod().unwrap().with_workload(),
            "shop/db-0 (StatefulSet/db)"
        );
    }
}

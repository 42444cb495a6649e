//! Whether an embedded installation runs in this version. Its condition `Available` does not tell: it outlives a reboot,
//! and the pods of the previous version keep it true.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// What `nixos-modules/install.sh` has rendered in this boot.
const MANIFEST: &str = "/var/lib/rancher/k3s/server/manifests/trawl.yaml";
const GET: &str = "--request-timeout=20s --namespace=trawl-system --output=json get deployment trawl-operator trawl-gateway trawl-worker";

pub fn are_available(kubectl: &Path) -> bool {
    let check = || {
        let manifest = fs::read_to_string(MANIFEST).ok()?;
        let output = Command::new(kubectl).args(GET.split(' ')).output().ok()?;
        let list: Value = serde_json::from_slice(&output.stdout).ok()?;
        let mut deployments = list["items"].as_array()?.iter();
        Some(output.status.success() && deployments.all(|deployment| is_rolled_out(deployment, &manifest)))
    };
    check().unwrap_or(false)
}

fn is_rolled_out(deployment: &Value, manifest: &str) -> bool {
    let (spec, status) = (&deployment["spec"], &deployment["status"]);
    let image = spec["template"]["spec"]["containers"][0]["image"].as_str();
    image.is_some_and(|image| manifest.contains(image))
        && status["observedGeneration"] == deployment["metadata"]["generation"]
        && ["replicas", "updatedReplicas", "availableReplicas"]
            .iter()
            .all(|count| status[count] == spec["replicas"])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pods_of_the_previous_version_do_not_count() {
        let deployment = json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 1, "template": {"spec": {"containers": [{"image": "a@sha256:2"}]}}},
            "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        });
        assert!(is_rolled_out(&deployment, "image: a@sha256:2"));
        assert!(!is_rolled_out(&deployment, "image: a@sha256:3"));
        for (field, value) in [
            ("observedGeneration", json!(1)),
            ("replicas", json!(2)),
            ("updatedReplicas", Value::Null),
            ("availableReplicas", Value::Null),
        ] {
            let mut changed = deployment.clone();
            changed["status"][field] = value;
            assert!(!is_rolled_out(&changed, "image: a@sha256:2"), "{field}");
        }
    }
}

//! The manifests of `deploy/` with the values of an installation, applied to a real API server.
//!
//! `dev/test api` starts it and says where kubectl is.

mod accounts;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use trawl_config::installation::Installation;
use trawl_testbed::cluster::var;

/// Copies `deploy/` and `crds/`, and fills an overlay from its own examples.
fn fill(overlay: &str) -> Result<(tempfile::TempDir, PathBuf)> {
    let root = tempfile::tempdir()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    for part in ["deploy", "crds"] {
        let copied = Command::new("cp")
            .arg("-r")
            .arg(source.join(part))
            .arg(root.path())
            .status()?;
        ensure!(copied.success(), "cannot copy {part}");
    }
    let directory = root.path().join("deploy/overlays").join(overlay);
    let example = |name: &str| fs::read_to_string(directory.join(name)).with_context(|| name.to_owned());
    let digest = format!("sha256:{}", "0".repeat(64));
    let key = "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=";
    let configuration = example("trawl.example.yaml")?.replace("sha256:...", &digest);
    let configuration = configuration.replace("- ...", &format!("- {key}"));
    Installation::from_yaml(&configuration).context("trawl.example.yaml")?;
    fs::write(directory.join("trawl.yaml"), configuration)?;
    fs::write(directory.join("network.yaml"), example("network.example.yaml")?)?;
    for file in ["private-key.pem", "tls.crt", "tls.key", "url", "ca.crt"] {
        fs::write(directory.join(file), "x")?;
    }
    for user in ["runner", "operator", "gateway", "ledger"] {
        let credential = directory.join("credentials").join(user);
        fs::create_dir_all(&credential)?;
        for file in ["access-key-id", "secret-access-key"] {
            fs::write(credential.join(file), "x")?;
        }
    }
    Ok((root, directory))
}

fn kubectl(arguments: &[&str]) -> Result<String> {
    let output = Command::new(var("TRAWL_KUBECTL")?)
        .env("KUBECONFIG", var("TRAWL_TEST_KUBECONFIG")?)
        .args(arguments)
        .output()?;
    ensure!(
        output.status.success(),
        "kubectl {}: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

fn text(path: &Path) -> Result<&str> {
    path.to_str().context("a path that is no text")
}

fn documents(yaml: &str) -> Result<Vec<serde_json::Value>> {
    yaml.split("\n---\n")
        .map(|d| Ok(serde_saphyr::from_str(d)?))
        .collect()
}

#[test]
fn api_server_accepts_both_filled_overlays() -> Result<()> {
    for overlay in ["s3", "directory"] {
        let (_root, directory) = fill(overlay)?;
        let namespace = directory.join("../../namespace/namespace.yaml");
        kubectl(&[
            "apply",
            "--server-side",
            "--force-conflicts",
            "-f",
            text(&namespace)?,
        ])?;
        let applied = kubectl(&[
            "apply",
            "--server-side",
            "--dry-run=server",
            "--validate=strict",
            "--force-conflicts",
            "--field-manager=overlays",
            "-k",
            text(&directory)?,
        ])
        .with_context(|| overlay.to_owned())?;
        for part in [
            "deployment.apps/trawl-operator",
            "networkpolicy.networking.k8s.io/default-deny",
        ] {
            ensure!(
                applied.contains(part),
                "{overlay}: {part} is missing in {applied}"
            );
        }
        // What the manifests ask of the API server must be all that the kinds have fields for.
        ensure!(!applied.contains("Warning"), "{overlay}: {applied}");
    }
    Ok(())
}

#[test]
fn filled_overlay_has_addresses_in_every_network_policy() -> Result<()> {
    for overlay in ["s3", "directory"] {
        let (_root, directory) = fill(overlay)?;
        let rendered = documents(&kubectl(&["kustomize", text(&directory)?])?)?;
        let policies: Vec<_> = rendered.iter().filter(|d| d["kind"] == "NetworkPolicy").collect();
        ensure!(policies.len() >= 8, "{overlay}: only {} policies", policies.len());
        for policy in policies {
            let name = policy["metadata"]["name"].as_str().context("a name")?;
            let rules = |d: &str| policy["spec"][d].as_array().map_or(0, Vec::len);
            let open = rules("ingress") + rules("egress") > 0;
            let shut = name == "default-deny" || (overlay, name) == ("directory", "trawl-store");
            ensure!(
                open != shut,
                "{overlay}: {name} lets {} through",
                if open { "something" } else { "nothing" }
            );
            ensure!(
                policy["metadata"]["namespace"] == "trawl-system",
                "{overlay}: {name}"
            );
        }
    }
    Ok(())
}

#[test]
fn every_component_fits_both_overlays() -> Result<()> {
    for overlay in ["s3", "directory"] {
        for component in [
            "monitoring",
            "cert-manager",
            "audit-volume",
            "web-identity",
            "search",
            "search/external",
        ] {
            let (_root, directory) = fill(overlay)?;
            let file = directory.join("kustomization.yaml");
            let listed = format!("components:\n  - ../../components/{component}\n");
            let kustomization = fs::read_to_string(&file)?.replacen("components:\n", &listed, 1);
            fs::write(&file, kustomization)?;
            let rendered = kubectl(&["kustomize", text(&directory)?])?;
            let added = match component {
                "monitoring" => "kind: PrometheusRule",
                "cert-manager" => "kind: Certificate",
                "web-identity" => "audience: sts.amazonaws.com",
                "search" => "-httpAuth.password=",
                "search/external" => "https://logs.example:9428",
                _ => "kind: PersistentVolumeClaim",
            };
            ensure!(rendered.contains(added), "{overlay} with {component}");
        }
    }
    Ok(())
}

#[test]
fn two_operators_run_only_where_their_ledger_is_a_bucket() -> Result<()> {
    for (overlay, replicas) in [("s3", 2), ("directory", 1)] {
        let (_root, directory) = fill(overlay)?;
        let rendered = documents(&kubectl(&["kustomize", text(&directory)?])?)?;
        let of = |kind: &str, name: &str| {
            let same = |d: &&serde_json::Value| d["kind"] == kind && d["metadata"]["name"] == name;
            rendered.iter().find(same).cloned()
        };
        let operator = of("Deployment", "trawl-operator").context("operator")?;
        assert_eq!(operator["spec"]["replicas"], replicas, "{overlay}");
        let recreated = operator["spec"]["strategy"]["type"] == "Recreate";
        assert_eq!(recreated, replicas == 1, "{overlay}");
        assert_eq!(
            of("PodDisruptionBudget", "trawl-operator").is_some(),
            replicas == 2,
            "{overlay}"
        );
        let configuration = fs::read_to_string(directory.join("trawl.yaml"))?;
        let ledger = Installation::from_yaml(&configuration)?.audit.s3;
        assert_eq!(ledger.is_some(), replicas == 2, "{overlay}");
    }
    Ok(())
}

#[test]
fn namespace_of_the_overlay_is_written_everywhere() -> Result<()> {
    for overlay in ["s3", "directory"] {
        let (_root, directory) = fill(overlay)?;
        let file = directory.join("kustomization.yaml");
        let components = [
            "monitoring",
            "cert-manager",
            "audit-volume",
            "hubble",
            "search",
            "port-mirror",
            "../rbac/port-mirror",
        ];
        let listed = components
            .map(|name| format!("  - ../../components/{name}\n"))
            .concat();
        let kustomization =
            fs::read_to_string(&file)?.replacen("\ncomponents:\n", &format!("\ncomponents:\n{listed}"), 1);
        fs::write(
            &file,
            kustomization.replacen("namespace: trawl-system", "namespace: sensors", 1),
        )?;
        let rendered = kubectl(&["kustomize", text(&directory)?])?;
        let left: Vec<_> = rendered
            .lines()
            .filter(|line| line.contains("trawl-system"))
            .collect();
        ensure!(
            left.is_empty() && rendered.contains("trawl-webhook.sensors.svc"),
            "{overlay}: {left:?}"
        );
        ensure!(
            !rendered.contains("system:authenticated"),
            "{overlay} binds a role to all users"
        );
        for object in documents(&rendered)? {
            let deletes_records = object["kind"] == "Namespace"
                || object["kind"] == "CustomResourceDefinition"
                    && object["spec"]["names"]["kind"] != "DownloadTicket";
            ensure!(!deletes_records, "{overlay} has {}", object["metadata"]["name"]);
        }
    }
    Ok(())
}

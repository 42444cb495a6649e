//! Borders between crates and choices about third parties, proved on the resolved dependency graph. They are
//! recorded in `docs/contributing/adr/0001-crate-borders.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::OnceLock;

use serde_json::Value;

/// Crates that handle packets, credentials or files of strangers, and what they share.
const WITHOUT_KUBERNETES: &[&str] = &[
    "trawl-account",
    "trawl-artifact",
    "trawl-audit",
    "trawl-captured",
    "trawl-clock",
    "trawl-config",
    "trawl-content",
    "trawl-control",
    "trawl-dataplane",
    "trawl-decompress",
    "trawl-disk",
    "trawl-events",
    "trawl-feed",
    "trawl-filter",
    "trawl-fixtures",
    "trawl-history",
    "trawl-hubble",
    "trawl-inspection",
    "trawl-investigation",
    "trawl-pcapng",
    "trawl-pods",
    "trawl-proof",
    "trawl-receive",
    "trawl-recorder",
    "trawl-runner",
    "trawl-search",
    "trawl-search-engine",
    "trawl-search-sqlite",
    "trawl-serve",
    "trawl-spool",
    "trawl-store",
    "trawl-supervisor",
    "trawl-tail",
    "trawl-text",
    "trawl-traffic",
    "trawl-transcript",
    "trawl-util",
    "trawl-view",
    "trawl-worker-client",
];

/// Crates that only tests and measurements use.
const FOR_TESTS: &[&str] = &[
    "trawl-bench",
    "trawl-fixtures",
    "trawl-promises",
    "trawl-simulation",
    "trawl-testbed",
];

/// The folders of libraries, the lowest first.
const LAYERS: [&str; 4] = ["base", "formats", "decisions", "adapters"];
const PROGRAM_FOLDERS: [&str; 4] = ["daemon", "node", "cluster", "trawlctl"];

/// TLS and cryptography other than rustls with ring.
const FOREIGN_TLS: &[&str] = &[
    "aws-lc-fips-sys",
    "aws-lc-rs",
    "aws-lc-sys",
    "boring",
    "boring-sys",
    "native-tls",
    "openssl",
    "openssl-sys",
];

/// HTTP and TLS, which the privileged program must not contain.
const HTTP_AND_TLS: &[&str] = &[
    "axum",
    "axum-server",
    "h2",
    "http",
    "hyper",
    "reqwest",
    "rustls",
    "tower",
];

const PLATFORMS: &[&str] = &["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"];

/// The resolved graph of one platform: package names, and the edges that reach a shipped program.
struct Graph {
    packages: BTreeSet<String>,
    shipped: BTreeMap<String, BTreeSet<String>>,
    /// The folder below `crates/` of each crate of the workspace.
    folders: BTreeMap<String, String>,
}

impl Graph {
    fn of(platform: &str) -> Self {
        let output = Command::new(env!("CARGO"))
            .args([
                "metadata",
                "--format-version=1",
                "--locked",
                "--filter-platform",
                platform,
            ])
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .output()
            .expect("cargo metadata starts");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo metadata prints JSON");

        let names: BTreeMap<&str, &str> = array(&metadata["packages"])
            .map(|package| (text(&package["id"]), text(&package["name"])))
            .collect();
        let crates = format!("{}/crates/", text(&metadata["workspace_root"]));
        let folders = array(&metadata["packages"]).filter_map(|package| {
            let (folder, _) = text(&package["manifest_path"])
                .strip_prefix(&crates)?
                .split_once('/')?;
            Some((text(&package["name"]).to_owned(), folder.to_owned()))
        });
        let mut graph = Self {
            folders: folders.collect(),
            packages: BTreeSet::new(),
            shipped: BTreeMap::new(),
        };
        for node in array(&metadata["resolve"]["nodes"]) {
            let name = names[text(&node["id"])];
            graph.packages.insert(name.to_owned());
            let edges = graph.shipped.entry(name.to_owned()).or_default();
            for dependency in array(&node["deps"]) {
                // A kind of null is an ordinary dependency; "build" code runs on the builder, but is trusted too.
                if array(&dependency["dep_kinds"]).any(|kind| kind["kind"] != "dev") {
                    edges.insert(names[text(&dependency["pkg"])].to_owned());
                }
            }
        }
        graph
    }

    /// How `from` reaches a package that `wanted` accepts, one crate after the other.
    fn path(&self, from: &str, wanted: impl Fn(&str) -> bool) -> Option<Vec<String>> {
        assert!(
            self.packages.contains(from),
            "no crate {from} in the workspace: correct this test"
        );
        let mut seen = BTreeSet::from([from.to_owned()]);
        let mut paths = vec![vec![from.to_owned()]];
        while let Some(path) = paths.pop() {
            for next in &self.shipped[path.last().expect("a path has a start")] {
                let longer = || path.iter().cloned().chain([next.clone()]).collect();
                if wanted(next) {
                    return Some(longer());
                }
                if seen.insert(next.clone()) {
                    paths.push(longer());
                }
            }
        }
        None
    }
}

fn array(value: &Value) -> impl Iterator<Item = &Value> {
    value
        .as_array()
        .expect("a list in the output of cargo metadata")
        .iter()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string in the output of cargo metadata")
}

fn graphs() -> &'static [Graph] {
    static GRAPHS: OnceLock<Vec<Graph>> = OnceLock::new();
    GRAPHS.get_or_init(|| PLATFORMS.iter().map(|platform| Graph::of(platform)).collect())
}

fn speaks_kubernetes(name: &str) -> bool {
    name == "kube" || name.starts_with("kube-") || name == "k8s-openapi" || name == "trawl-api"
}

/// Fails if a crate of `folder` reaches a crate of another folder than these.
fn assert_uses_only(folder: &str, allowed: &[&str]) {
    for graph in graphs() {
        let is_forbidden = |name: &str| {
            graph
                .folders
                .get(name)
                .is_some_and(|other| other != folder && !allowed.contains(&other.as_str()))
        };
        for (from, _) in graph.folders.iter().filter(|(_, own)| *own == folder) {
            if let Some(path) = graph.path(from, is_forbidden) {
                panic!("{folder}/ may use only {allowed:?}: {}", path.join(" -> "));
            }
        }
    }
}

#[test]
fn every_crate_is_in_a_folder_with_a_rule() {
    let found = BTreeSet::from_iter(graphs()[0].folders.values().map(String::as_str));
    let known = LAYERS.into_iter().chain(PROGRAM_FOLDERS).chain(["testing"]);
    assert_eq!(found, known.collect());
}

#[test]
fn each_layer_uses_only_lower_layers() {
    for (level, folder) in LAYERS.iter().enumerate() {
        assert_uses_only(folder, &LAYERS[..level]);
    }
}

#[test]
fn program_folders_never_use_each_other() {
    for folder in PROGRAM_FOLDERS {
        assert_uses_only(folder, &LAYERS);
    }
}

#[test]
fn daemon_uses_only_base_and_formats() {
    assert_uses_only("daemon", &["base", "formats"]);
}

#[test]
#[should_panic(expected = "trawl-captured -> trawl-control")]
fn broken_folder_rule_names_the_dependency() {
    assert_uses_only("daemon", &["base"]);
}

#[test]
fn no_tls_but_rustls_with_ring_is_anywhere_in_the_tree() {
    for graph in graphs() {
        let found: Vec<_> = FOREIGN_TLS
            .iter()
            .filter(|name| graph.packages.contains(**name))
            .collect();
        assert!(
            found.is_empty(),
            "{found:?} came in; see `cargo tree --workspace -i {}`",
            found[0]
        );
        assert!(
            graph.packages.contains("ring"),
            "ring is gone, so this test looks at the wrong thing"
        );
    }
}

#[test]
fn crates_beside_the_packets_do_not_reach_a_kubernetes_client() {
    for graph in graphs() {
        for from in WITHOUT_KUBERNETES {
            if let Some(path) = graph.path(from, speaks_kubernetes) {
                panic!("{from} must not know Kubernetes, but does: {}", path.join(" -> "));
            }
        }
    }
}

/// What is compiled into `program` on its own. The graph of `cargo metadata` has every crate with the features that any
/// program of the workspace switches on.
fn compiled_into(program: &str, platform: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--edges=no-dev",
            "--prefix=none",
            "--format={p}",
        ])
        .args(["--package", program, "--target", platform])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo tree starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let text = String::from_utf8(output.stdout).expect("text");
    let names = text.lines().filter_map(|line| line.split(' ').next());
    names.map(str::to_owned).collect()
}

#[test]
fn captured_contains_no_http_and_no_tls() {
    for platform in PLATFORMS {
        let contains = |program| {
            let packages = compiled_into(program, platform);
            assert!(packages.contains("trawl-serve"), "{program}: {packages:?}");
            let found = HTTP_AND_TLS.iter().filter(|name| packages.contains(**name));
            found.copied().collect::<Vec<_>>()
        };
        assert_eq!(contains("trawl-captured"), [""; 0]);
        assert_eq!(
            contains("trawl-gateway"),
            HTTP_AND_TLS,
            "the test looks for the right names"
        );
    }
}

#[test]
fn standalone_contains_no_network_client() {
    let packages = compiled_into("trawl-standalone", PLATFORMS[0]);
    assert!(packages.contains("trawl-policy"));
    assert_eq!(
        ["hyper", "kube-client", "rustls"].map(|name| packages.contains(name)),
        [false; 3]
    );
}

#[test]
fn readers_of_statuses_contain_no_kubernetes_client() {
    for name in ["trawl-analyzer", "trawl-appliance", "trawl-coverage"] {
        let packages = compiled_into(name, PLATFORMS[0]);
        assert!(packages.contains("trawl-api"), "{name}");
        assert!(!packages.contains("kube-client"), "{name}");
    }
}

#[test]
fn only_trawl_mirror_and_the_command_line_can_touch_a_switch() {
    for graph in graphs() {
        let crates = graph.packages.iter().filter(|name| name.starts_with("trawl"));
        let reaching = crates.filter(|from| graph.path(from, |name| name == "trawl-routeros").is_some());
        assert_eq!(
            Vec::from_iter(reaching),
            ["trawl-client", "trawl-mirror", "trawl-ui", "trawlctl"]
        );
    }
}

#[test]
fn no_program_ships_a_test_crate() {
    for graph in graphs() {
        let crates = graph.packages.iter().filter(|name| name.starts_with("trawl"));
        for from in crates.filter(|name| !FOR_TESTS.contains(&name.as_str())) {
            if let Some(path) = graph.path(from, |name| FOR_TESTS.contains(&name)) {
                panic!(
                    "{from} must not ship a test crate, but does: {}",
                    path.join(" -> ")
                );
            }
        }
    }
}

#[test]
fn the_graph_shows_who_does_reach_a_kubernetes_client() {
    for graph in graphs() {
        for from in [
            "trawl-operator",
            "trawl-reporter",
            "trawl-sensor",
            "trawl-gateway",
            "trawlctl",
        ] {
            assert!(
                graph.path(from, speaks_kubernetes).is_some(),
                "{from} should use kube"
            );
        }
    }
}

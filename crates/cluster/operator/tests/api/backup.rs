//! `trawlctl backup` and `trawlctl restore`, with the operator, its webhooks and the ledger that they write.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use jiff::Timestamp;
use kube::api::{DynamicObject, Patch, PatchParams};
use serde_json::Value;
use trawl_api::LegalHold;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;
use trawl_client::backup::file::Backup;
use trawl_client::backup::object::Kind;
use trawl_client::cli::{BackupArgs, ClusterArgs, RestoreArgs};
use trawl_client::connect::{Connected, connect};
use trawl_client::{Failure, backup, restore};
use trawl_fixtures::capture::{PRIVATE_KEY, PUBLIC_KEY};
use trawl_operator::{archive_key, signing_key};

use crate::support::hooks::{Hooks, named};
use crate::support::prelude::*;

const KEY: &str = "trawl-generated-key";
const UNTIL: &str = "2100-01-01T00:00:00Z";

struct Site {
    cluster: TestCluster,
    hooks: Hooks,
    args: ClusterArgs,
    connected: Connected,
    files: tempfile::TempDir,
}

impl Site {
    /// An installation with a generated key and a tap.
    async fn new() -> Self {
        let mut cluster = TestCluster::new().await;
        cluster.timing.clock_check = Duration::from_millis(200);
        cluster.config.signing.generate = true;
        cluster.config.signing.secret = KEY.into();
        let args = ClusterArgs {
            kubeconfig: std::env::var_os("TRAWL_TEST_KUBECONFIG").map(PathBuf::from),
            namespace: Some(cluster.namespace.clone()),
            ..ClusterArgs::default()
        };
        let mut site = Self {
            hooks: Hooks::around(&cluster).await,
            connected: connect(&args).await.unwrap(),
            files: tempfile::tempdir().unwrap(),
            cluster,
            args,
        };
        site.install(json!({"stringData": {"private-key.pem": PRIVATE_KEY}}))
            .await;
        site.cluster.live_tap("mirror").await;
        site
    }

    async fn install(&mut self, secret: Value) {
        self.cluster.config.signing.public_keys.clear();
        self.create(Kind::Secret, KEY, secret).await;
        self.create(
            Kind::ConfigMap,
            "trawl-config",
            json!({"data": {"trawl.yaml": self.cluster.config.to_yaml()}}),
        )
        .await;
        self.restart_operator().await;
    }

    async fn restart_operator(&mut self) {
        let cluster = &mut self.cluster;
        cluster.config.signing.public_keys.clear();
        let (client, mut config) = (cluster.operator_client.clone(), cluster.config.clone());
        // The monitor of the key ends with this runtime, as it does with the operator's process.
        let prepare = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime
                .block_on(signing_key::prepare(&client, &mut config, &Default::default()))
                .unwrap();
            config
        };
        cluster.config = tokio::task::spawn_blocking(prepare).await.unwrap();
        cluster.restart_operator().await;
    }

    async fn create(&self, kind: Kind, name: &str, fields: Value) {
        let object = DynamicObject::new(name, &kind.resource()).data(fields);
        kind.api(&self.connected)
            .create(&PostParams::default(), &object)
            .await
            .unwrap();
    }

    async fn get(&self, kind: Kind, name: &str) -> Value {
        json!(kind.api(&self.connected).get_opt(name).await.unwrap())
    }

    async fn patch(&self, kind: Kind, name: &str, patch: Value) {
        kind.api(&self.connected)
            .patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .unwrap();
    }

    async fn set_hold(&self, name: &str, reason: Option<&str>) {
        let hold = reason.map(|reason| json!({"reason": reason, "until": UNTIL}).to_string());
        self.patch(
            Kind::CaptureJob,
            name,
            json!({"metadata": {"annotations": {LEGAL_HOLD_ANNOTATION: hold}}}),
        )
        .await;
    }

    /// Each job with the reason of its hold.
    async fn holds(&self) -> Value {
        let jobs = self
            .cluster
            .captures()
            .list(&ListParams::default())
            .await
            .unwrap();
        jobs.iter()
            .map(|job| {
                (
                    job.name_any(),
                    LegalHold::of(&job.metadata).map(|hold| hold.reason),
                )
            })
            .collect()
    }

    /// Stops the operator, and removes the jobs and `others` without a record in the ledger.
    async fn lose(&mut self, others: &[(Kind, &str)]) {
        self.cluster.kill_operator().await;
        self.hooks.stop().await;
        let ledger = std::fs::read(&self.hooks.ledger).unwrap();
        self.hooks.start().await;
        let jobs = self.holds().await;
        let jobs = jobs
            .as_object()
            .unwrap()
            .keys()
            .map(|name| (Kind::CaptureJob, name.as_str()));
        for (kind, name) in jobs.chain(others.iter().copied()) {
            self.patch(
                kind,
                name,
                json!({"metadata": {"finalizers": null, "annotations": {LEGAL_HOLD_ANNOTATION: null}}}),
            )
            .await;
            let _ = kind
                .api(&self.connected)
                .delete(name, &DeleteParams::default())
                .await;
            assert_eq!(self.get(kind, name).await, Value::Null);
        }
        self.hooks.stop().await;
        let directory = tempfile::tempdir_in(&self.files).unwrap().keep();
        self.hooks.keep_ledger_in(&directory);
        std::fs::write(&self.hooks.ledger, ledger).unwrap();
        self.hooks.start().await;
    }

    async fn backup(&self, name: &str) -> Result<Backup, Failure> {
        let args = BackupArgs {
            file: self.files.path().join(name),
        };
        backup::run(&self.args, &args).await?;
        drop_foreign_roles(&args.file)
    }

    /// The arguments of a restore with the store and the ledger.
    fn sources(&self, files: &[&str]) -> RestoreArgs {
        RestoreArgs {
            files: files.iter().map(|name| self.files.path().join(name)).collect(),
            store_dir: Some(self.cluster.store_dir.path().into()),
            ledger_file: Some(self.hooks.ledger.clone()),
            ..RestoreArgs::default()
        }
    }

    async fn restore(&self, args: RestoreArgs) -> Result<(), Failure> {
        restore::run(&self.args, &args).await
    }

    async fn end(self) {
        for name in self.holds().await.as_object().unwrap().keys() {
            self.set_hold(name, None).await;
        }
        self.cluster.end().await;
        self.hooks.end().await;
    }
}

/// Rewrites a backup without the cluster-wide objects of the tests that run beside this one.
fn drop_foreign_roles(path: &Path) -> Result<Backup, Failure> {
    let mut backup = Backup::read(path)?;
    backup.items.retain(|item| {
        item.metadata.namespace.is_some()
            || !item.name().starts_with("trawl-")
            || item.name() == backup.namespace
    });
    std::fs::write(path, json!(backup).to_string()).unwrap();
    Ok(backup)
}

#[track_caller]
fn assert_fails<T>(result: Result<T, Failure>, words: &str) {
    let message = result.map(drop).unwrap_err().to_string();
    assert!(message.contains(words), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_restores_holds_that_changed_after_the_backup() {
    let mut site = Site::new().await;
    for name in ["before", "after", "lifted"] {
        site.cluster.complete_capture(name).await;
    }
    site.set_hold("before", Some("case 1")).await;
    site.set_hold("lifted", Some("case 2")).await;
    site.backup("backup").await.unwrap();
    let outdated = site.files.path().join("outdated");
    std::fs::copy(&site.hooks.ledger, &outdated).unwrap();
    site.cluster.complete_capture("unsaved").await;
    site.set_hold("after", Some("case 3: a; b")).await;
    site.set_hold("unsaved", Some("case 4")).await;
    site.set_hold("lifted", None).await;
    let holds = site.holds().await;
    site.lose(&[]).await;
    site.cluster.start_operator();

    site.restore(RestoreArgs {
        dry_run: true,
        ..site.sources(&["backup"])
    })
    .await
    .unwrap();
    let outdated = RestoreArgs {
        ledger_file: Some(outdated),
        ..site.sources(&["backup"])
    };
    assert_fails(site.restore(outdated).await, "UNKNOWN for 4 captures");
    assert_eq!(site.holds().await, json!({}));
    let without_store = RestoreArgs {
        store_dir: None,
        ..site.sources(&["backup"])
    };
    assert_fails(site.restore(without_store).await, "unsaved is held until 2100");
    site.restore(site.sources(&["backup"])).await.unwrap();
    assert_eq!(site.holds().await, holds);

    // The ledger knows a restored job by another UID.
    site.set_hold("before", None).await;
    let (holds, records) = (site.holds().await, site.hooks.records().len());
    site.restore(site.sources(&["backup"])).await.unwrap();
    assert_eq!(
        site.hooks.records().len(),
        records,
        "a repetition changes nothing"
    );
    site.lose(&[]).await;
    site.cluster.start_operator();
    site.restore(site.sources(&["backup"])).await.unwrap();
    assert_eq!(site.holds().await, holds);

    site.cluster.clock.store(40 * 86_400, Ordering::SeqCst);
    site.cluster.until_phase("lifted", JobPhase::Expired).await;
    for name in ["after", "unsaved"] {
        let status = site.cluster.until_phase(name, JobPhase::Completed).await;
        assert_eq!(status.retention_deadline.unwrap().0.to_string(), UNTIL);
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_with_an_unknown_hold_stays_in_the_store() {
    let mut site = Site::new().await;
    let uid = site.cluster.complete_capture("kept").await.uid().unwrap();
    site.backup("backup").await.unwrap();
    site.lose(&[]).await;
    site.cluster.timing.sweep_interval = Duration::from_millis(200);
    site.cluster.timing.sweep_grace = Duration::ZERO;
    site.cluster.clock.store(2 * 3600, Ordering::SeqCst);
    site.cluster.start_operator();

    let path = site.files.path().join("ledger");
    let with_ledger = |ledger_file| RestoreArgs {
        ledger_file,
        ..site.sources(&["backup"])
    };
    assert_fails(site.restore(with_ledger(None)).await, "HOLDS ARE UNKNOWN");
    for (text, words) in [("", "HOLDS ARE UNKNOWN"), ("x\n", "line 1 is damaged")] {
        std::fs::write(&path, text).unwrap();
        assert_fails(site.restore(with_ledger(Some(path.clone()))).await, words);
    }
    site.cluster.wait_for_sweep().await;
    assert_eq!(
        (site.holds().await, site.cluster.objects(&uid).await),
        (json!({}), 2)
    );

    let hold_until = UNTIL.parse::<Timestamp>().ok();
    site.restore(RestoreArgs {
        hold_until,
        ..with_ledger(None)
    })
    .await
    .unwrap();
    assert_eq!(
        site.holds().await["kept"],
        "restored while its legal hold was unknown"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn list_of_kubectl_restores_and_a_lost_hold_returns() {
    let mut site = Site::new().await;
    let jobs = [
        site.cluster.complete_capture("listed").await,
        site.cluster.complete_capture("by-hand").await,
    ];
    let list = serde_saphyr::to_string(&json!({"apiVersion": "v1", "kind": "List", "items": jobs})).unwrap();
    std::fs::write(site.files.path().join("list"), list).unwrap();
    site.set_hold("listed", Some("case 1")).await;
    site.set_hold("by-hand", Some("case 2")).await;
    site.lose(&[]).await;
    site.cluster.start_operator();
    let mut by_hand = json!(jobs[1]);
    by_hand["metadata"]["resourceVersion"].take();
    site.hooks.admin().create(&by_hand).await.unwrap();
    site.cluster.until_phase("by-hand", JobPhase::Completed).await;

    site.restore(site.sources(&["list"])).await.unwrap();
    assert_eq!(
        site.holds().await,
        json!({"listed": "case 1", "by-hand": "case 2"})
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_left_in_a_deleted_namespace_need_no_ledger() {
    let mut site = Site::new().await;
    site.cluster.complete_capture("kept").await;
    site.backup("backup").await.unwrap();
    site.set_hold("kept", Some("case 17")).await;
    site.cluster.kill_operator().await;
    site.hooks.end().await;
    let left = BackupArgs {
        file: site.files.path().join("left"),
    };
    let config_maps = Kind::ConfigMap.api(&site.connected);
    wait::until_true("the configuration to go", async || {
        config_maps.get_opt("trawl-config").await.unwrap().is_none()
    })
    .await;
    backup::run(&site.args, &left).await.unwrap();
    drop_foreign_roles(&left.file).unwrap();
    let args = RestoreArgs {
        files: vec![left.file, site.files.path().join("backup")],
        ..RestoreArgs::default()
    };
    assert_fails(restore::run(&site.args, &args).await, "is being deleted");
    let release = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    site.cluster
        .captures()
        .patch("kept", &PatchParams::default(), &release)
        .await
        .unwrap();

    site.cluster.recreate_namespace().await;
    site.hooks = Hooks::around(&site.cluster).await;
    site.install(json!({"stringData": {"private-key.pem": PRIVATE_KEY}}))
        .await;
    site.restore(args).await.unwrap();
    assert_eq!(site.holds().await, json!({"kept": "case 17"}));
    assert!(site.get(Kind::NetworkTap, "mirror").await.is_object());
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_secrets_and_bindings_return_and_newer_objects_stay() {
    let mut site = Site::new().await;
    let rules = json!({"spec": {"analyzers": {"suricata": {"configMap": {"name": "rules"}}}}});
    site.patch(Kind::NetworkTap, "mirror", rules).await;
    assert_fails(site.backup("incomplete").await, "ConfigMap/rules not found");

    let own = site.cluster.namespace.clone();
    let role =
        json!({"rules": [{"apiGroups": ["trawl.cloud"], "resources": ["capturejobs"], "verbs": ["get"]}]});
    let binding = |kind: &str, name: &str| json!({"roleRef": {"kind": kind, "name": name}, "subjects": [{"kind": "ServiceAccount", "name": "soar", "namespace": own}]});
    let spec = |sample| json!({"spec": named(sample, "")["spec"]});
    let objects = [
        (Kind::ConfigMap, "rules", json!({"data": {"site.rules": "old"}})),
        (
            Kind::Secret,
            "lab-switch",
            json!({"stringData": {"password": "x"}}),
        ),
        (
            Kind::Secret,
            "trawl-store-runner",
            json!({"stringData": {"access-key-id": "x"}}),
        ),
        (Kind::ServiceAccount, "soar", json!({})),
        (Kind::Role, "night-shift", role.clone()),
        (Kind::RoleBinding, "night-shift", binding("Role", "night-shift")),
        (Kind::ClusterRole, &own, role),
        (Kind::ClusterRoleBinding, &own, binding("ClusterRole", &own)),
        (Kind::PortMirror, "span", spec("portmirror")),
        (Kind::CapturePolicy, "severe", spec("capturepolicy-suricata")),
    ];
    let mut ids = vec![(Kind::NetworkTap, "mirror")];
    for (kind, name, fields) in objects {
        site.create(kind, name, fields).await;
        ids.push((kind, name));
    }
    site.create(Kind::Secret, "unrelated", json!({})).await;
    let before = site.backup("backup").await.unwrap();
    let mode = site
        .files
        .path()
        .join("backup")
        .metadata()
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_fails(site.backup("backup").await, "already exists");
    for prefix in ["unrelated", "trawl-tap-", "cluster-admin"] {
        assert!(
            !before.items.iter().any(|item| item.name().starts_with(prefix)),
            "{prefix}"
        );
    }

    site.lose(&ids).await;
    site.restore(site.sources(&["backup"])).await.unwrap();
    let after = site.backup("again").await.unwrap();
    for id in &ids {
        let content = |backup: &Backup| {
            backup
                .items
                .iter()
                .find(|item| (item.kind, item.name()) == *id)
                .unwrap()
                .content()
        };
        assert_eq!(content(&after), content(&before));
    }
    site.patch(Kind::ConfigMap, "rules", json!({"data": {"site.rules": "new"}}))
        .await;
    let restored = site.restore(site.sources(&["backup"])).await;
    assert_fails(restored, "ConfigMap/rules differs from the backup");
    let keep_existing = RestoreArgs {
        keep_existing: true,
        ..site.sources(&["backup"])
    };
    site.restore(keep_existing).await.unwrap();
    assert_eq!(
        site.get(Kind::ConfigMap, "rules").await["data"]["site.rules"],
        "new"
    );
    let finalizer = json!({"metadata": {"finalizers": ["example.com/test"]}});
    site.patch(Kind::ConfigMap, "rules", finalizer).await;
    let api = Kind::ConfigMap.api(&site.connected);
    api.delete("rules", &DeleteParams::default()).await.unwrap();
    let restored = site.restore(site.sources(&["backup"])).await;
    assert_fails(restored, "ConfigMap/rules is being deleted");
    site.lose(&ids).await;
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_without_a_permission_writes_nothing() {
    let mut site = Site::new().await;
    let mut kubeconfig = kube::config::Kubeconfig::read_from(site.args.kubeconfig.as_ref().unwrap()).unwrap();
    for user in &mut kubeconfig.auth_infos {
        user.auth_info.as_mut().unwrap().impersonate = Some("analyst".into());
    }
    let path = site.args.kubeconfig.insert(site.files.path().join("kubeconfig"));
    std::fs::write(path, json!(kubeconfig).to_string()).unwrap();
    assert_fails(site.backup("backup").await, "cannot list secrets");
    assert_eq!(site.files.path().read_dir().unwrap().count(), 1);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_installation_gets_the_key_before_it_adopts() {
    let mut site = Site::new().await;
    site.cluster.complete_capture("kept").await;
    site.backup("backup").await.unwrap();
    site.lose(&[(Kind::Secret, KEY), (Kind::ConfigMap, "trawl-config")])
        .await;
    site.install(json!({})).await;
    let new_key = site.cluster.config.signing.public_keys[0].clone();
    // This Deployment stands for the operator. It gets its pod once the real one has restarted.
    let labels = json!({"app.kubernetes.io/name": "trawl-operator"});
    let pod = json!({"nodeName": site.cluster.node, "containers": [{"name": "operator", "image": "localhost/operator"}],
        "volumes": [{"name": "config", "configMap": {"name": "trawl-config"}}]});
    let spec = json!({"replicas": 0, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    site.create(Kind::Deployment, "trawl-operator", json!({"spec": spec}))
        .await;
    let restarted = async |site: &Site| {
        site.get(Kind::Deployment, "trawl-operator").await["spec"]["template"]["metadata"]["annotations"]
            .clone()
    };

    let (cluster_args, args) = (site.args.clone(), site.sources(&["backup"]));
    let rollout = async {
        let annotations = wait::until("the restart", async || restarted(&site).await, Value::is_object).await;
        site.restart_operator().await;
        assert_eq!(site.holds().await, json!({}));
        site.patch(
            Kind::Deployment,
            "trawl-operator",
            json!({"spec": {"replicas": 1}}),
        )
        .await;
        let (pods, params) = (
            site.cluster.kubelet.pods(),
            ListParams::default().labels("app.kubernetes.io/name=trawl-operator"),
        );
        let pod = wait::until_some("the pod", async || pods.list(&params).await.ok()?.items.pop()).await;
        let ready =
            json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
        pods.patch_status(&pod.name_any(), &PatchParams::default(), &Patch::Merge(ready))
            .await
            .unwrap();
        Ok(annotations)
    };
    let ((), annotations) = tokio::try_join!(restore::run(&cluster_args, &args), rollout).unwrap();
    assert_eq!(site.cluster.config.signing.public_keys, [PUBLIC_KEY, &new_key]);
    site.cluster.until_phase("kept", JobPhase::Completed).await;

    site.patch(Kind::Secret, KEY, json!({"data": null})).await;
    site.restart_operator().await;
    let rotated = site.get(Kind::Secret, KEY).await;
    site.restore(args).await.unwrap();
    assert_eq!(
        (site.get(Kind::Secret, KEY).await, restarted(&site).await),
        (rotated, annotations)
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn saved_archive_key_replaces_that_of_a_new_installation() {
    const SECRET: &str = "trawl-archive-key";
    let mut site = Site::new().await;
    let generate = async |site: &Site| {
        let (client, namespace) = (
            site.cluster.operator_client.clone(),
            site.cluster.namespace.clone(),
        );
        let operator = tokio::spawn(archive_key::maintain(client, namespace, Default::default()));
        let key = async || site.get(Kind::Secret, SECRET).await["data"]["key"].clone();
        let key = wait::until("the key", key, Value::is_string).await;
        operator.abort();
        key
    };
    let old = generate(&site).await;
    site.backup("backup").await.unwrap();
    site.lose(&[(Kind::Secret, SECRET)]).await;
    let new = generate(&site).await;
    let labels = json!({"app.kubernetes.io/name": "trawl-captured"});
    let pod = json!({"nodeSelector": {"no": "node"}, "containers": [{"name": "captured", "image": "localhost/captured"}],
        "volumes": [{"name": "archive-key", "secret": {"secretName": SECRET}}]});
    let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    site.create(Kind::DaemonSet, "trawl-captured", json!({"spec": spec}))
        .await;

    for _ in 0..2 {
        site.restore(site.sources(&["backup"])).await.unwrap();
        let data = site.get(Kind::Secret, SECRET).await["data"].take();
        assert_eq!(data["key"], old);
        assert_eq!(Vec::from_iter(data.as_object().unwrap().values()), [&old, &new]);
    }
    let daemons = site.get(Kind::DaemonSet, "trawl-captured").await;
    assert!(daemons["spec"]["template"]["metadata"]["annotations"].is_object());

    site.patch(Kind::Secret, SECRET, json!({"data": null})).await;
    assert_fails(
        site.backup("incomplete").await,
        "Secret/trawl-archive-key not found",
    );
    site.restart_operator().await;
    site.end().await;
}

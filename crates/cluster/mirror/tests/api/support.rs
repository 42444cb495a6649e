use std::fs::{self, File};

pub use anyhow::Result;
use k8s_openapi::api::core::v1::{ConfigMap, Event, Namespace, Secret};
use kube::{Api, Client, Resource, ResourceExt};
pub use serde_json::{Value, json};
use tempfile::TempDir;
pub use trawl_api::MirrorPhase::{Active, Degraded, Error};
pub use trawl_api::MirrorProvider::{MikroTikRouterOS7 as REST, MikroTikRouterOS7SSH as SSH};
use trawl_api::{MirrorPhase, MirrorProvider, PortMirror, PortMirrorStatus};
use trawl_fixtures::process::KillOnDrop;
pub use trawl_fixtures::wait;
use trawl_kube::apply::is_not_found;
use trawl_testbed::command::shell;
use trawl_testbed::gateway::audit_sink::Sink;
use trawl_testbed::gateway::{TestNamespace, new_namespace};
pub use trawl_testbed::routeros::*;

use crate::replica;
pub use crate::replica::{DEVICE_TIMEOUT, RESYNC, Timers};

pub const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy");

/// A namespace with a running trawl-mirror, and a switch whose Secrets are those of the samples.
///
/// A wait ends long before the default resync, so what it finds was caused by a watch or a retry.
pub struct Site {
    admin: Client,
    namespace: String,
    pub switch: StandIn,
    pub sink: Sink,
    pub replicas: Vec<KillOnDrop>,
    timers: Timers,
    pub directory: TempDir,
}

impl Site {
    pub async fn new(quirks: &[Quirk], seconds: &[(&str, u32)]) -> Result<Self> {
        Self::with_timers(Timers::Short, quirks, seconds).await
    }

    pub async fn with_timers(timers: Timers, quirks: &[Quirk], seconds: &[(&str, u32)]) -> Result<Self> {
        let TestNamespace {
            mut kubeconfig,
            admin,
            namespace,
        } = new_namespace().await;
        let directory = TempDir::new()?;
        kubeconfig.contexts[0].context.get_or_insert_default().namespace = Some(namespace.clone());
        kubeconfig.auth_infos[0]
            .auth_info
            .get_or_insert_default()
            .impersonate = Some(format!("system:serviceaccount:{namespace}:trawl-mirror"));
        fs::write(
            directory.path().join("kubeconfig"),
            serde_json::to_vec(&kubeconfig)?,
        )?;
        let switch = StandIn::start(&Options::new(Profile::Crs328, quirks), directory.path()).await?;
        let sink = Sink::start(directory.path(), "trawl-mirror").await;
        let mut site = Self {
            admin,
            namespace,
            switch,
            sink,
            replicas: Vec::new(),
            timers,
            directory,
        };
        site.kubectl(&format!(
            "create --filename={DEPLOY}/components/port-mirror/{{rbac,devices}}.yaml"
        ))
        .await?;
        for provider in [REST, SSH] {
            site.put_secret(site.secret(provider)).await?;
        }
        site.start("first", seconds)?;
        Ok(site)
    }

    /// Starts a replica. `seconds` overrides its [`RESYNC`] or [`DEVICE_TIMEOUT`], except with [`Timers::Default`].
    pub fn start(&mut self, identity: &str, seconds: &[(&str, u32)]) -> Result<()> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.directory.path().join("log"))?;
        let tls = self.sink.tls.to_string_lossy();
        let flags = [
            "--identity",
            identity,
            "--health-listen=127.0.0.1:0",
            "--log-level=trace",
            "--audit-url",
            &self.sink.url,
            "--audit-tls-dir",
            &tls,
        ];
        let mut command = replica::command(self.timers, &flags)?;
        command
            .env("KUBECONFIG", self.directory.path().join("kubeconfig"))
            .envs(
                seconds
                    .iter()
                    .map(|(timer, seconds)| (timer, seconds.to_string())),
            )
            .stdout(log.try_clone()?)
            .stderr(log);
        self.replicas.push(KillOnDrop::spawn(&mut command));
        Ok(())
    }

    /// With SIGKILL.
    pub fn kill(&mut self) {
        self.replicas.clear();
    }

    pub fn api<K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.admin.clone(), &self.namespace)
    }

    pub async fn kubectl(&self, arguments: &str) -> Result<String> {
        shell(&format!(
            r#""$TRAWL_KUBECTL" --kubeconfig "$TRAWL_TEST_KUBECONFIG" -n {} {arguments}"#,
            self.namespace
        ))
        .await
    }

    pub fn secret(&self, provider: MirrorProvider) -> Secret {
        self.switch.secret(secret_name(provider), provider)
    }

    pub async fn put_secret(&self, secret: Secret) -> Result<()> {
        trawl_kube::apply::apply::<Secret>(
            &self.api(),
            "test",
            secret.metadata.name.as_deref().unwrap_or_default(),
            &secret,
        )
        .await?;
        Ok(())
    }

    /// Applies a mirror of ether1 and ether2 to ether24, with these other fields.
    pub async fn apply(&self, name: &str, provider: MirrorProvider, fields: Value) -> Result<()> {
        let mut spec = json!({"provider": provider, "deviceRef": {"name": secret_name(provider)}, "sources": ["ether1", "ether2"], "target": "ether24"});
        fields
            .as_object()
            .into_iter()
            .flatten()
            .for_each(|(field, value)| spec[field] = value.clone());
        trawl_kube::apply::apply::<PortMirror>(
            &self.api(),
            "test",
            name,
            &PortMirror::new(name, serde_json::from_value(spec)?),
        )
        .await?;
        Ok(())
    }

    /// Applies the mirror `span`, and waits until it is Active.
    pub async fn activate(&self, provider: MirrorProvider) -> Result<PortMirrorStatus> {
        self.apply("span", provider, json!({})).await?;
        self.wait("span", Active, "").await
    }

    /// Waits for a current status with this phase, whose [`conditions`] have these words.
    pub async fn wait(&self, name: &str, phase: MirrorPhase, words: &str) -> Result<PortMirrorStatus> {
        let read = async || {
            let mirror: PortMirror = self.api().get(name).await?;
            self.switch
                .device()
                .keys
                .assert_not_in(&json!(mirror).to_string());
            let status = mirror
                .status
                .filter(|status| status.observed_generation == mirror.metadata.generation)
                .unwrap_or_default();
            Ok((conditions(&status), status))
        };
        let is_wanted = |found: &Result<(String, PortMirrorStatus)>| {
            found
                .as_ref()
                .is_ok_and(|(text, status)| status.phase == Some(phase) && text.contains(words))
        };
        Ok(
            wait::until(&format!("{name} is {phase}: {words}"), read, is_wanted)
                .await?
                .1,
        )
    }

    pub async fn wait_for_device(&self, what: &str, is_done: impl Fn(&Device) -> bool) {
        wait::until_true(what, async || is_done(&self.switch.device())).await;
    }

    /// Waits for an Event whose `type reason note` has these words.
    pub async fn wait_for_event(&self, words: &str) -> Result<()> {
        let read = async || {
            let events = self.api::<Event>().list(&Default::default()).await?;
            let line = |event: Event| {
                [event.type_, event.reason, event.message]
                    .map(Option::unwrap_or_default)
                    .join(" ")
            };
            anyhow::Ok(Vec::from_iter(events.into_iter().map(line)).join("\n"))
        };
        wait::until(words, read, |events| {
            events.as_ref().is_ok_and(|events| events.contains(words))
        })
        .await
        .map(drop)
    }

    pub async fn mirrors(&self) -> Result<Vec<PortMirror>> {
        Ok(self.api().list(&Default::default()).await?.items)
    }

    /// Deletes these mirrors if they exist, then waits until their finalizers are released.
    pub async fn delete(&self, names: &[&str]) -> Result<()> {
        for name in names {
            match self.api::<PortMirror>().delete(name, &Default::default()).await {
                Err(error) if is_not_found(&error) => {}
                deleted => drop(deleted?),
            }
        }
        for name in names {
            let read = async || self.api::<PortMirror>().get_opt(name).await;
            wait::until(&format!("{name} is gone"), read, |found| {
                matches!(found, Ok(None))
            })
            .await?;
        }
        Ok(())
    }

    /// Number of the change, action and decision of each record.
    pub fn ledger(&self) -> Vec<String> {
        let entries = self.sink.records().into_iter().map(|record| record.entry);
        entries
            .map(|entry| {
                format!(
                    "{} {} {}",
                    &entry.request_id[entry.resource.uid.len() + 1..],
                    entry.action,
                    entry.decision
                )
                .replace("portmirror.", "")
            })
            .collect()
    }

    /// Deletes all mirrors, which must leave the switch clean, and searches all output for secrets.
    pub async fn end(self) -> Result<()> {
        let names = Vec::from_iter(self.mirrors().await?.iter().map(ResourceExt::name_any));
        self.delete(&Vec::from_iter(names.iter().map(String::as_str)))
            .await?;
        assert_eq!(self.switch.device().export(), [""; 0]);
        let events = self.api::<Event>().list(&Default::default()).await?;
        let maps = self.api::<ConfigMap>().list(&Default::default()).await?;
        let objects = json!([events.items, maps.items]);
        assert!(self.log().contains("became the leader"));
        self.switch.device().keys.assert_not_in(&format!(
            "{objects} {} {:?}",
            self.log(),
            self.sink.records()
        ));
        Api::<Namespace>::all(self.admin.clone())
            .delete(&self.namespace, &Default::default())
            .await?;
        Ok(())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.kill();
        println!("{}", self.log());
    }
}

fn secret_name(provider: MirrorProvider) -> &'static str {
    if provider == REST {
        "lab-switch"
    } else {
        "core-switch"
    }
}

/// `Type=Status Reason: message` of each condition.
pub fn conditions(status: &PortMirrorStatus) -> String {
    status
        .conditions
        .iter()
        .map(|c| format!("{}={} {}: {}\n", c.type_, c.status, c.reason, c.message))
        .collect()
}

//! The cluster, user and context of a sensor in a kubeconfig. The kubeconfig is untyped, so that unknown fields are kept.

use serde_json::{Value, json};
use trawl_api::names::DEFAULT_NAMESPACE;

use super::Host;
use super::credential::Credential;

/// The extension that marks an entry as made by `trawlctl connect`, which replaces no others.
const MARK: &str = "trawl.cloud/connect";
/// The certificate of k3s always has this name, but not every address or DNS name that leads to the sensor. The CA is the
/// sensor's own. `localhost` would not do: that CA signs it for every node that joins.
const TLS_SERVER_NAME: &str = "kubernetes.default.svc";

pub struct Entries<'a> {
    pub name: &'a str,
    pub host: &'a Host,
    pub server: &'a str,
    /// Without one, a context keeps the namespace that it has.
    pub namespace: Option<&'a str>,
    pub credential: &'a Credential,
}

impl Entries<'_> {
    /// Adds or renews the entries, and selects the context.
    pub fn merge_into(&self, kubeconfig: &mut Value) -> Result<(), String> {
        check_name(kubeconfig, self.name, self.host)?;
        let Credential {
            ca, certificate, key, ..
        } = self.credential;
        let cluster = self.entry(kubeconfig, "cluster")?;
        cluster["server"] = json!(self.server);
        cluster["tls-server-name"] = json!(TLS_SERVER_NAME);
        cluster["certificate-authority-data"] = json!(ca);
        let user = self.entry(kubeconfig, "user")?;
        user["client-certificate-data"] = json!(certificate);
        user["client-key-data"] = json!(key);
        let context = self.entry(kubeconfig, "context")?;
        context["cluster"] = json!(self.name);
        context["user"] = json!(self.name);
        if self.namespace.is_some() || context["namespace"].is_null() {
            context["namespace"] = json!(self.namespace.unwrap_or(DEFAULT_NAMESPACE));
        }
        kubeconfig["current-context"] = json!(self.name);
        Ok(())
    }

    fn entry<'v>(&self, kubeconfig: &'v mut Value, kind: &str) -> Result<&'v mut Value, String> {
        let list = &mut kubeconfig[format!("{kind}s")];
        if list.is_null() {
            *list = json!([]);
        }
        let list = list
            .as_array_mut()
            .ok_or(format!("its field {kind}s is not a list"))?;
        let index = list
            .iter()
            .position(|entry| entry["name"] == self.name)
            .unwrap_or_else(|| {
                let mark = json!({"name": MARK, "extension": {"host": self.host.to_string()}});
                list.push(json!({"name": self.name, kind: {"extensions": [mark]}}));
                list.len() - 1
            });
        Ok(&mut list[index][kind])
    }
}

pub fn default_name(host: &Host) -> String {
    format!("trawl-{host}")
}

/// The body of a `cluster`, `user` or `context`.
pub fn find<'v>(kubeconfig: &'v Value, kind: &str, name: &str) -> Option<&'v Value> {
    let list = kubeconfig[format!("{kind}s")].as_array()?;
    Some(&list.iter().find(|entry| entry["name"] == name)?[kind])
}

/// The sensor that `trawlctl connect` made this entry for.
pub fn marked_host(entry: &Value) -> Option<Host> {
    let mark = entry["extensions"]
        .as_array()?
        .iter()
        .find(|extension| extension["name"] == MARK)?;
    Host::parse(mark["extension"]["host"].as_str()?).ok()
}

/// Fails if the name belongs to anything but this sensor.
pub fn check_name(kubeconfig: &Value, name: &str, host: &Host) -> Result<(), String> {
    let is_taken = |kind: &&str| {
        find(kubeconfig, kind, name).is_some_and(|entry| marked_host(entry).as_ref() != Some(host))
    };
    match ["context", "cluster", "user"].into_iter().find(is_taken) {
        Some(kind) => Err(format!(
            "it has a {kind} named {name} that was not made for {host}; choose another name with --context NAME"
        )),
        None => Ok(()),
    }
}

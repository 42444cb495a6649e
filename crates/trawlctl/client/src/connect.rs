//! The kubeconfig, read as kubectl reads it, or else the sensors of this machine; and the client made from either.

mod client;
pub mod local;
mod proxy;

use std::time::Duration;

use kube::client::RustlsTlsError;
use kube::config::{AuthInfo, ExecAuthCluster, ExecConfig, KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rustls::CertificateError;
use tokio::sync::OnceCell;
use trawl_api::names::DEFAULT_NAMESPACE;

use crate::cli::ClusterArgs;
use crate::{Failure, Platform};

pub use client::NoRetry;
pub use local::Local;
pub use proxy::Proxies;

/// A kubeconfig with the chosen context, or the sensors of this machine.
pub struct Cluster {
    local: Option<Local>,
    kubeconfig: Kubeconfig,
    pub context: String,
    pub namespace: String,
    pub proxies: Proxies,
    /// A connection on which nothing arrives for this long fails.
    pub read_timeout: Option<Duration>,
    client: OnceCell<Client>,
}

impl Cluster {
    /// Reads the kubeconfig without any network access.
    pub fn load(cluster_args: &ClusterArgs) -> Result<Self, Failure> {
        if let Some(local) = Local::find(cluster_args)? {
            return Ok(Self::of_sensors(local));
        }
        let kubeconfig = match &cluster_args.kubeconfig {
            Some(path) => Kubeconfig::read_from(path),
            None => Kubeconfig::read(),
        };
        let kubeconfig = kubeconfig.map_err(|error| {
            // Further lines quote the file, which holds secrets.
            let error = error.to_string();
            Failure::usage(format!(
                "no usable kubeconfig: {}",
                error.lines().next().unwrap_or_default()
            ))
            .hint("name one with --kubeconfig FILE, set KUBECONFIG, or put it at ~/.kube/config\n\
                   for a sensor on this machine, give --local, or --local=DIR with the output directory of trawl-standalone")
        })?;
        let context = cluster_args
            .context
            .clone()
            .or_else(|| kubeconfig.current_context.clone());
        let context = context.filter(|name| !name.is_empty()).ok_or_else(|| {
            Failure::usage("the kubeconfig has no current context").hint("choose one with --context NAME")
        })?;
        let named = kubeconfig
            .contexts
            .iter()
            .find(|named| named.name == context)
            .ok_or_else(|| {
                let known: Vec<&str> = kubeconfig
                    .contexts
                    .iter()
                    .map(|named| named.name.as_str())
                    .collect();
                Failure::usage(format!("the kubeconfig has no context named \"{context}\""))
                    .hint(format!("its contexts are: {}", known.join(", ")))
            })?;
        let of_context = named
            .context
            .as_ref()
            .and_then(|context| context.namespace.clone());
        let namespace = cluster_args
            .namespace
            .clone()
            .or(of_context)
            .unwrap_or_else(|| DEFAULT_NAMESPACE.into());
        let cluster = named.context.as_ref().and_then(|context| {
            let mut clusters = kubeconfig.clusters.iter();
            clusters
                .find(|named| named.name == context.cluster)?
                .cluster
                .as_ref()
        });
        Ok(Self {
            local: None,
            proxies: Proxies::new(cluster.and_then(|cluster| cluster.proxy_url.as_deref())),
            context,
            namespace,
            kubeconfig,
            read_timeout: None,
            client: OnceCell::new(),
        })
    }

    fn of_sensors(local: Local) -> Self {
        Self {
            local: Some(local),
            kubeconfig: Kubeconfig::default(),
            context: "this machine".into(),
            namespace: trawl_local::NAMESPACE.into(),
            proxies: Proxies::new(None),
            read_timeout: None,
            client: OnceCell::new(),
        }
    }

    /// The sensors of this machine, if they take the place of a cluster.
    pub fn local(&self) -> Option<&Local> {
        self.local.as_ref()
    }

    pub fn platform(&self) -> Platform {
        Local::platform(self.local())
    }

    pub async fn connect(&self) -> Result<Connected, Failure> {
        Ok(Connected {
            client: self.client().await?,
            namespace: self.namespace.clone(),
            local: self.local.clone(),
        })
    }

    /// A client of the API server. It is made once, because that may ask the user to log in.
    pub async fn client(&self) -> Result<Client, Failure> {
        self.client
            .get_or_try_init(|| self.new_client(None))
            .await
            .cloned()
    }

    /// Whether a user of the kubeconfig has this token.
    pub fn has_token(&self, token: &str) -> bool {
        let users = self.kubeconfig.auth_infos.iter();
        users
            .filter_map(|user| serde_json::to_value(&user.auth_info).ok())
            .any(|user| user["token"] == token)
    }

    /// A client whose only credential is `token`.
    pub async fn client_with_token(&self, token: &str) -> Result<Client, Failure> {
        let user = AuthInfo {
            token: Some(token.to_owned().into()),
            ..AuthInfo::default()
        };
        self.new_client(Some(user)).await
    }

    async fn new_client(&self, user: Option<AuthInfo>) -> Result<Client, Failure> {
        if let Some(local) = &self.local {
            return Ok(local.client());
        }
        crate::login::expiry::check(&self.kubeconfig, &self.context)?;
        let options = KubeConfigOptions {
            context: Some(self.context.clone()),
            ..KubeConfigOptions::default()
        };
        let config = Config::from_custom_kubeconfig(self.kubeconfig.clone(), &options).await;
        let mut config = config.map_err(|error| unusable(&error))?;
        config.auth_info = user.unwrap_or(config.auth_info);
        config.default_namespace.clone_from(&self.namespace);
        config.read_timeout = self.read_timeout.or(config.read_timeout);
        let proxy = self.proxies.for_url(&config.cluster_url)?;
        // This runs the exec plugin, which may wait for a login.
        tokio::task::block_in_place(|| client::new(&config, proxy.as_ref()))
            .map_err(|error| client_failure(&error))
    }

    /// The exec plugin of the context's user, with the cluster if `provideClusterInfo` is set.
    pub fn exec_plugin(&self) -> Option<ExecConfig> {
        let config = &self.kubeconfig;
        let context = config
            .contexts
            .iter()
            .find(|named| named.name == self.context)?
            .context
            .as_ref()?;
        let user = context.user.as_ref()?;
        let named = config.auth_infos.iter().find(|named| &named.name == user)?;
        let mut exec = named.auth_info.as_ref()?.exec.clone()?;
        if exec.provide_cluster_info {
            let named = config
                .clusters
                .iter()
                .find(|named| named.name == context.cluster)?;
            exec.cluster = ExecAuthCluster::try_from(named.cluster.as_ref()?).ok();
        }
        Some(exec)
    }
}

fn unusable(error: &dyn std::error::Error) -> Failure {
    Failure::usage(format!("the kubeconfig cannot be used: {error}"))
}

/// kube blames the private key for every problem of the client certificate.
fn is_version_1_certificate(error: &kube::Error) -> bool {
    let kube::Error::RustlsTls(RustlsTlsError::InvalidPrivateKey(cause)) = error else {
        return false;
    };
    let rustls::Error::InvalidCertificate(CertificateError::Other(cause)) = cause else {
        return false;
    };
    matches!(
        cause.0.downcast_ref(),
        Some(webpki::Error::UnsupportedCertVersion)
    )
}

fn client_failure(error: &kube::Error) -> Failure {
    if is_version_1_certificate(error) {
        return Failure::usage(
            "the kubeconfig cannot be used: it has a certificate of X.509 version 1, and trawlctl needs version 3",
        )
        .hint(
            "have the certificate signed again with an extension, for the same key: by a CertificateSigningRequest, \
             or with openssl x509 -req -extfile <(echo extendedKeyUsage=clientAuth)",
        );
    }
    unusable(error)
}

/// A client of the API server, and the namespace of Trawl.
pub struct Connected {
    pub client: Client,
    pub namespace: String,
    /// The sensors of this machine, if they take the place of a cluster.
    pub local: Option<Local>,
}

impl Connected {
    pub fn platform(&self) -> Platform {
        Local::platform(self.local.as_ref())
    }

    /// The start of a command in a hint, such as `trawlctl -n trawl-system`.
    pub fn command_prefix(&self) -> String {
        match &self.local {
            Some(local) => local.command_prefix(),
            None => format!("trawlctl -n {}", self.namespace),
        }
    }

    /// Where objects are looked for, such as `in namespace trawl-system`.
    pub fn location(&self) -> String {
        match self.platform() {
            Platform::Cluster => format!("in namespace {}", self.namespace),
            Platform::Machine => "on this machine".into(),
        }
    }
}

/// Loads the kubeconfig and connects.
pub async fn connect(cluster_args: &ClusterArgs) -> Result<Connected, Failure> {
    Cluster::load(cluster_args)?.connect().await
}

/// Refuses a command that the sensors of this machine cannot serve. `instead` says what to do on one machine.
pub fn require_cluster(cluster_args: &ClusterArgs, command: &str, instead: &str) -> Result<(), Failure> {
    match Local::find(cluster_args) {
        Ok(None) => Ok(()),
        _ => Err(Failure::usage(format!(
            "{command} needs a cluster, and trawlctl is using the sensor of this machine"
        ))
        .hint(instead)),
    }
}

/// An error of the API server as a failure that begins with `what`.
pub fn api_failure(what: &str, namespace: &str, error: &kube::Error) -> Failure {
    if let Some(message) = local::refusal_in(error) {
        return Failure::new(format!("{what}: {message}"));
    }
    match error {
        kube::Error::Api(status) => {
            let failure = Failure::new(format!("{what}: {}", status.message));
            if let (400..500, Some(advice)) = (status.code, crate::roles::advice(&status.message)) {
                return failure
                    .missing_role()
                    .hint(format!("{advice}, in namespace {namespace}"));
            }
            match status.code {
                401 => failure.hint("the API server did not accept your credentials; check the kubeconfig"),
                403 => failure.hint("ask the administrator, or choose another namespace with -n or --context"),
                404 => failure.hint(format!("namespace: {namespace}; choose another with -n NAME")),
                500..600 => failure.hint(
                    "the admission webhook failed and nothing was changed; try again, and check that trawl-operator \
                     runs: kubectl get pods -A -l app.kubernetes.io/name=trawl-operator",
                ),
                _ => failure,
            }
        }
        other => Failure::new(format!("{what}: {}", causes(other)))
            .hint("is the cluster reachable? try: kubectl version; choose another with --context NAME"),
    }
}

/// An error with its causes, each once.
pub fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let words = cause.to_string();
        if !text.contains(&words) {
            text = format!("{text}: {words}");
        }
        next = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::crypto::ring::default_provider;
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::{ClientConfig, RootCertStore};

    use super::*;

    /// The error that kube makes of this certificate and key.
    fn error_of(certificate: Vec<u8>, key: &rcgen::KeyPair) -> kube::Error {
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap();
        let key = PrivatePkcs8KeyDer::from(key.serialize_der());
        let config = builder
            .with_root_certificates(RootCertStore::empty())
            .with_client_auth_cert(vec![certificate.into()], key.into());
        kube::Error::RustlsTls(RustlsTlsError::InvalidPrivateKey(config.unwrap_err()))
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn cluster_in_a_namespace_named_local_stays_a_cluster() {
        let _ = default_provider().install_default();
        let directory = tempfile::tempdir().unwrap();
        let kubeconfig = serde_json::json!({
            "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "namespace": "local"}}],
            "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:1"}}],
        });
        let path = directory.path().join("config");
        std::fs::write(&path, kubeconfig.to_string()).unwrap();
        let args = ClusterArgs {
            kubeconfig: Some(path),
            ..ClusterArgs::default()
        };
        let cluster = connect(&args).await.unwrap();
        assert_eq!(cluster.platform(), Platform::Cluster);
        assert_eq!(cluster.command_prefix(), "trawlctl -n local");
        assert_eq!(cluster.location(), "in namespace local");
    }

    #[test]
    fn version_1_certificate_is_not_taken_for_a_wrong_key() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut der = rcgen::CertificateParams::default()
            .self_signed(&key)
            .unwrap()
            .der()
            .to_vec();
        let other_key = rcgen::KeyPair::generate().unwrap();
        assert!(!is_version_1_certificate(&error_of(der.clone(), &other_key)));

        // The first signed field is the version, counted from 0.
        let version = der
            .windows(5)
            .position(|field| field == [0xa0, 3, 2, 1, 2])
            .unwrap();
        der[version + 4] = 0;
        assert!(is_version_1_certificate(&error_of(der, &key)));
    }
}

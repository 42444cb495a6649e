//! A stand-in for a MikroTik switch: one [`Device`] behind REST and SSH. See `docs/contributing/routeros-stand-in.md`.
//!
//! It shares no code with the drivers, so that it cannot share their mistakes.

mod console;
mod device;
mod fault;
mod keys;
mod links;
mod options;
mod profile;
mod rest;
mod ssh;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use trawl_api::MirrorProvider;

pub use device::{BRIDGE_PORT, Device, PORT, RULE, Route, SWITCH};
pub use fault::{Fault, Trigger};
pub use keys::Keys;
pub use options::{Options, Quirk};
pub use profile::Profile;

/// The only user.
pub const USERNAME: &str = "trawl";
/// The default of `/ip/service`.
const MAX_SESSIONS: usize = 20;

type Shared = Arc<Mutex<Device>>;

/// Serves until it is dropped.
pub struct StandIn {
    pub rest: SocketAddr,
    pub ssh: SocketAddr,
    device: Shared,
    _servers: JoinSet<()>,
}

impl StandIn {
    /// Keeps its keys in `directory`.
    pub async fn start(options: &Options, directory: &Path) -> Result<Self> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let rest = TcpListener::bind((options.address, options.rest_port))
            .await
            .context("--address, --rest-port")?;
        let ssh = TcpListener::bind((options.address, options.ssh_port))
            .await
            .context("--ssh-port")?;
        let device = Arc::new(Mutex::new(Device::new(
            options,
            Keys::load_or_create(options, directory)?,
        )?));
        let (rest_address, ssh_address, mut servers) =
            (rest.local_addr()?, ssh.local_addr()?, JoinSet::new());
        servers.spawn(accept(rest, device.clone(), rest::serve));
        servers.spawn(accept(ssh, device.clone(), ssh::serve));
        Ok(Self {
            rest: rest_address,
            ssh: ssh_address,
            device,
            _servers: servers,
        })
    }

    pub fn device(&self) -> MutexGuard<'_, Device> {
        self.device.lock()
    }

    /// The keys of a Secret that leads to this device.
    pub fn credential(&self, provider: MirrorProvider) -> BTreeMap<String, String> {
        let device = self.device();
        let keys = &device.keys;
        let password = ("password", keys.password.as_str());
        let (address, trust, login) = match provider {
            MirrorProvider::MikroTikRouterOS7 => (self.rest, ("ca.crt", &*keys.ca), password),
            MirrorProvider::MikroTikRouterOS7SSH => {
                let login = if device.has(Quirk::NoUserKey) {
                    password
                } else {
                    ("sshPrivateKey", &*keys.user_key)
                };
                (self.ssh, ("sshHostKey", &*keys.public_host_key), login)
            }
        };
        [
            ("address", &*address.to_string()),
            ("username", USERNAME),
            trust,
            login,
        ]
        .map(|(key, value)| (key.into(), value.into()))
        .into()
    }

    /// A `List` with the Secrets that the two samples name.
    pub fn sample_secrets(&self) -> serde_json::Value {
        let secrets = [
            self.secret("lab-switch", MirrorProvider::MikroTikRouterOS7),
            self.secret("core-switch", MirrorProvider::MikroTikRouterOS7SSH),
        ];
        serde_json::json!({"apiVersion": "v1", "kind": "List", "items": secrets})
    }

    pub fn secret(&self, name: &str, provider: MirrorProvider) -> Secret {
        let metadata = ObjectMeta {
            name: Some(name.into()),
            ..ObjectMeta::default()
        };
        Secret {
            metadata,
            string_data: Some(self.credential(provider)),
            ..Secret::default()
        }
    }
}

async fn accept<F: Future<Output = Result<()>> + Send + 'static>(
    listener: TcpListener,
    device: Shared,
    serve: fn(TcpStream, Shared) -> F,
) {
    let mut sessions = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while sessions.try_join_next().is_some() {}
        let mut state = device.lock();
        state.connections += 1;
        if !state.has(Quirk::Offline) && sessions.len() < MAX_SESSIONS && stream.set_nodelay(true).is_ok() {
            sessions.spawn(serve(stream, device.clone()));
        }
    }
}

//! A real Hubble Relay with one node, by `dev/hubble`.

use anyhow::Result;
use serde_json::{Value, json};
use trawl_api::DropPoint;

use crate::cluster::var;
use crate::command::{shell, shell_outliving_step};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev/hubble");
/// The port of the datagrams that are reported as denied.
pub const DENIED_PORT: u16 = 7022;

pub struct TestHubble {
    name: String,
    pub address: String,
    is_own: bool,
}

impl TestHubble {
    /// The one of the installation.
    pub fn from_env() -> Result<Self> {
        Ok(Self {
            name: var("HUBBLE_NAME")?,
            address: var("HUBBLE_ADDRESS")?,
            is_own: false,
        })
    }

    /// One that ends when it is dropped. Tests that run side by side have different numbers.
    pub async fn start(number: u8) -> Result<Self> {
        Self::start_with(number, "").await
    }

    /// The same with options of `dev/hubble up`.
    pub async fn start_with(number: u8, options: &str) -> Result<Self> {
        let new = Self {
            name: format!("relay{number}"),
            address: format!("127.42.45.{number}"),
            is_own: true,
        };
        new.run(&format!("up --address {} {options}", new.address))
            .await?;
        Ok(new)
    }

    /// Runs a command of the script, such as `kill relay` or `up`.
    pub async fn run(&self, command: &str) -> Result<String> {
        let script = format!("{SCRIPT} {command} --name {}", self.name);
        if self.is_own {
            shell(&script).await
        } else {
            shell_outliving_step(&script).await
        }
    }

    /// Has the node report `count` frames of [`crate::policy::frame_from`] as denied.
    pub async fn deny(&self, source_port: u16, count: u32, point: DropPoint) -> Result<()> {
        let (from_pod, to_pod) = (point != DropPoint::Ingress, point != DropPoint::Egress);
        let source = json!({"address": format!("10.9.0.1:{source_port}"), "namespace": "default", "id": u8::from(from_pod)});
        let destination = json!({"address": format!("10.9.0.2:{DENIED_PORT}"), "id": 2 * u8::from(to_pod)});
        self.report(json!({"count": count, "source": source, "destination": destination}))
            .await
    }

    /// Fills the node's ring with drops from outside the cluster.
    pub async fn overwrite_ring(&self) -> Result<()> {
        let outside = json!({"address": "192.0.2.9:9"});
        self.report(json!({"count": 2100, "source": outside, "destination": outside}))
            .await
    }

    pub async fn report(&self, report: Value) -> Result<()> {
        shell(&format!(
            "curl -fsS --noproxy '*' http://{}:4246 -d '{report}'",
            self.address
        ))
        .await
        .map(drop)
    }
}

impl Drop for TestHubble {
    fn drop(&mut self) {
        if self.is_own {
            let _ = std::process::Command::new(SCRIPT)
                .args(["down", "--name", &self.name])
                .output();
        }
    }
}

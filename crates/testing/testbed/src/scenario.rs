//! What the tests on virtual machines check, in `vm-tests/`. A scenario uses Trawl as a person would: by its programs,
//! which must be in `PATH`.

mod capture;
mod cluster;
mod image;

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, Subcommand};
use trawl_fixtures::wait::Wait;

use crate::command::shell;

/// Long enough for a machine that is emulated.
const TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Subcommand)]
pub enum Scenario {
    /// On a sensor: captured keeps numbered packets in its history, and survives a kill
    Capture {
        #[command(flatten)]
        link: MirrorLink,
        /// The mode that captured must have proved, such as zero-copy
        #[arg(long)]
        mode: Option<String>,
        /// The history on disk must have the packets too
        #[arg(long)]
        disk_history: bool,
    },
    /// On a flashed sensor: this version has booted from a verified slot, and no unit has failed
    Booted {
        #[arg(long)]
        version: String,
        /// A version that must have used up its tries
        #[arg(long, value_name = "VERSION")]
        rolled_back: Option<String>,
    },
    /// On a flashed sensor: an update installs this version in the other slot
    Update {
        #[arg(long, value_name = "VERSION")]
        to: String,
    },
    /// With KUBECONFIG: PortMirrors configure, repair and revert a stand-in switch over REST and SSH
    Mirror {
        #[command(flatten)]
        switch: SwitchAddress,
    },
    /// With KUBECONFIG: an alert of Suricata becomes a capture of the packets before it
    Policy {
        #[command(flatten)]
        sensor: Sensor,
    },
    /// With KUBECONFIG: a PortMirror brings an alert from a stand-in switch to an appliance, and its capture to an analyst
    EndToEnd {
        #[command(flatten)]
        sensor: Sensor,
        #[command(flatten)]
        switch: SwitchAddress,
        /// Interface of this machine on which numbered packets arrive all the time
        #[arg(long, value_name = "IF")]
        source: String,
    },
}

#[derive(Args)]
pub struct MirrorLink {
    /// Mirror interface of the sensor
    #[arg(long, value_name = "IF")]
    interface: String,
    /// Interface of this machine that is connected to it
    #[arg(long, value_name = "IF")]
    cable: String,
}

#[derive(Args)]
pub struct Sensor {
    /// Name of the sensor's node
    #[arg(long)]
    node: String,
    #[command(flatten)]
    link: MirrorLink,
}

#[derive(Args)]
pub struct SwitchAddress {
    /// Address of this machine that pods reach; the switch listens on its ports 443 and 22
    #[arg(long)]
    address: IpAddr,
}

impl Scenario {
    pub async fn run(self) -> Result<()> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        match self {
            Self::Capture {
                link,
                mode,
                disk_history,
            } => capture::run(&link, mode.as_deref(), disk_history).await,
            Self::Booted { version, rolled_back } => image::booted(&version, rolled_back.as_deref()).await,
            Self::Update { to } => image::update(&to).await,
            Self::Mirror { switch } => cluster::mirror(switch.address).await,
            Self::Policy { sensor } => cluster::policy(&sensor).await,
            Self::EndToEnd {
                sensor,
                switch,
                source,
            } => cluster::end_to_end(&sensor, switch.address, &source).await,
        }
    }
}

/// Prints `what` if it holds, and fails with what was `found` otherwise.
fn check(what: &str, holds: bool, found: impl std::fmt::Debug) -> Result<()> {
    anyhow::ensure!(holds, "check failed: {what}; found {found:?}");
    println!("ok   {what}");
    Ok(())
}

/// Repeats a script until it succeeds, and returns its output.
async fn eventually(what: &str, script: &str) -> Result<String> {
    // Seldom, because the programs of the script take the CPU from what it waits for.
    let wait = Wait::new(what).within(TIMEOUT).every(Duration::from_secs(2));
    let output = wait.until(async || shell(script).await, Result::is_ok).await??;
    println!("ok   {what}");
    Ok(output)
}

impl MirrorLink {
    /// Brings the cable up, without packets of its own.
    async fn connect(&self) -> Result<()> {
        let cable = &self.cable;
        shell(&format!(
            "echo 1 >/proc/sys/net/ipv6/conf/{cable}/disable_ipv6 || true; ip link set {cable} up"
        ))
        .await
        .map(drop)
    }
}

async fn send_numbered(interface: &str, stream: u16, count: u32) -> Result<()> {
    let script = format!(
        "trawl-traffic send -i {interface} --sender packet --qdisc --stream {stream} --count {count} --rate 400 --size 60,512,1514"
    );
    shell(&script).await.map(drop)
}

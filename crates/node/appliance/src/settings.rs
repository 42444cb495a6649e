//! What `nixos-modules/first-boot.nix` says about the system.

use std::path::PathBuf;

use anyhow::Context;
use serde::Deserialize;

use crate::configuration::{Configuration, Mode};

const PATH: &str = "/etc/trawl/appliance.json";
const SOFTWARE_PATH: &str = "/etc/trawl/software.json";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Settings {
    /// Where `trawl.json` is.
    pub file: PathBuf,
    /// Names, which may end in `*`.
    pub mirror_interfaces: Vec<String>,
    /// The memory limit of captured, if it may grow with the machine.
    pub least_captured_memory_mib: Option<u64>,
    #[serde(default)]
    pub reserved: Reserved,
    /// `None` without k3s.
    pub mode: Option<Mode>,
    /// `None` on a machine that was not flashed.
    pub image: Option<Image>,
    /// Whether a `trawl.json` on a USB stick may replace the file.
    #[serde(default)]
    pub accepts_usb: bool,
    /// The `PATH` of the programs that this one runs.
    pub search_path: Option<String>,
    /// The text of `software.json`. `None` without k3s, where there are no analyzers.
    #[serde(skip)]
    pub software: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Image {
    pub id: String,
    pub version: String,
    pub min_disk_gib: u64,
    pub update_url: Option<String>,
    pub update_keyring: Option<PathBuf>,
    pub reboots_after_update: bool,
    pub sysupdate: PathBuf,
}

/// What the kubelet keeps from pods for captured, unless the sizing changes it.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reserved {
    pub memory_mib: u64,
    pub millicores: u64,
}

impl Image {
    /// The server of updates: that of `trawl.json`, or else that of the image.
    pub fn update_server<'a>(&'a self, file: Option<&'a Configuration>) -> Option<&'a str> {
        file.and_then(|file| file.update.url.as_deref())
            .or(self.update_url.as_deref())
    }

    pub fn has_update_key(&self, file: Option<&Configuration>) -> bool {
        self.update_keyring.is_some() || file.is_some_and(|file| file.update.key.is_some())
    }
}

impl Settings {
    pub fn load() -> anyhow::Result<Self> {
        let bytes =
            std::fs::read(PATH).with_context(|| format!("this command runs on an appliance only: {PATH}"))?;
        let mut settings: Self = serde_json::from_slice(&bytes).context(PATH)?;
        // The status reports a missing file as invalid. It must not stop the other commands.
        settings.software = settings
            .mode
            .map(|_| std::fs::read_to_string(SOFTWARE_PATH).unwrap_or_default());
        Ok(settings)
    }

    pub fn is_embedded(&self) -> bool {
        self.mode == Some(Mode::Embedded)
    }

    pub fn image(&self) -> anyhow::Result<&Image> {
        self.image
            .as_ref()
            .context("this machine does not run from an image, so it has no slots")
    }
}

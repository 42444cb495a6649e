//! The configuration, status and rollback of a sensor that is flashed. The units of `nixos-modules/` run it.
//!
//! | module | what it does |
//! |---|---|
//! | `configuration`, `token` | parse `trawl.json` |
//! | `configure` | writes the files of networkd, k3s and sshd from it |
//! | `facts`, `cluster`, `deployments`, `boot_entries` | observe the machine, its cluster and its versions |
//! | `checks` | says what these facts mean, and what to do |
//! | `console` | prints that whenever it changes |
//! | `update` | reboots into a new version, verifies it, and rolls back |
#![forbid(unsafe_code)]

mod boot_entries;
mod checks;
mod cluster;
pub mod configuration;
mod configure;
mod console;
mod deployments;
mod facts;
mod settings;
mod token;
mod update;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Parser;

use crate::configuration::{Configuration, Mode};
use crate::settings::Settings;

/// Configures and reports on a Trawl appliance. More: docs/appliance.md
#[derive(Debug, Parser)]
#[command(name = "trawl-appliance", version)]
pub enum Cli {
    /// Check a trawl.json before you copy it to a sensor; runs on any machine
    #[command(after_help = "Example:\n  trawl-appliance check /media/TRAWL-CONF/trawl.json --mode embedded")]
    Check {
        /// The file
        file: PathBuf,
        /// The kind of image that it is for
        #[arg(long, value_enum)]
        mode: Mode,
    },
    /// Print what works on this sensor, and what to do about the rest; exits with 1 if there is a problem
    Status,
    /// Mark the running version as bad, and reboot into the one in the other slot
    RollBack {
        /// Mark this version instead, after you have chosen the good one in the boot menu
        #[arg(long, value_name = "VERSION")]
        from: Option<String>,
    },
    /// For systemd: apply trawl.json
    Configure,
    /// For systemd: print the status on all consoles whenever it changes
    Console,
    /// For systemd: note which checks pass now, because a new version must pass them too
    SaveBaseline,
    /// For systemd: reboot into a new version, once, two minutes after the last capture or after an hour
    Reboot,
    /// For systemd: wait until a new version passes its checks
    VerifyBoot {
        /// How long to wait
        #[arg(long)]
        seconds: u64,
    },
}

impl Cli {
    /// Runs the command.
    ///
    /// # Errors
    /// A message for the terminal or the journal.
    pub async fn run(self) -> anyhow::Result<ExitCode> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        match self {
            Self::Check { file, mode } => {
                let bytes = configuration::read(&file).with_context(|| file.display().to_string())?;
                Configuration::parse(&bytes, Some(mode))
                    .map_err(|problems| anyhow!(problems.join("\n  ")))?;
                println!("{} is valid", file.display());
            }
            Self::Status => {
                let checks = checks::run(&Settings::load()?).await;
                print!("{}", console::render(&checks));
                return Ok(ExitCode::from(u8::from(checks.iter().any(|check| !check.is_ok))));
            }
            Self::RollBack { from } => update::roll_back(&Settings::load()?, from.as_deref())?,
            Self::Configure => configure::run(&Settings::load()?)?,
            Self::Console => console::run(&Settings::load()?).await,
            Self::SaveBaseline => update::save_baseline(&Settings::load()?).await?,
            Self::Reboot => update::reboot_into_new_version(&Settings::load()?).await?,
            Self::VerifyBoot { seconds } => {
                update::verify_boot(&Settings::load()?, Duration::from_secs(seconds)).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

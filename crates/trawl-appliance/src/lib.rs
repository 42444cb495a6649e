//! The configuration, status and rollback of a sensor that is flashed. The units of `nixos-modules/` run it.
//!
//! | module | what it does |
//! |---|---|
//! | `configuration`, `token` | parse `trawl.json` |
//! | `configure`, `installation` | write the files of networkd, k3s, sshd and the embedded installation from it |
//! | `usb` | takes a corrected one from a stick |
//! | `facts`, `cluster`, `credentials`, `objects`, `boot_entries`, `notes` | observe the machine, its cluster and its versions |
//! | `checks` | says what these facts mean, and what to do |
//! | `console` | prints that whenever it changes |
//! | `new_version`, `update` | write a new version, reboot into it, verify it, and roll back |
//! | `disks`, `install`, `data_disk`, `reset` | choose and write disks |
//! | `backup`, `restore`, `rules` | carry files to and from a sensor |
//! | `files`, `programs`, `settings`, `state` | are what the others share |
#![forbid(unsafe_code)]

mod backup;
mod boot_entries;
mod checks;
mod cluster;
pub mod configuration;
mod configure;
mod console;
mod credentials;
mod data_disk;
mod disks;
mod facts;
mod files;
mod install;
mod installation;
mod new_version;
mod notes;
mod objects;
mod programs;
mod reset;
mod restore;
mod rules;
mod settings;
mod state;
mod token;
mod update;
mod usb;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Parser;

use crate::configuration::{Configuration, Mode};
use crate::install::Erase;
pub use crate::restore::unpack as unpack_backup;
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
    /// Copy this system and its trawl.json to another disk, from which the machine can then boot
    #[command(after_help = "Example:\n  trawl-appliance install /dev/nvme0n1")]
    Install {
        /// The whole disk
        disk: PathBuf,
        /// Erase the disk even if it has data
        #[arg(long)]
        overwrite: bool,
    },
    /// Install a signed new version in the other slot
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance update --from - <update.tar")]
    Update {
        /// A directory that images/publish has filled, a tar archive of one, or - for the standard input. Without it, the
        /// server of updates
        #[arg(long, value_name = "PATH")]
        from: Option<PathBuf>,
    },
    /// Replace the rules of a sensor that takes them from a file
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance rules - <emerging.rules.tar.gz")]
    Rules {
        /// A file of rules, a tar or tar.gz with *.rules, or - for the standard input
        file: PathBuf,
    },
    /// Save the captures, ledger, keys and cluster of an embedded sensor in a tar archive
    #[command(after_help = "Example:\n  (umask 077; ssh root@SENSOR trawl-appliance backup - >backup.tar)")]
    Backup {
        /// A file that does not exist yet, or - for the standard output
        file: PathBuf,
    },
    /// Verify a backup, and reboot with it in place of the cluster, ledger and keys of this sensor
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance restore - <backup.tar")]
    Restore {
        /// The backup, or - for the standard input
        file: PathBuf,
        /// Delete the captures that this sensor has
        #[arg(long)]
        replace: bool,
    },
    /// Erase the captures, history, ledger, keys and cluster of this sensor, and reboot; trawl.json stays
    #[command(after_help = "Example:\n  trawl-appliance reset sensor-1")]
    Reset {
        /// The name of this sensor, to show that you mean it
        name: String,
    },
    /// For systemd: apply trawl.json
    Configure,
    /// For systemd: mount the data disk of trawl.json, and finish a restore
    PrepareStorage,
    /// For systemd: install on the disk that trawl.json names, and turn the machine off
    AutoInstall,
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
                Configuration::check(&bytes, Some(mode))
                    .map_err(|problems| anyhow!(problems.join("\n  ")))?;
                println!("{} is valid", file.display());
            }
            Self::Status => {
                let checks = checks::run(&Settings::load()?).await;
                print!("{}", console::render(&checks));
                return Ok(ExitCode::from(u8::from(checks.iter().any(|check| !check.is_ok))));
            }
            Self::RollBack { from } => update::roll_back(&Settings::load()?, from.as_deref())?,
            Self::Install { disk, overwrite } => {
                let erase = if overwrite {
                    Erase::Anything
                } else {
                    Erase::Nothing
                };
                println!("{}", install::run(&Settings::load()?, &disk, erase)?);
            }
            Self::Update { from: None } => new_version::from_server(&Settings::load()?).await?,
            Self::Update { from: Some(path) } => new_version::from_file(&Settings::load()?, &path).await?,
            Self::Rules { file } => rules::run(&Settings::load()?, &file)?,
            Self::Backup { file } => backup::run(&Settings::load()?, &file)?,
            Self::Restore { file, replace } => restore::run(&Settings::load()?, &file, replace)?,
            Self::Reset { name } => reset::run(&Settings::load()?, &name)?,
            Self::PrepareStorage => {
                data_disk::prepare(&Settings::load()?)?;
                restore::finish_captures();
            }
            Self::AutoInstall => install::as_configured(&Settings::load()?)?,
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

//! The configuration, status and rollback of a sensor that is flashed. The units of `nixos-modules/` run it.
//!
//! | module | what it does |
//! |---|---|
//! | `configuration`, `token` | parse `trawl.json` |
//! | `configure`, `installation` | write the files of networkd, k3s, sshd and the embedded installation from it |
//! | `sizing` | divides the machine among the capture daemon and the analyzers |
//! | `firewall` | opens the ports that it lists |
//! | `usb` | takes a corrected one from a stick |
//! | `facts`, `cluster`, `credentials`, `objects`, `boot_entries`, `notes` | observe the machine, its cluster and its versions |
//! | `checks` | says what these facts mean, and what to do |
//! | `console` | prints that whenever it changes |
//! | `new_version`, `reboot`, `update`, `baseline` | write a new version, reboot into it, verify it, and roll back |
//! | `disks`, `install`, `data_disk`, `reset` | choose and write disks |
//! | `backup`, `restore`, `archive_key`, `rules` | carry files to and from a sensor |
//! | `observations` | keeps the days of the search engine through a wrong clock |
//! | `applied`, `files`, `programs`, `settings`, `state` | are what the others share |
#![forbid(unsafe_code)]

mod applied;
mod archive_key;
mod backup;
mod baseline;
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
mod firewall;
mod install;
mod installation;
mod new_version;
mod notes;
mod objects;
mod programs;
mod reboot;
mod reset;
mod restore;
mod rules;
mod settings;
mod sizing;
mod state;
mod token;
mod update;
mod usb;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Parser;

use crate::checks::{Level, LinkMonitors};
use crate::configuration::{Configuration, Mode};
pub use crate::console::coverage_lines;
use crate::install::Erase;
pub use crate::restore::unpack as unpack_backup;
use crate::settings::Settings;

/// Configure, update and back up a Trawl appliance, and show its status. See docs/install/appliance.md
#[derive(Debug, Parser)]
#[command(name = "trawl-appliance", version)]
pub enum Cli {
    /// Validate a trawl.json before you copy it to a sensor; runs on any machine
    #[command(after_help = "Example:\n  trawl-appliance check /media/TRAWL-CONF/trawl.json --mode embedded")]
    Check {
        /// The trawl.json to validate
        file: PathBuf,
        /// Mode of the image that will use the file
        #[arg(long, value_enum)]
        mode: Mode,
    },
    /// Print the status checks of this sensor, with a remedy for each problem; exits with 1 if there is a problem
    Status,
    /// Mark the running version as bad, and reboot into the other installed version
    RollBack {
        /// Mark this version as bad instead of the running one; use it after you have chosen the good version in the
        /// boot menu
        #[arg(long, value_name = "VERSION")]
        from: Option<String>,
    },
    /// Copy this system and its trawl.json to another disk, from which the machine can then boot
    #[command(after_help = "Example:\n  trawl-appliance install /dev/nvme0n1")]
    Install {
        /// Target disk, such as /dev/nvme0n1; not a partition
        disk: PathBuf,
        /// Erase the disk even if it contains data
        #[arg(long)]
        overwrite: bool,
    },
    /// Install a signed update beside the running version
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance update --from - <update.tar")]
    Update {
        /// Directory written by images/publish, a tar archive of that directory, or - for standard input. Default:
        /// download from the configured update server
        #[arg(long, value_name = "PATH")]
        from: Option<PathBuf>,
    },
    /// Replace the Suricata rules of a sensor whose rules.source is "file"
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance rules - <emerging.rules.tar.gz")]
    Rules {
        /// Rule file, tar or tar.gz archive with *.rules files, or - for standard input
        file: PathBuf,
    },
    /// Write the captures, audit ledger, keys and cluster state of an embedded sensor to an unencrypted tar archive
    #[command(after_help = "Example:\n  (umask 077; ssh root@SENSOR trawl-appliance backup - >backup.tar)")]
    Backup {
        /// Archive to create, which must not exist, or - for standard output
        file: PathBuf,
    },
    /// Verify a backup, replace the cluster state, audit ledger and keys of this sensor with it, and reboot
    #[command(after_help = "Example:\n  ssh root@SENSOR trawl-appliance restore - <backup.tar")]
    Restore {
        /// Backup archive, or - for standard input
        file: PathBuf,
        /// Restore even if this sensor already has captures, and delete them
        #[arg(long)]
        replace: bool,
    },
    /// Erase the captures, packet history, archived flows, audit ledger, keys and cluster state of this sensor, and
    /// reboot; trawl.json is kept
    #[command(after_help = "Example:\n  trawl-appliance reset sensor-1")]
    Reset {
        /// Name of this sensor, as a confirmation
        name: String,
    },
    /// For systemd: apply trawl.json
    #[command(hide = true)]
    Configure,
    /// For systemd: mount the data disk that trawl.json names, and finish a pending restore
    #[command(hide = true)]
    PrepareStorage,
    /// For systemd: install on the disk that trawl.json names, and turn the machine off
    #[command(hide = true)]
    AutoInstall,
    /// For systemd: print the status on all consoles whenever it changes
    #[command(hide = true)]
    Console,
    /// Record which checks pass now, because a new version must pass them too
    SaveBaseline,
    /// For systemd: reboot into a new version when the captures have ended and it is this sensor's turn
    #[command(hide = true)]
    Reboot,
    /// For systemd: wait until a new version passes its checks
    #[command(hide = true)]
    VerifyBoot {
        /// Maximum time to wait, in seconds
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
                let checks = checks::run(&Settings::load()?, &mut LinkMonitors::default()).await;
                print!("{}", console::render(&checks));
                return Ok(ExitCode::from(u8::from(
                    checks.iter().any(|check| check.level() == Level::Problem),
                )));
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
            Self::Restore { file, replace } => restore::run(&Settings::load()?, &file, replace).await?,
            Self::Reset { name } => reset::run(&Settings::load()?, &name)?,
            Self::PrepareStorage => {
                data_disk::prepare(&Settings::load()?)?;
                restore::finish_captures();
            }
            Self::AutoInstall => install::as_configured(&Settings::load()?)?,
            Self::Configure => configure::run(&Settings::load()?)?,
            Self::Console => console::run(&Settings::load()?).await,
            Self::SaveBaseline => update::save_baseline(&Settings::load()?).await?,
            Self::Reboot => reboot::run(&Settings::load()?).await?,
            Self::VerifyBoot { seconds } => {
                update::verify_boot(&Settings::load()?, Duration::from_secs(seconds)).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

//! Options of the archive of alert flows.

use std::path::PathBuf;

use clap::Args;
use trawl_history::archive::ArchiveSettings;
use trawl_history::{DiskSpace, Settings};

use crate::quantity;

/// Where `serve` keeps the flows that policies archive.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Archive of alert flows")]
pub(crate) struct ArchiveArgs {
    /// Directory of the archive. Nothing is written until a policy is armed.
    #[arg(
        long,
        env = "TRAWL_ARCHIVE_DIR",
        value_name = "DIR",
        default_value = "/var/lib/trawl/archive"
    )]
    pub archive_dir: PathBuf,
    /// Disk space for all taps: 16Mi or more, or a share of the file system. With 0, no flow is stored.
    #[arg(long, env = "TRAWL_ARCHIVE_SIZE", value_name = "SIZE", default_value = "10%", value_parser = parse_size)]
    pub archive_size: DiskSpace,
    /// Stop growing when the file system has only this much room left: a size or a share. Unless it is set, the guaranteed
    /// part of the archive may pass the default [default: 10%, at most 10Gi].
    #[arg(long, env = "TRAWL_ARCHIVE_KEEP_FREE", value_name = "SIZE", value_parser = quantity::parse_disk_space)]
    pub archive_keep_free: Option<DiskSpace>,
    /// The file with the 32 random bytes that encrypt the archive and the histories on disk. Without it, the daemon takes the
    /// systemd credential trawl.archive-key, or creates trawl/archive.key in /etc (as root) or in ~/.local/state.
    #[arg(long, env = "TRAWL_ARCHIVE_KEY", value_name = "FILE")]
    pub archive_key: Option<PathBuf>,
    /// Disk space for the flow history of each tap whose policies keep it on disk: 64Mi or more, or a share of the
    /// file system. It has the directory and the key of the archive, and the age limit of --disk-history-age.
    #[arg(long, env = "TRAWL_FLOW_HISTORY_DISK", value_name = "SIZE", default_value = "20%", value_parser = parse_flow_size)]
    pub flow_history_disk: DiskSpace,
    /// How much each such flow history may write a day: 64Mi or more, or a share of the file system. Near this
    /// limit, unanswered flows and those of the loudest hosts give way.
    #[arg(long, env = "TRAWL_FLOW_HISTORY_DAILY_WRITES", value_name = "SIZE", default_value = "50%", value_parser = parse_flow_size)]
    pub flow_history_daily_writes: DiskSpace,
}

fn parse_size(text: &str) -> Result<DiskSpace, String> {
    match quantity::parse_disk_space(text)? {
        DiskSpace::Bytes(1..ArchiveSettings::MIN_BYTES) => Err("must be 16Mi or more, or 0".into()),
        size => Ok(size),
    }
}

fn parse_flow_size(text: &str) -> Result<DiskSpace, String> {
    match quantity::parse_disk_space(text)? {
        DiskSpace::Bytes(..Settings::MIN_BYTES) | DiskSpace::Percent(0) => {
            Err("must be 64Mi or more; to store nothing, set flowHistoryOnDisk: false in the policies".into())
        }
        size => Ok(size),
    }
}

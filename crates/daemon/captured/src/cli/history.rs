//! Options of the history on disk: those of `serve`, and the command `history`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use trawl_history::DiskSpace;

use crate::quantity;

const DEFAULT_DIRECTORY: &str = "/var/lib/trawl/history";

/// What `serve` keeps on disk.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "History on disk")]
pub(crate) struct DiskArgs {
    /// Keep every packet on disk too, in a ring of this size for each tap: 64Mi or more, or a share of the file system such
    /// as 25%. Without it, or with 0, nothing is written.
    #[arg(long = "disk-history", env = "TRAWL_DISK_HISTORY", value_name = "SIZE", value_parser = quantity::parse_disk_space)]
    pub size: Option<DiskSpace>,
    /// Directory of the rings.
    #[arg(long = "disk-history-dir", value_name = "DIR", default_value = DEFAULT_DIRECTORY, requires = "size")]
    pub directory: PathBuf,
    /// Delete packets that are older, also while there is room: 1m or more.
    #[arg(long = "disk-history-age", env = "TRAWL_DISK_HISTORY_AGE", value_name = "TIME", default_value = "24h", value_parser = parse_age)]
    pub max_age: Duration,
    /// Stop growing when the file system has only this much room left: a size or a share.
    #[arg(long = "disk-history-keep-free", env = "TRAWL_DISK_HISTORY_KEEP_FREE", value_name = "SIZE", default_value = "0", value_parser = quantity::parse_disk_space)]
    pub keep_free: DiskSpace,
    /// Write at most so many bytes a second for each tap, 1M or more. Packets above this rate are dropped and counted.
    #[arg(long = "disk-history-rate", env = "TRAWL_DISK_HISTORY_RATE", value_name = "SIZE", value_parser = parse_rate)]
    pub max_rate: Option<u64>,
    /// Use at most this share of one CPU to write the ring of a tap, 1 to 100.
    #[arg(long = "disk-history-cpu", env = "TRAWL_DISK_HISTORY_CPU", value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub max_cpu_percent: u32,
    /// Keep only the first bytes of each flow, 1Ki to 1Gi, so that the ring reaches much further back.
    #[arg(long = "disk-history-cut-off", env = "TRAWL_DISK_HISTORY_CUT_OFF", value_name = "SIZE", value_parser = parse_cut_off)]
    pub cut_off: Option<u64>,
    /// Keep only the handshake, the first few kilobytes and the end of each TLS, QUIC or SSH flow.
    #[arg(long = "disk-history-cut-encrypted", env = "TRAWL_DISK_HISTORY_CUT_ENCRYPTED")]
    pub cut_encrypted: bool,
    /// Encrypt the rings with the key in this file instead of the archive key. It is created, and must be on a tmpfs, such as
    /// /run/trawl/history.key. After a reboot the history is empty.
    #[arg(
        long = "disk-history-key",
        env = "TRAWL_DISK_HISTORY_KEY",
        value_name = "FILE"
    )]
    pub key: Option<PathBuf>,
}

fn parse_age(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_secs(60)..=Duration::from_secs(10_000 * 3600);
    let age = trawl_text::parse_duration(text)?;
    allowed
        .contains(&age)
        .then_some(age)
        .ok_or_else(|| "must be 1m to 10000h".into())
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = quantity::parse_size(text)?;
    (rate >= 1_000_000)
        .then_some(rate)
        .ok_or_else(|| "must be 1M or more".into())
}

fn parse_cut_off(text: &str) -> Result<u64, String> {
    let bytes = quantity::parse_size(text)?;
    (1 << 10..=1 << 30)
        .contains(&bytes)
        .then_some(bytes)
        .ok_or_else(|| "must be 1Ki to 1Gi".into())
}

#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Show how far back each ring reaches.
    #[command(after_help = "\
Examples:
  trawl-captured history list
  trawl-captured history list --interface mirror0 --json")]
    List(ListArgs),
    /// List the flows of a window, the largest first.
    #[command(after_help = "\
Hosts, ports and protocols in the filter are looked up in the index, so that only the blocks that have them are read.

Examples:
  trawl-captured history find --from -1h --filter 'host 192.0.2.7'
  trawl-captured history find --from -10m --to -9m --json | jq '.flows[0].filter'")]
    Find(FindArgs),
    /// Write the packets of a window into a pcapng file.
    #[command(after_help = "\
The last lines account for every packet, and name the times of which the history knows nothing.

Examples:
  trawl-captured history export --from -10m --filter 'host 192.0.2.7 and port 443' -o web.pcapng
  trawl-captured history export --from 2026-03-01T12:00:00Z --to 2026-03-01T12:00:30Z -o all.pcapng")]
    Export(ExportArgs),
}

/// Which rings are read.
#[derive(Debug, Args)]
pub(crate) struct RingChoice {
    /// The ring of this interface; needed when there are several.
    #[arg(long, short, value_name = "IF")]
    pub interface: Option<String>,
    /// The ring of this tap: NAME or NAMESPACE/NAME.
    #[arg(long, value_name = "NAME")]
    pub tap: Option<String>,
    /// Directory of the history, as given to `serve --disk-history-dir`.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DIRECTORY)]
    pub dir: PathBuf,
    /// Key file, as given to `serve --archive-key` or `--disk-history-key`. The default keys need no flag.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// One line for each segment.
    #[arg(long, hide = true)]
    pub segments: bool,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub ring: RingChoice,
}

/// Which packets are read.
#[derive(Debug, Args)]
pub(crate) struct QueryArgs {
    /// Start of the window: so long ago, such as -10m, or a time such as 2026-03-01T12:00:00Z.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = quantity::parse_start)]
    pub from: u64,
    /// End of the window, in the same forms as --from.
    #[arg(long, value_name = "TIME", default_value = "now", allow_hyphen_values = true, value_parser = quantity::parse_end)]
    pub to: u64,
    /// Only packets that match; without it, all.
    #[arg(long, short, value_name = "EXPR")]
    pub filter: Option<String>,
    /// Test only the outermost packet of a tunnel or another encapsulation, not the packets inside.
    #[arg(long, requires = "filter")]
    pub no_tunnels: bool,
    /// The default.
    #[arg(long, hide = true, requires = "filter", conflicts_with = "no_tunnels")]
    pub tunnels: bool,
    #[command(flatten)]
    pub ring: RingChoice,
}

#[derive(Debug, Args)]
pub(crate) struct FindArgs {
    #[command(flatten)]
    pub query: QueryArgs,
    /// How many flows to show.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub limit: usize,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub query: QueryArgs,
    /// File to write; must not exist.
    #[arg(long, short, value_name = "FILE")]
    pub output: PathBuf,
    /// How large the file may become, 1Mi or more.
    #[arg(long, value_name = "SIZE", default_value = "1Gi", value_parser = quantity::parse_size)]
    pub max_size: u64,
    /// Bytes kept of each packet; 0 for all.
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub snaplen: u32,
    /// Drop frames that repeat within 5 ms.
    #[arg(long)]
    pub drop_duplicates: bool,
}

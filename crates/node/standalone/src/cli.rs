//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use clap::CommandFactory;
use clap::builder::PossibleValuesParser;
use ipnet::IpNet;
use jiff::Timestamp;
use trawl_api::limits::ACCEPTABLE_PROBLEMS;
use trawl_control::validation::{HISTORY_MS, MAX_HISTORY_BYTES, check_cut_off};
use trawl_coverage::Kind;
use trawl_search::filter::IdPrefix;
use trawl_serve::logs::LogArgs;
use trawl_text::{TypedTime, parse_duration};

/// The log of the Suricata that Debian installs.
pub const DEFAULT_EVE: &str = "/var/log/suricata/eve.json";

/// Turns the alerts of a Suricata on this machine into captures that begin before them. Needs no cluster.
#[derive(Debug, clap::Parser)]
#[command(
    name = "trawl-standalone",
    version,
    subcommands = [
        SetupArgs::command(),
        ExportArgs::command(),
        StatusArgs::command(),
        PrepareMirrorArgs::command(),
        SuperviseArgs::command(),
    ],
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    args_override_self = true,
    group = clap::ArgGroup::new("analyzer").args(["directory", "program"]),
    group = clap::ArgGroup::new("rule_source").args(["rules", "fetch_rules"]).multiple(true).requires("directory"),
    after_help = "\
Each capture is NAME.pcapng with a signed NAME.pcapng.manifest.json, and is deleted after the
retention of its policy. Without a running trawl-captured it starts one, and then needs root.

Examples:
  trawl-standalone setup -i enp5s0 --mirror
  trawl-standalone -f policy.yaml -i enp5s0 -o captures
  trawl-standalone -f policy.yaml -i enp5s0 -o captures --suricata /var/lib/trawl-trial --rules local.rules
  trawl-standalone status -o captures
  trawl-standalone export -o captures --since 2h
  trawlctl capture verify captures/NAME.pcapng"
)]
pub struct Args {
    /// File with CapturePolicies of type SuricataAlert; their tapRef is ignored
    #[arg(short = 'f', long, value_name = "FILE")]
    pub policy: PathBuf,
    /// The interface that Suricata reads. It is shared, and set to promiscuous mode. Repeat it for each port of a
    /// network TAP: their packets are merged in time order
    #[arg(short, long = "interface", value_name = "INTERFACE", required = true)]
    pub interfaces: Vec<String>,
    /// The interface receives only mirrored traffic: read it exclusively, with AF_XDP. This takes every frame away from all other
    /// programs, so Suricata must run on a feed
    #[arg(long)]
    pub mirror: bool,
    /// Suricata's EVE log, with the eve.N.json of its threads. May have date fields or wildcards, such as
    /// 'eve-%Y%m%d.json' or 'eve-*.json'. It is only read; the first start begins at its end [default:
    /// /var/log/suricata/eve.json; for a Suricata after --, eve.json in its -l directory, or else a private log]
    #[arg(long, value_name = "FILE")]
    pub eve: Option<PathBuf>,
    /// Directory for the captures
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
    /// Memory for the packets before an alert, such as 512Mi. Without it, the --history of trawl-captured applies, or else
    /// a share of the machine's memory [default: that of trawl-captured]
    #[arg(long, value_name = "SIZE", value_parser = history_bytes)]
    pub history: Option<u64>,
    /// Keeps packets in memory for this long, such as 30s, as far as --history allows
    #[arg(long, value_name = "TIME", value_parser = history_time)]
    pub history_time: Option<Duration>,
    /// Reports a link that carries no unicast frame for this long. Raise it for a quiet link [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = max_silence)]
    pub max_silence: Option<Duration>,
    /// Accepts a kind of problem that is normal here, such as OneDirection; may be repeated. It stays listed, but changes
    /// neither the state nor the exit code of status
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = acceptable_kinds())]
    pub accept: Vec<String>,
    /// Keeps packets that match this filter, such as 'net 10.9.0.0/24', out of every history, archive and capture, also inside
    /// tunnels, and also packets that cannot be decoded. Suricata still gets them
    #[arg(long, value_name = "EXPR", value_parser = exclusion)]
    pub never_record: Option<String>,
    /// Also decode VXLAN, Geneve and TZSP on this UDP port; may be repeated. A trawl-captured that runs separately needs
    /// the same flag. An alert that names its tunnel needs none
    #[arg(
        long = "tunnel-port",
        env = "TRAWL_TUNNEL_PORTS",
        value_name = "PORT",
        value_delimiter = ','
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub tunnel_ports: Vec<u16>,
    /// Writes a frame only once if the mirror sends it twice within 5 ms
    #[arg(long)]
    pub drop_duplicates: bool,
    /// Socket of a separate trawl-captured, which may still be starting [default: /run/trawl/captured.sock if one listens there]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
    /// Keeps its problems and last captures in this file, for trawl-notify. It is rewritten every few seconds
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub logs: LogArgs,
    #[command(flatten)]
    pub managed: ManagedArgs,
    #[command(flatten)]
    pub feed: FeedArgs,
}

#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Running Suricata as a cluster does")]
pub struct ManagedArgs {
    /// Runs Suricata on a feed with Trawl's settings, restarts it, and keeps its rules and logs in this directory
    #[arg(
        long = "suricata",
        value_name = "DIR",
        requires = "rule_source",
        conflicts_with = "eve"
    )]
    pub directory: Option<PathBuf>,
    /// A file of rules, or a directory with *.rules, threshold.config, disabled-sids.txt or site.yaml. Changes are checked
    /// and loaded within seconds
    #[arg(long, value_name = "PATH")]
    pub rules: Option<PathBuf>,
    /// Fetches rules with suricata-update every six hours [default: its own sources, or else ET Open]
    #[arg(long, value_name = "URL", value_parser = url)]
    pub fetch_rules: Option<Option<String>>,
    /// A network of this site, for HOME_NET; may be repeated [default: the private networks and global IPv6]
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network, requires = "directory")]
    pub home_net: Vec<IpNet>,
    /// The memory that Suricata's caps are made for, such as 4Gi [default: half of the machine's, from 1Gi to 8Gi]
    #[arg(long, value_name = "SIZE", value_parser = suricata_memory, requires = "directory")]
    pub suricata_memory: Option<u64>,
    /// Keeps new and changed rules from looking back over the stored packets
    #[arg(long, requires = "directory")]
    pub no_hunt_new_rules: bool,
    /// Leaves the start of the supervisor to trawl-suricata@.service
    #[arg(long, hide = true, requires = "directory")]
    pub separate_supervisor: bool,
}

/// Makes a sensor of this machine: starts Suricata and Trawl as services, and tests them with an alert
#[derive(Debug, clap::Parser)]
#[command(
    name = "setup",
    after_help = "\
It lists its changes first, and asks in a terminal. A second setup replaces the flags of the first.

Examples:
  trawl-standalone setup -i eth0
  trawl-standalone setup -i enp5s0 --mirror --home-net 192.0.2.0/24
  trawl-standalone setup -i enp5s0 --undo

Exit codes: 0 done, 1 failed, 2 wrong usage, 3 the sensor runs, but no packet has arrived to test it."
)]
pub struct SetupArgs {
    /// The interface to watch. Repeat it for each port of a network TAP
    #[arg(short, long = "interface", value_name = "INTERFACE", required = true, value_parser = service_interface)]
    pub interfaces: Vec<String>,
    /// The interface receives only mirrored traffic, so Trawl takes all its frames. Refused if the machine uses it
    #[arg(long)]
    pub mirror: bool,
    /// A network of this site, for HOME_NET; may be repeated [default: the private networks, global IPv6, and without --mirror this machine's networks]
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub home_net: Vec<IpNet>,
    /// Copies this file of rules, and fetches none unless --fetch-rules is given too
    #[arg(long, value_name = "FILE")]
    pub rules: Option<PathBuf>,
    /// Fetches rules with suricata-update, which is the default [default: its own sources, or else ET Open]
    #[arg(long, value_name = "URL", value_parser = url)]
    pub fetch_rules: Option<Option<String>>,
    /// Removes the services, and restores what setup has changed. Captures, records and keys stay
    #[arg(long, conflicts_with_all = ["mirror", "home_net", "rules", "fetch_rules"])]
    pub undo: bool,
    /// Lists the changes, and makes none
    #[arg(long)]
    pub dry_run: bool,
    /// Does not ask before the changes
    #[arg(short, long)]
    pub yes: bool,
}

impl SetupArgs {
    pub fn fetches_rules(&self) -> bool {
        self.rules.is_none() || self.fetch_rules.is_some()
    }
}

/// Sets mirror interfaces up without IPv6, unless the machine uses them
#[derive(Debug, clap::Parser)]
#[command(name = "prepare-mirror", hide = true)]
pub struct PrepareMirrorArgs {
    #[arg(required = true, value_parser = service_interface)]
    pub interfaces: Vec<String>,
    /// The hardware addresses of the interfaces that are NICs
    #[arg(long, value_name = "ADDRESS")]
    pub hardware: Vec<String>,
}

/// Starts and stops Suricata when the sensor asks for it
#[derive(Debug, clap::Parser)]
#[command(name = "supervise", hide = true)]
pub struct SuperviseArgs {
    /// The directory that the sensor has as --suricata
    pub directory: PathBuf,
}

/// Passed on to `trawl-captured feed`, which validates them.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Running Suricata on a feed")]
pub struct FeedArgs {
    /// How many threads of Suricata open trawl0 [default: 1, or with --suricata half of the CPUs, up to 8]
    #[arg(long, value_name = "N", requires = "analyzer", value_parser = clap::value_parser!(u32).range(1..))]
    pub threads: Option<u32>,
    /// Gives Suricata only packets that match this filter; captures get all
    #[arg(long, value_name = "EXPR", requires = "analyzer")]
    pub feed_filter: Option<String>,
    /// Gives Suricata only so much payload of each flow, and its end: 1Ki to 1Gi; captures get all
    #[arg(long, value_name = "SIZE", requires = "analyzer", value_parser = cut_off)]
    pub cut_off: Option<u64>,
    /// Gives Suricata only the start and the end of each TLS, QUIC or SSH flow; captures get all
    #[arg(long, requires = "analyzer")]
    pub cut_encrypted: bool,
    /// Runs Suricata as this user. Only root keeps its capabilities [default: the caller, or 65530:65530 for root]
    #[arg(long, value_name = "USER", requires = "program")]
    pub user: Option<String>,
    /// Suricata with its arguments. It must capture on trawl0
    #[arg(last = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// The kinds that a tap can accept, and the warnings of policies that can last.
fn acceptable_kinds() -> PossibleValuesParser {
    let of_policies = [Kind::PolicySuspect, Kind::LimitReached, Kind::HistoryTooShort].map(Kind::as_str);
    PossibleValuesParser::new(ACCEPTABLE_PROBLEMS.split(' ').chain(of_policies))
}

/// Says whether trawl-standalone is watching, and lists its problems
#[derive(Debug, clap::Parser)]
#[command(
    name = "status",
    after_help = "\
Exit codes: 0 watching, 1 cannot check, 2 wrong usage, 3 warning, 4 degraded, 5 blind or not running."
)]
pub struct StatusArgs {
    /// The output directory of the trawl-standalone to ask [default: the directories of all services, in /var/lib/trawl]
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Also checks the trawl-notify that has this --state [default: that of its service, if one is configured]
    #[arg(long, value_name = "DIR", requires = "output")]
    pub notify_state: Option<PathBuf>,
    /// Prints one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Writes the archived flows of alerts, or the stored packets of a period, into the output directory as signed files
#[derive(Debug, clap::Parser)]
#[command(
    name = "export",
    group = clap::ArgGroup::new("alerts").required(true),
    after_help = "\
Each alert gives alert-ID.pcapng with a signed manifest, which is deleted after the retention of
its policy. No file is ever replaced: a flow that has grown since gives alert-ID.2.pcapng, and so on.
With --filter, the packets of a period give period-TIME.pcapng, which is deleted after 30 days.

Examples:
  trawl-standalone export -o captures --since 3d --list
  trawl-standalone export -o captures --for 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b
  trawl-standalone export -o captures --filter 'host 192.0.2.12' --since 6h --until 5h

Exit codes: 0 done, 1 failed, 2 wrong usage, 3 no such alert or packet, 4 a file has a warning, or
some alerts failed or are unreadable."
)]
pub struct ExportArgs {
    /// The output directory of the trawl-standalone that has archived the flows
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
    /// Selects one alert by its ID, or by the first digits of that. --list shows the IDs, and the log has them in the field "event"
    #[arg(long = "for", value_name = "ID", group = "alerts")]
    pub id: Option<IdPrefix>,
    /// Selects all alerts from this time on: an age such as 2h or 3d, yesterday, or a time such as '2026-08-29 19:30' (UTC)
    #[arg(long, value_name = "TIME", group = "alerts", value_parser = past_start)]
    pub since: Option<Timestamp>,
    /// Selects packets instead of alerts: all that the histories and the archive have from --since on, and that match this
    /// filter, also inside tunnels. The file ends at 1Gi
    #[arg(long, value_name = "EXPR", value_parser = filter, conflicts_with_all = ["id", "context", "list"])]
    pub filter: Option<String>,
    /// With --filter: the end of the period, in the same forms as --since [default: now]
    #[arg(long, value_name = "TIME", requires = "filter", value_parser = past_end)]
    #[arg(default_value = "0s", hide_default_value = true, conflicts_with_all = ["id", "context", "list"])]
    pub until: TypedTime,
    /// Adds the starts of the other flows of the alert's hosts, from ten minutes before it to ten minutes after it.
    /// The file is then alert-ID-context.pcapng
    #[arg(long, conflicts_with = "list")]
    pub context: bool,
    /// Writes the files into this directory, which may be on another disk. Trawl never deletes them there
    #[arg(long, value_name = "DIR", conflicts_with = "list")]
    pub to: Option<PathBuf>,
    /// Prints the ID, time, flow and rule of each alert, and writes no file
    #[arg(long)]
    pub list: bool,
    /// Socket of the trawl-captured that has the archive, if trawl-standalone has last used another one
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
    #[command(flatten)]
    pub logs: LogArgs,
}

/// The name becomes part of a unit and of paths.
fn service_interface(text: &str) -> Result<String, &'static str> {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    match text {
        "archive" | "history" => {
            Err("is also the name of a directory of trawl-captured; rename the interface")
        }
        _ if is_plain && text.starts_with(char::is_alphanumeric) => Ok(text.into()),
        _ => Err("must be a name of letters, digits and ._-"),
    }
}

fn url(text: &str) -> Result<String, &'static str> {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"\"'\\".contains(&byte));
    (is_plain && text.contains("://"))
        .then(|| text.into())
        .ok_or("must be a URL without spaces, quotes and backslashes")
}

fn network(text: &str) -> Result<IpNet, &'static str> {
    trawl_text::parse_network(&trawl_text::refang(text))
        .ok_or("must be an address or a CIDR block, such as 192.0.2.0/24")
}

fn suricata_memory(text: &str) -> Result<u64, &'static str> {
    let bytes = trawl_api::ByteSize::parse(text).ok().map(|size| size.bytes());
    (bytes.filter(|bytes| (256 << 20..=1 << 40).contains(bytes)))
        .ok_or("must be 256Mi to 1024Gi, such as 4Gi")
}

/// One instant for all flags, so that `--since 30d` is not longer than the longest period.
static NOW: LazyLock<Timestamp> = LazyLock::new(Timestamp::now);

fn past_start(text: &str) -> Result<Timestamp, &'static str> {
    Some(text.parse::<TypedTime>()?.start(*NOW))
        .filter(|time| *time <= *NOW)
        .ok_or("must be a past time")
}

fn past_end(text: &str) -> Result<TypedTime, &'static str> {
    past_start(text).and(text.parse())
}

impl ExportArgs {
    /// The end of the period from `since`. A day that has not ended counts until now.
    pub fn end(&self, since: Timestamp) -> Timestamp {
        let (_, end) = TypedTime::period(Some(TypedTime::At(since)), Some(self.until), *NOW, *NOW);
        end.map_or(*NOW, |end| end.min(*NOW))
    }
}

fn filter(text: &str) -> Result<String, String> {
    let compiled = trawl_filter::compile_with(text, &trawl_filter::Options::default());
    for warning in compiled.map_err(|error| error.to_string())?.warnings {
        eprintln!("warning: --filter: {warning}");
    }
    Ok(text.into())
}

fn max_silence(text: &str) -> Result<Duration, String> {
    let range = trawl_api::limits::MAX_SILENCE;
    let time = parse_duration(text).ok();
    time.filter(|time| (range.min..=range.max).contains(time))
        .ok_or_else(|| {
            format!(
                "must be {} to {}, such as {}",
                range.min_text, range.max_text, range.examples
            )
        })
}

fn exclusion(text: &str) -> Result<String, String> {
    match trawl_filter::Exclusion::compile(text) {
        Ok(Some(exclusion)) => Ok(exclusion.text().into()),
        // An unset variable in a script must not record everything.
        Ok(None) => Err("is empty; leave the flag out to record all traffic".into()),
        Err(error) => Err(error.to_string()),
    }
}

fn cut_off(text: &str) -> Result<u64, &'static str> {
    check_cut_off(trawl_api::ByteSize::parse(text).ok().map(|size| size.bytes()))
}

fn history_bytes(text: &str) -> Result<u64, &'static str> {
    let bytes = trawl_api::ByteSize::parse(text).ok().map(|size| size.bytes());
    bytes
        .filter(|bytes| (1 << 20..=MAX_HISTORY_BYTES).contains(bytes))
        .ok_or("must be 1Mi to 4Gi, such as 512Mi")
}

fn history_time(text: &str) -> Result<Duration, &'static str> {
    let time = parse_duration(text).ok();
    time.filter(|time| u64::try_from(time.as_millis()).is_ok_and(|ms| HISTORY_MS.contains(&ms)))
        .ok_or("must be 1s to 24h, such as 30s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_off_takes_the_sizes_of_the_daemon() {
        assert_eq!(
            ["1024", "64k", "1Gi"].map(cut_off),
            [1024, 64_000, 1 << 30].map(Ok)
        );
        for bad in ["1023", "2Gi", "1MB", ""] {
            assert!(cut_off(bad).unwrap_err().contains("1Ki to 1Gi"), "{bad}");
        }
    }
}

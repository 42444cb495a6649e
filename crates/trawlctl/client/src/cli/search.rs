//! Arguments of `trawlctl alerts`, `trawlctl search` and `trawlctl timeline`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueHint};
use jiff::{SignedDuration, Timestamp};
use trawl_search::filter::IdPrefix;
use trawl_search::request::{DEFAULT_LIMIT, InvalidRequest, MAX_LIMIT};
use trawl_search::{Filter, typed};
use trawl_text::{TypedTime, shift};

use super::{ImportArgs, ReportFormat, RouteArgs, TunnelPortArgs};
use crate::Failure;

const DEFAULT_PERIOD: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug, Args)]
#[command(after_help = "\
Prints the most recent alerts of all sensors, in chronological order. If the result may be
incomplete, a warning goes to standard error. You need the RBAC verb list on observations. The
audit ledger records each search.

Examples:
  trawlctl alerts
  trawlctl alerts --by-rule
  trawlctl alerts --exclude-rule 2013504 --message trojan
  trawlctl alerts --severity 1,2 --since 7d --address 10.0.0.0/8
  trawlctl alerts --file colleague.pcap --by-rule
  trawlctl alerts --follow -o json | jq .details.signature.message")]
pub struct AlertsArgs {
    /// Print one line per rule, the most severe first, with its number of alerts and the newest one
    #[arg(long, conflicts_with_all = ["follow", "limit"])]
    pub by_rule: bool,
    /// Output format; json prints one alert per line, or one rule per line with --by-rule
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub query: QueryArgs,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Prints the most recent records (observations) of all sensors, in chronological order. If the
result may be incomplete, a warning goes to standard error. You need the RBAC verb list on
observations. The audit ledger records each search.

Examples:
  # What else did the host of an alert do?
  trawlctl search --address 192.0.2.11 --since 2h
  trawlctl search --type dns,tls --name example.com

  # The same in a capture, or in a log of Suricata
  trawlctl search --file colleague.pcap --type dns,tls --name example.com

  # Show one record, its connection, the policies' decision, and whether its packets still exist
  trawlctl search --id 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b

  # Download the packets of that record
  trawlctl capture create --for 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b --download flow.pcapng")]
pub struct SearchArgs {
    /// Show the record with this ID or its first digits, and the related records of its flow
    #[arg(long, conflicts_with_all = ["QueryArgs", "types"])]
    pub id: Option<IdPrefix>,
    /// Output format; json prints one record per line, or a single object with --id
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    /// Record type: alert, connection, dns, http, tls, certificate, file, notice, weird, cluster_flow or log
    #[arg(long = "type", value_name = "TYPE", value_parser = values("type"), help_heading = SELECTION)]
    pub types: Vec<String>,
    #[command(flatten)]
    pub query: QueryArgs,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Prints the lookups, connections, files and alerts of one host, from ten minutes before a record or
a time to ten minutes after it. Repeats are folded into one row, and so is a sweep. NEW marks the
names and peers that the host did not have in the week before.

You need the RBAC verb list on observations. The audit ledger records each search.

Examples:
  trawlctl timeline 5f0c9a7e
  trawlctl timeline --address 192.0.2.11 --at 08:05

  # The other end of its flow
  trawlctl timeline 5f0c9a7e --address 198.51.100.7")]
pub struct TimelineArgs {
    /// ID of an alert or another record, or its first digits; trawlctl alerts and search print the IDs
    #[arg(required_unless_present = "address", value_parser = timeline_id)]
    pub id: Option<IdPrefix>,
    /// IP address of the host. Default: the end of the record's flow with a private address, or else its client
    #[arg(long, value_name = "ADDRESS", value_parser = typed::address)]
    pub address: Option<IpAddr>,
    /// Without an ID: the middle of the timeline, such as 08:05 (UTC) or 2h. Default: now, or the end of the file
    #[arg(long, value_name = "TIME", conflicts_with = "id", allow_hyphen_values = true)]
    pub at: Option<TypedTime>,
    /// Output format
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Files (docs/investigate/files.md)")]
pub struct FileArgs {
    /// Search this file instead of the sensors: a capture, an EVE log of Suricata, a directory of either, a handover, or -
    /// for standard input
    #[arg(long = "file", value_name = "FILE|DIR", conflicts_with = "RouteArgs", value_hint = ValueHint::AnyPath)]
    pub path: Option<PathBuf>,
    #[command(flatten)]
    pub import: ImportArgs,
    #[command(flatten)]
    pub tunnel_ports: TunnelPortArgs,
}

const SELECTION: &str =
    "Filters (all must match; each takes a list of up to 16 values, also defanged, and needs one of them)";

#[derive(Debug, Args)]
#[command(next_help_heading = SELECTION)]
pub struct QueryArgs {
    /// Start of the period: an age such as 15m, 2h or 7d, yesterday, 08:05, 2026-03-01, '2026-03-01 08:05' (all in UTC),
    /// 2026-03-01T09:05:00+01:00, or all. Default: 24h before its end, or all with --file
    #[arg(long, value_name = "TIME", value_parser = since, allow_hyphen_values = true)]
    #[arg(overrides_with = "since")]
    pub since: Option<Since>,
    /// End of the period, in the same forms. It includes a named day, but not a named time. Default: now
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        overrides_with = "until"
    )]
    pub until: Option<TypedTime>,
    /// Print the next page, as the warning about a cut result states it
    #[arg(long, value_name = "PLACE", value_parser = values("before"), overrides_with = "before")]
    pub before: Option<String>,
    /// Name of the tap
    #[arg(long, value_name = "NAME", value_parser = values("tap"))]
    pub tap: Vec<String>,
    /// Node of the sensor
    #[arg(long, value_name = "NAME", value_parser = values("node"))]
    pub node: Vec<String>,
    /// Severity of the alert; 1 is the highest, and 4 includes all lower ones
    #[arg(long, value_name = "NUMBER", value_parser = values("severity"))]
    pub severity: Vec<String>,
    /// Suricata rule ID (sid)
    #[arg(long, value_name = "NUMBER", value_parser = values("rule"))]
    pub rule: Vec<String>,
    /// Either end of the flow: an IP address, a CIDR block, ADDRESS:PORT, 192.0.2.* or 192.0.2.10-20; or a whole flow. A single
    /// address is also found in DNS answers and DHCP
    #[arg(long, value_name = "ADDRESS", value_parser = values("address"))]
    pub address: Vec<String>,
    /// The opposite end from --address, in the same forms
    #[arg(long, value_name = "ADDRESS", value_parser = values("peer"))]
    pub peer: Vec<String>,
    /// Source or destination port, or a range such as 9000-9100
    #[arg(long, value_name = "NUMBER", value_parser = values("port"))]
    pub port: Vec<String>,
    /// DNS query or answer, TLS server name (SNI), HTTP host or DHCP client, including its subdomains; * stands for any text
    #[arg(long, value_name = "NAME", value_parser = values("name"))]
    pub name: Vec<String>,
    /// Pod at either end, in Hubble's drops and the records of node taps (docs/detect/hubble.md#pod-names)
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = values("pod"))]
    pub pod: Vec<String>,
    /// Community ID of the flow
    #[arg(long, value_name = "ID", value_parser = values("community_id"))]
    pub community_id: Vec<String>,
    /// Text in the message of an alert or a notice, ignoring case
    #[arg(long, value_name = "TEXT", value_parser = values("message"))]
    pub message: Vec<String>,
    /// MD5, SHA-1 or SHA-256 hash of a file
    #[arg(long, value_name = "HASH", value_parser = values("hash"))]
    pub hash: Vec<String>,
    /// Host and start of the path of an HTTP request, or only a path; the port and the query are ignored, and an https URL also finds TLS to its host
    #[arg(long = "url", value_name = "URL", value_parser = values("url"))]
    pub urls: Vec<String>,
    /// JA4 fingerprint of a TLS or QUIC client
    #[arg(long, value_name = "FINGERPRINT", value_parser = values("ja4"))]
    pub ja4: Vec<String>,
    /// Leave out the alerts of this rule ID
    #[arg(long, value_name = "NUMBER", value_parser = values("exclude_rule"))]
    pub exclude_rule: Vec<String>,
    /// Leave out records with this IP address or CIDR block at either end
    #[arg(long, value_name = "ADDRESS", value_parser = values("exclude_address"))]
    pub exclude_address: Vec<String>,
    /// Leave out records with this port at either end
    #[arg(long, value_name = "NUMBER", value_parser = values("exclude_port"))]
    pub exclude_port: Vec<String>,
    /// Leave out records with this name or one of its subdomains
    #[arg(long, value_name = "NAME", value_parser = values("exclude_name"))]
    pub exclude_name: Vec<String>,
    /// Leave out alerts and notices with this text in their message
    #[arg(long, value_name = "TEXT", value_parser = values("exclude_message"))]
    pub exclude_message: Vec<String>,
    /// Maximum number of stored records to print, up to 5000
    #[arg(long, value_name = "NUMBER", default_value_t = DEFAULT_LIMIT)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_LIMIT as u64))]
    pub limit: usize,
    /// Keep running and print new records as they arrive, until Ctrl-C
    #[arg(long, short, conflicts_with_all = ["until", "before", "path"])]
    pub follow: bool,
}

/// `None`: all time.
#[derive(Clone, Copy, Debug)]
pub struct Since(Option<TypedTime>);

impl QueryArgs {
    /// `end_of_files` is present if files are searched. Their times are not compared with the clock.
    pub fn filter(&self, types: &[String], end_of_files: Option<Timestamp>) -> Result<Filter, Failure> {
        let now = Timestamp::now();
        let typed_since = self.since.and_then(|since| since.0);
        let (mut since, until) = TypedTime::period(typed_since, self.until, now, end_of_files.unwrap_or(now));
        if self.since.is_none() && end_of_files.is_none() {
            since = Some(shift(until.map_or(now, |until| until.min(now)), -DEFAULT_PERIOD));
        }
        let mut filter = Filter {
            since,
            until,
            ..Filter::default()
        };
        for (parameter, texts) in [
            ("before", self.before.as_slice()),
            ("type", types),
            ("tap", &self.tap),
            ("node", &self.node),
            ("severity", &self.severity),
            ("rule", &self.rule),
            ("address", &self.address),
            ("peer", &self.peer),
            ("port", &self.port),
            ("name", &self.name),
            ("pod", &self.pod),
            ("community_id", &self.community_id),
            ("message", &self.message),
            ("hash", &self.hash),
            ("url", &self.urls),
            ("ja4", &self.ja4),
            ("exclude_rule", &self.exclude_rule),
            ("exclude_address", &self.exclude_address),
            ("exclude_port", &self.exclude_port),
            ("exclude_name", &self.exclude_name),
            ("exclude_message", &self.exclude_message),
        ] {
            texts
                .iter()
                .try_for_each(|text| filter.add_typed(parameter, text))
                .map_err(invalid_search)?;
        }
        filter
            .check(end_of_files.map_or(now, |_| Timestamp::MAX))
            .map_err(invalid_search)?;
        Ok(filter)
    }
}

pub fn invalid_search(error: InvalidRequest) -> Failure {
    Failure::usage(format!("the search is invalid: {error}"))
}

/// Refuses a wrong value before a file is imported or a gateway is asked.
fn values(parameter: &'static str) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |text| match Filter::default().add_typed(parameter, text) {
        Ok(()) => Ok(text.into()),
        Err(error) => Err(error.problem),
    }
}

fn timeline_id(text: &str) -> Result<IdPrefix, String> {
    text.parse()
        .map_err(|error| format!("{error}; a host goes into --address"))
}

fn since(text: &str) -> Result<Since, String> {
    match text {
        "all" => Ok(Since(None)),
        _ => text
            .parse()
            .map(|time| Since(Some(time)))
            .map_err(|advice| format!("{advice}, or all")),
    }
}

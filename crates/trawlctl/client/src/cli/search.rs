//! Arguments of `trawlctl alerts`, `trawlctl search` and `trawlctl timeline`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::{ArgPredicate, RangedU64ValueParser};
use clap::{Args, ValueHint, value_parser};
use jiff::Timestamp;
use trawl_events::details::ObservationType;
use trawl_events::pod::Pod;
use trawl_search::Filter;
use trawl_search::filter::{Exclusions, FileHash, Id, Name, Network, Url, Word, parse_type};
use trawl_search::request::{DEFAULT_LIMIT, MAX_LIMIT};

use super::{ImportArgs, ReportFormat, RouteArgs, TunnelPortArgs};
use crate::search::parse_time;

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
    /// Show the record with this ID, and the related records of its flow
    #[arg(long, conflicts_with_all = ["QueryArgs", "types"])]
    pub id: Option<Id>,
    /// Output format; json prints one record per line, or a single object with --id
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    /// Record type: alert, connection, dns, http, tls, certificate, file, notice, weird, cluster_flow or log
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',', value_parser = parse_type, help_heading = SELECTION)]
    pub types: Vec<ObservationType>,
    #[command(flatten)]
    pub query: QueryArgs,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Prints the lookups, connections, files and alerts of one host, from ten minutes before the record
to ten minutes after it. Repeats are folded into one row. NEW marks the names and peers that the
host did not have in the week before.

You need the RBAC verb list on observations. The audit ledger records each search.

Examples:
  trawlctl timeline 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b

  # The other end of its flow
  trawlctl timeline 5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b --address 198.51.100.7")]
pub struct TimelineArgs {
    /// ID of an alert or another record; trawlctl alerts and search print the IDs
    pub id: Id,
    /// IP address of the host. Default: the end of the record's flow with a private address, or else its client
    #[arg(long, value_name = "ADDRESS")]
    pub address: Option<IpAddr>,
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

const SELECTION: &str = "Filters (all must match; a filter with several values needs one of them)";

#[derive(Debug, Args)]
#[command(next_help_heading = SELECTION)]
pub struct QueryArgs {
    /// Start of the time range: an age such as 15m, 2h or 7d, a time such as 2026-03-01T12:00:00Z, or all. Default:
    /// 24h, or all with --file
    #[arg(
        long,
        value_name = "TIME",
        default_value = "24h",
        default_value_if("path", ArgPredicate::IsPresent, "all")
    )]
    #[arg(value_parser = since, allow_hyphen_values = true, hide_default_value = true)]
    pub since: Since,
    /// End of the time range (exclusive), as an age or a time. Default: now
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    pub until: Option<Timestamp>,
    /// Name of the tap
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub tap: Vec<Word>,
    /// Node of the sensor
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub node: Vec<Word>,
    /// Severity of the alert; 1 is the highest, and 4 includes all lower ones
    #[arg(long, value_name = "NUMBER", value_delimiter = ',', value_parser = value_parser!(u8).range(1..))]
    pub severity: Vec<u8>,
    /// Suricata rule ID (sid)
    #[arg(long, value_name = "NUMBER", value_delimiter = ',')]
    pub rule: Vec<u32>,
    /// IP address or CIDR block at either end of the flow
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    pub address: Vec<Network>,
    /// IP address or CIDR block at the opposite end from --address
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    pub peer: Vec<Network>,
    /// Source or destination port
    #[arg(long, value_name = "NUMBER", value_delimiter = ',')]
    pub port: Vec<u16>,
    /// DNS query, TLS server name (SNI) or HTTP host, including its subdomains; may be repeated
    #[arg(long, value_name = "NAME")]
    pub name: Vec<Name>,
    /// Pod at either end, in Hubble's drops and the records of node taps (docs/detect/hubble.md#pod-names)
    #[arg(long, value_name = "NAMESPACE/NAME", value_delimiter = ',')]
    pub pod: Vec<Pod>,
    /// Community ID of the flow
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    pub community_id: Vec<Word>,
    /// Text in the message of an alert or a notice, ignoring case; may be repeated
    #[arg(long, value_name = "TEXT")]
    pub message: Vec<Word>,
    /// MD5, SHA-1 or SHA-256 hash of a file
    #[arg(long, value_name = "HASH", value_delimiter = ',')]
    pub hash: Vec<FileHash>,
    /// Host and start of the path of an HTTP request, or only a path; the port and the query are ignored; may be repeated
    #[arg(long = "url", value_name = "URL")]
    pub urls: Vec<Url>,
    /// JA4 fingerprint of a TLS or QUIC client
    #[arg(long, value_name = "FINGERPRINT", value_delimiter = ',')]
    pub ja4: Vec<Word>,
    /// Leave out the alerts of this rule ID
    #[arg(long, value_name = "NUMBER", value_delimiter = ',')]
    pub exclude_rule: Vec<u32>,
    /// Leave out records with this IP address or CIDR block at either end
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    pub exclude_address: Vec<Network>,
    /// Leave out records with this port at either end
    #[arg(long, value_name = "NUMBER", value_delimiter = ',')]
    pub exclude_port: Vec<u16>,
    /// Leave out records with this name or one of its subdomains; may be repeated
    #[arg(long, value_name = "NAME")]
    pub exclude_name: Vec<Name>,
    /// Leave out alerts and notices with this text in their message; may be repeated
    #[arg(long, value_name = "TEXT")]
    pub exclude_message: Vec<Word>,
    /// Maximum number of stored records to print, up to 5000
    #[arg(long, value_name = "NUMBER", default_value_t = DEFAULT_LIMIT)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_LIMIT as u64))]
    pub limit: usize,
    /// Keep running and print new records as they arrive, until Ctrl-C
    #[arg(long, short, conflicts_with_all = ["until", "path"])]
    pub follow: bool,
}

/// `None`: all time.
#[derive(Clone, Copy, Debug)]
pub struct Since(Option<Timestamp>);

impl QueryArgs {
    pub fn filter(&self, types: &[ObservationType]) -> Filter {
        Filter {
            since: self.since.0,
            until: self.until,
            taps: self.tap.clone(),
            nodes: self.node.clone(),
            types: types.into(),
            severities: self.severity.clone(),
            rules: self.rule.clone(),
            addresses: self.address.clone(),
            peers: self.peer.clone(),
            ports: self.port.clone(),
            names: self.name.clone(),
            pods: self.pod.clone(),
            community_ids: self.community_id.clone(),
            messages: self.message.clone(),
            hashes: self.hash.clone(),
            urls: self.urls.clone(),
            ja4: self.ja4.clone(),
            excluded: Exclusions {
                rules: self.exclude_rule.clone(),
                addresses: self.exclude_address.clone(),
                ports: self.exclude_port.clone(),
                names: self.exclude_name.clone(),
                messages: self.exclude_message.clone(),
            },
        }
    }
}

fn since(text: &str) -> Result<Since, String> {
    match text {
        "all" => Ok(Since(None)),
        _ => time(text)
            .map(|time| Since(Some(time)))
            .map_err(|advice| format!("{advice}, or all")),
    }
}

fn time(text: &str) -> Result<Timestamp, &'static str> {
    parse_time(text, Timestamp::now())
}

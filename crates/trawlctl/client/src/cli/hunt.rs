//! Arguments of `trawlctl hunt`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueHint};

use super::{FileArgs, ReportFormat, RouteArgs};
use crate::hunt::TypedScope;

#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("what").args(["indicators", "rules"]).multiple(true).required(true),
    after_help = "\
Indicators are searched in the records, and need the RBAC verb list on observations. Rules run on
each sensor over its flow history and its archive, and need the verb create on hunts. Their hits
become alerts. The audit ledger records each hunt. Ctrl-C cancels it.

What was covered goes to standard error. The command fails if a sensor is missing, a rule does not
load, or the hunt does not finish. See docs/investigate/hunt.md.

Examples:
  trawlctl hunt --indicators report.txt
  trawlctl hunt --indicators bundle.json --since 7d -o json
  trawlctl hunt --rules new.rules
  trawlctl hunt --rules new.rules --file colleague.pcap"
)]
pub struct HuntArgs {
    /// A list, a CSV file, a STIX 2 bundle, a MISP export, Zeek intel or the text of a report; - for standard input
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub indicators: Option<PathBuf>,
    /// Start of the period: an age such as 2h or 7d, yesterday, or a time such as '2026-03-01 08:05' (UTC). Default: all
    /// that is stored
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        overrides_with = "since"
    )]
    pub since: Option<String>,
    /// End of the period, in the same forms. Default: now
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        overrides_with = "until"
    )]
    pub until: Option<String>,
    /// Name of a tap; may be repeated. Default: all
    #[arg(long, value_name = "NAME", conflicts_with = "path")]
    pub tap: Vec<String>,
    /// Node of a sensor; may be repeated. Default: all
    #[arg(long, value_name = "NAME", conflicts_with = "path")]
    pub node: Vec<String>,
    /// Output format; json prints one object for the indicators, and one for the rules
    #[arg(long, short, value_enum)]
    pub output: Option<ReportFormat>,
    #[command(flatten)]
    pub file: FileArgs,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

impl HuntArgs {
    /// The flag `--rules` comes with those of files, and has another meaning here.
    pub fn describe_rules(rules: clap::Arg) -> clap::Arg {
        let help = "A file of Suricata's rules to hunt with; - for standard input";
        rules
            .help(help)
            .long_help(None)
            .value_name("FILE")
            .help_heading(None)
    }

    pub fn scope(&self) -> TypedScope {
        TypedScope {
            since: self.since.clone().unwrap_or_default(),
            until: self.until.clone().unwrap_or_default(),
            taps: self.tap.clone(),
            nodes: self.node.clone(),
        }
    }
}

//! `trawlctl capture analyze`: runs a local Suricata over a capture and lists the alerts.

mod alerts;
mod findings;
mod messages;
mod networks;
mod packets;
mod rules;
mod settings;
mod source;
mod suricata;

use std::fmt::Display;

use self::findings::Analysis;
use self::networks::Networks;
use self::settings::Settings;
use self::suricata::{Interrupts, Suricata};
use trawl_client::cli::{AnalyzeArgs, ClusterArgs};
use trawl_client::search::describe::visible;
use trawl_client::{Failure, output};

/// Lists the alerts; fails unless every rule ran over every packet.
pub async fn analyze(cluster_args: &ClusterArgs, args: &AnalyzeArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    // Before the download, which is slow and is recorded in the ledger.
    let suricata = Suricata::find(&args.suricata)?;
    let rules = match args.rules.is_empty() {
        true => rules::load(&suricata.own_rules()?).map_err(|failure| failure.hint(suricata::RULES_HINT))?,
        false => rules::load(&args.rules)?,
    };
    let site = args.config.as_deref().map(settings::read_site).transpose()?;

    let mut source = source::open(cluster_args, args).await?;
    let networks = Networks::choose(args, source.tap_networks.take(), site.as_deref());
    let (pcap, summary) = packets::convert(&source.name, source.content, &networks)?;

    // Until here no temporary file has a name, so a signal may simply end the process.
    let mut interrupts = Interrupts::listen()?;
    let settings = Settings {
        rules: &rules,
        networks: &networks,
        site: site.as_deref(),
    };
    let run = suricata.run(&settings, pcap, &mut interrupts).await?;

    let (mut origin, is_json) = (source.origin, args.output.is_some());
    origin.source.version = Some(suricata.version.as_str().into());
    let listing = tokio::task::spawn_blocking(move || alerts::list(run.eve, origin, is_json));
    let totals = interrupts
        .guard(listing)
        .await?
        .expect("listing does not panic")?;

    let analysis = Analysis {
        name: &source.name,
        version: &suricata.version,
        rules: &rules,
        networks: &networks,
        packets: &summary,
        messages: &run.messages,
        totals: &totals,
    };
    let findings = analysis.findings();
    match is_json {
        true => eprintln!("{}", visible(&analysis.summary())),
        false => output::line(&visible(&analysis.summary()))?,
    }
    for warning in source.warnings.iter().chain(&findings.warnings) {
        eprintln!("warning: {}", visible(warning));
    }
    let problems = source.problems.iter().chain(&findings.problems);
    let problems: Vec<String> = problems.map(|problem| visible(problem)).collect();
    match problems.is_empty() {
        true => Ok(()),
        false => Err(
            Failure::new("the analysis is incomplete, so alerts may be missing").hint(problems.join("\n")),
        ),
    }
}

fn unreadable(name: impl Display, cause: impl Display) -> Failure {
    Failure::usage(visible(&format!("cannot read {name}: {cause}")))
}

fn no_temporary_file(error: impl Display) -> Failure {
    Failure::new(format!("cannot write a temporary file: {error}"))
        .hint("set TMPDIR to a writable directory with space for twice the uncompressed capture")
}

/// `1 rule`, `2 rules`.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

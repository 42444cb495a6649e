//! `trawlctl capture analyze`: runs a local Suricata over a capture and lists the alerts.

mod alerts;
mod analyzer;
mod findings;
mod networks;
mod origin;
mod packets;
mod rules;
mod settings;
mod suricata;

pub use self::analyzer::Analyzer;
pub use self::findings::{Analysis, first_lines};
pub use self::networks::Networks;
pub use self::packets::{PacketSummary, UNDATED, convert};
pub use self::rules::RuleFile;
pub use self::suricata::{Interrupts, Suricata};
use crate::source::{Source, no_temporary_file, unreadable};
use trawl_client::cli::{AnalyzeArgs, ClusterArgs};
use trawl_client::search::describe::visible;
use trawl_client::{Failure, output};

/// Lists the alerts; fails unless every rule ran over every packet.
pub async fn analyze(cluster_args: &ClusterArgs, args: &AnalyzeArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    // Before the download, which is slow and is recorded in the ledger.
    let suricata = Suricata::find(args.suricata.program.as_deref())?;
    let analyzer = Analyzer::new(suricata, cluster_args, &args.suricata, args.config.as_deref())?;
    let Analyzer {
        suricata,
        rules,
        missing_rules,
        ..
    } = &analyzer;
    missing_rules.clone().map_or(Ok(()), Err)?;

    let source = Source::open(cluster_args, &args.capture, &args.gateway, args.partial).await?;
    let (mut origin, (mut caveats, head)) = (origin::of(&source), source.read_caveats()?);
    let tap_networks = origin::networks(&source).await.unwrap_or_else(|failure| {
        let warning = format!("the home networks of the tap are unknown: {failure}; give --home-net");
        caveats
            .warnings
            .extend(args.suricata.home_net.is_empty().then_some(warning));
        None
    });
    let networks = analyzer.networks(tap_networks);
    let (pcap, summary) = convert(
        &source.name,
        std::io::Read::chain(&head[..], source.content),
        &networks,
    )?;

    // Until here no temporary file has a name, so a signal may simply end the process.
    let mut interrupts = Interrupts::listen()?;
    let settings = analyzer.settings(&networks, false);
    let run = suricata.run(&settings, pcap, &mut interrupts).await?;

    let is_json = args.output.is_some();
    origin.source.version = Some(suricata.version.as_str().into());
    let listing = tokio::task::spawn_blocking(move || {
        alerts::list(run.eve, origin, &summary.gaps, is_json).map(|totals| (totals, summary))
    });
    let (totals, summary) = interrupts
        .guard(listing)
        .await?
        .expect("listing does not panic")?;

    let analysis = Analysis {
        name: &source.name,
        version: &suricata.version,
        config_flag: "--config",
        rules,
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
    caveats.warnings.extend(findings.warnings);
    caveats.lines().for_each(|line| eprintln!("{}", visible(&line)));
    let problems = source.problems.iter().chain(&findings.problems);
    let problems: Vec<String> = problems.map(|problem| visible(problem)).collect();
    match problems.is_empty() {
        true => Ok(()),
        false => Err(
            Failure::new("the analysis is incomplete, so alerts may be missing").hint(problems.join("\n")),
        ),
    }
}

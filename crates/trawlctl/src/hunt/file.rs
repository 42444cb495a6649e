//! Hunts with rules in the captures of a path, with the Suricata of this machine.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use trawl_analyzer::replay::hits::{self, Hits};
use trawl_analyzer::replay::rules::{self, Selection};
use trawl_client::Failure;
use trawl_client::cli::{ClusterArgs, ImportArgs};
use trawl_client::hunt::TypedScope;
use trawl_client::search::files::{FROM_CAPTURE, Report, TAP};
use trawl_events::{Observation, Origin};
use trawl_search::hunt::{Covered, RuleAnswer, SensorHunt};
use trawl_text::shift;

use crate::analyze::{Analysis, Analyzer, Interrupts, RuleFile, Suricata};
use crate::import::{self, blocking};
use crate::source::unreadable;

#[derive(Clone)]
pub struct FileHunter {
    cluster_args: ClusterArgs,
    path: PathBuf,
    args: ImportArgs,
}

impl FileHunter {
    pub fn new(cluster_args: &ClusterArgs, path: &Path, args: &ImportArgs) -> Self {
        Self {
            cluster_args: cluster_args.clone(),
            path: path.into(),
            args: args.clone(),
        }
    }

    /// Dropping the future stops Suricata.
    pub async fn hunt(self, scope: TypedScope, rules: String) -> Result<RuleAnswer, Failure> {
        let mut interrupts = Interrupts::listen()?;
        let prepare = blocking(move || {
            let suricata = Suricata::find(self.args.suricata.program.as_deref())?;
            let config = self.args.suricata_config.as_deref();
            let mut analyzer = Analyzer::new(suricata, &self.cluster_args, &self.args.suricata, config)?;
            let mut survey = Report::default();
            let packets = import::packets(&self.path, &mut survey)?;
            let spans = survey.capture_spans.iter().flatten();
            let (first, last) = (
                spans.clone().map(|span| *span.start()).min(),
                spans.map(|span| *span.end()).max(),
            );
            let end = shift(last.unwrap_or_default(), SignedDuration::from_secs(1));
            let hunt = scope.with_rules(rules, Some(end))?;
            let selection = Selection::new(rules::parse(&hunt.rules), &supporting_rules(&analyzer.rules)?);
            if selection.counts().0 == 0 {
                return Err(Failure::usage("no rule can run")
                    .hint(hits::first_lines(selection.refused.into_iter()).join("\n")));
            }
            analyzer.rules = vec![RuleFile::of_text(rules::FILE, selection.text())];
            let period =
                first.max(hunt.scope.since)..hunt.scope.until.map_or(end, |until| until.min(end)).into();
            if period.is_empty() {
                return Err(Failure::new("the file has no packet of this period"));
            }
            let prepared = import::prepare(&analyzer, packets)?;
            Ok((analyzer, selection, prepared, survey, period))
        });
        let (analyzer, selection, (networks, pcap, summary), survey, period) =
            interrupts.guard(prepare).await??;
        let run = analyzer
            .suricata
            .run(&analyzer.settings(&networks, false), pcap, &mut interrupts)
            .await?;
        let read = blocking(move || {
            let mut report = SensorHunt {
                tap: TAP.into(),
                has_ended: true,
                unloaded: hits::first_lines(selection.refused.iter().cloned()),
                warnings: survey.warnings,
                ..SensorHunt::default()
            };
            let mut found = Hits::new(Origin::local(TAP, FROM_CAPTURE), &selection);
            for line in BufReader::new(run.eve).split(b'\n') {
                let line = line.map_err(|error| unreadable("Suricata's alerts", error))?;
                let is_outside = |hit: &Observation| !period.contains(&Some(hit.event_time));
                let hit = found.add(
                    &line,
                    |key: &_, start, stamp| summary.gaps.precede(key, start, stamp),
                    is_outside,
                );
                report.hits.extend(hit.map(|(hit, _)| hits::listed(hit, false)));
            }
            let analysis = Analysis {
                name: "the capture",
                version: &analyzer.suricata.version,
                config_flag: "--suricata-config",
                rules: &analyzer.rules,
                networks: &networks,
                packets: &summary,
                messages: &run.messages,
                totals: &found.totals,
            };
            let findings = analysis.of_packets();
            report.problems.extend(findings.problems);
            report.warnings.extend(findings.warnings);
            let rules = found.explain(&selection, &run.messages, &mut report);
            report.covered = analysis.has_read_all().then(|| Covered {
                suricata_version: analyzer.suricata.version.clone(),
                rules,
                supporting_rules: selection.counts().1,
                packets: summary.packets,
                bytes: summary.bytes,
                from: period.start,
                until: period.end.unwrap_or_default(),
                cut_connections: summary.gaps.connections,
                cut_bytes: summary.gaps.bytes,
                ..Covered::default()
            });
            Ok(RuleAnswer::new(vec![report]))
        });
        interrupts.guard(read).await?
    }
}

/// The rules of this machine that may set the bits of others.
fn supporting_rules(files: &[RuleFile]) -> Result<Vec<rules::Rule>, Failure> {
    let mut found = Vec::new();
    let mut take = |rule: rules::Rule| found.extend((rule.may_support() && !rule.is_pass()).then_some(rule));
    for file in files {
        let read = match &file.copy {
            Some(text) => rules::each(&text[..], &mut take),
            None => File::open(&file.path).and_then(|text| rules::each(BufReader::new(text), &mut take)),
        };
        read.map_err(|error| unreadable(&file.name, error))?;
    }
    Ok(found)
}

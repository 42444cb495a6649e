//! The records that Suricata makes of captures.

use std::collections::BTreeSet;
use std::fs::{self, File};

use trawl_analyzer::replay::totals::AlertTotals;
use trawl_client::Failure;
use trawl_client::progress::Meter;
use trawl_client::search::files::Version;
use trawl_client::search::files::{FROM_CAPTURE, Packets, TAP};
use trawl_events::Origin;
use trawl_transcript::Capture;

use super::cache::Key;
use super::database::Database;
use super::{ImportError, blocking, captures, log};
use crate::analyze::{Analysis, Analyzer, Interrupts, Networks, PacketSummary, convert};
use crate::source::unreadable;

/// Adds all that the result of an analysis depends on, beside its packets.
pub fn key(of_files: &Key, analyzer: &Analyzer) -> Result<Key, Failure> {
    let (mut key, networks) = (of_files.clone(), analyzer.networks(None));
    key.add(&analyzer.suricata.version);
    key.add(&networks.description);
    key.add([u8::from(analyzer.has_named_home_net())]);
    for (_, text) in analyzer.settings(&networks, true).files() {
        add_named_files(&mut key, &text, &mut BTreeSet::new());
        key.add(text);
    }
    for rules in &analyzer.rules {
        key.add(&rules.name);
        key.add(rules.digest);
        for path in rules
            .companions
            .iter()
            .map(|(path, _)| path)
            .chain(&rules.distant)
        {
            let added = File::open(path).and_then(|file| key.add_stream(file));
            added.map_err(|error| unreadable(path.display(), error))?;
        }
    }
    Ok(key)
}

/// Adds the versions of the files that settings name by an absolute path, such as includes and thresholds.
fn add_named_files(key: &mut Key, settings: &str, seen: &mut BTreeSet<String>) {
    let words = settings.split(|character: char| character.is_whitespace() || "\"'[]{},".contains(character));
    for word in words.filter(|word| word.starts_with('/')) {
        let Some(file) = fs::metadata(word).ok().filter(fs::Metadata::is_file) else {
            continue;
        };
        // The rules are in the key by their content.
        if !word.ends_with(".rules") && seen.insert(word.into()) {
            key.add(format!("{:?}", Version::of(&file)));
            if word.ends_with(".yaml") || word.ends_with(".yml") {
                add_named_files(key, &fs::read_to_string(word).unwrap_or_default(), seen);
            }
        }
    }
}

pub fn missing_rules(analyzer: &Analyzer) -> Option<String> {
    let cause = analyzer.missing_rules.as_ref()?;
    Some(format!(
        "{}, because there are no rules: {cause}; {}",
        trawl_client::search::files::WITHOUT_ALERTS,
        cause.advice()?
    ))
}

/// Rewrites the packets for Suricata, and chooses the networks that fit them. Blocks.
pub fn prepare(analyzer: &Analyzer, packets: Packets) -> Result<(Networks, File, PacketSummary), Failure> {
    let (mut networks, packets) = (analyzer.networks(None), packets.with_progress("preparing"));
    let (pcap, mut summary) = convert("the capture", packets.reader(), &networks)?;
    captures::check_end(&packets, summary.damage.take())?;
    if !analyzer.has_named_home_net() && summary.addresses.are_foreign(&networks) {
        // The addresses were judged by the other networks.
        (networks, summary.addresses) = (analyzer.all_networks(), Default::default());
    }
    Ok((networks, pcap, summary))
}

pub async fn import(
    analyzer: Analyzer,
    packets: Packets,
    mut database: Database,
) -> Result<Database, ImportError> {
    let ((networks, pcap, summary), analyzer) =
        blocking(move || Ok((prepare(&analyzer, packets)?, analyzer))).await?;
    let (settings, mut interrupts) = (analyzer.settings(&networks, true), Interrupts::listen()?);
    let run = analyzer
        .suricata
        .run(&settings, pcap, &mut interrupts)
        .await
        .map_err(ImportError::Suricata)?;
    let mut origin = Origin::local(TAP, FROM_CAPTURE);
    origin.source.version = Some(analyzer.suricata.version.as_str().into());
    let (mut database, summary, totals, losses) = blocking(move || {
        let meter = Meter::new("importing", run.eve.metadata().map_or(0, |found| found.len()));
        let mut totals = AlertTotals::default();
        let add = |line: &[u8], result: &mut _| {
            totals.add(line, result, |key: &_, start, stamp| {
                summary.gaps.precede(key, start, stamp)
            });
        };
        let losses = log::import(meter.count(run.eve), origin, &mut database, add)?;
        Ok((database, summary, totals, losses))
    })
    .await?;
    let analysis = Analysis {
        name: "the capture",
        version: &analyzer.suricata.version,
        config_flag: "--suricata-config",
        rules: &analyzer.rules,
        networks: &networks,
        packets: &summary,
        messages: &run.messages,
        totals: &totals,
    };
    // A full disk or a signal must not leave half a result in the cache.
    if !analysis.has_read_all() {
        let failure = Failure::new("Suricata ended before the last packet, or could not write its log");
        return Err(ImportError::Suricata(
            failure.hint("check the space in TMPDIR, and try again"),
        ));
    }
    let (findings, report) = (analysis.findings(), &mut database.report);
    report.notes.insert(0, analysis.method());
    report.warnings.extend(
        [
            findings.problems,
            losses.warnings("Suricata's log"),
            findings.warnings,
        ]
        .concat(),
    );
    Ok(database)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_changes_with_a_file_that_included_settings_name() {
        let directory = tempfile::tempdir().unwrap();
        let [included, thresholds] =
            ["more.yaml", "threshold.config"].map(|name| directory.path().join(name));
        fs::write(
            &included,
            format!("threshold-file: {thresholds:?}\ninclude: {included:?}"),
        )
        .unwrap();
        let names = ["", "suppress gen_id 1, sig_id 1"].map(|text| {
            fs::write(&thresholds, text).unwrap();
            let mut key = Key::default();
            add_named_files(
                &mut key,
                &format!("include: [{}]", included.display()),
                &mut BTreeSet::new(),
            );
            key.name()
        });
        assert_ne!(names[0], names[1]);
    }
}

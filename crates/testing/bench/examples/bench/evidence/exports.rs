//! Reads the files of a contender. Those of Trawl are first exported by trawl-standalone.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use super::contender::Contender;
use super::files::{files_below, read_frames};
use super::incidents::{Incident, Kind};
use super::tally::{Claim, StoredFlow, Tally};
use super::trawl::{CAPTURES, Installation, PACKETS};
use crate::network::BenchNetwork;
use crate::{Arguments, Outcome};

/// It has written files, but not a good one for each alert.
const EXIT_INCOMPLETE: i32 = 4;

/// What a contender has stored of each incident.
pub fn stored_flows(
    contender: Contender,
    network: &BenchNetwork,
    incidents: &[Incident],
    arguments: &Arguments,
) -> Outcome<Vec<StoredFlow>> {
    let mut tally = Tally::new(incidents);
    if contender.is_trawl() {
        export(
            &Installation::of(contender, arguments)?,
            network,
            &mut tally,
            arguments,
        )?;
    } else {
        for file in files_below(&network.path(PACKETS))? {
            read_frames(&file, |frame| tally.add_frame(frame))?;
        }
        // The files of pcap-log count as one, since a flow may span several.
        tally.end_file(Claim::Nothing);
    }
    Ok(tally.flows)
}

/// Exports the flow of every alert, and the context of every intrusion.
fn export(
    trawl: &Installation,
    network: &BenchNetwork,
    tally: &mut Tally<'_>,
    arguments: &Arguments,
) -> Outcome<()> {
    let (directory, log_file) = (
        network.path(CAPTURES),
        arguments.output.with_extension("export.log"),
    );
    let (mut log, began) = (String::new(), Instant::now());
    let mut export = |words: &[&str]| -> Outcome<String> {
        let mut command = Command::new(trawl.standalone());
        let output = command
            .arg("export")
            .args(words)
            .arg("-o")
            .arg(&directory)
            .output()?;
        log += &String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat());
        fs::write(&log_file, &log)?;
        match output.status.code() {
            Some(0 | EXIT_INCOMPLETE) => Ok(String::from_utf8_lossy(&output.stdout).into()),
            _ => Err(format!("an export has failed; see {}", log_file.display()).into()),
        }
    };
    let listed = export(&["--since=1d", "--list"])?;
    let beacons = Vec::from_iter(listed.lines().filter(|line| line.contains(Kind::Beacon.name())));
    for id in beacons.iter().filter_map(|line| line.split(' ').next()) {
        export(&["--context", "--for", id])?;
    }
    eprintln!("exported {} contexts in {:.1?}", beacons.len(), began.elapsed());
    let began = Instant::now();
    let printed = export(&["--since=1d"])?;
    let summary = printed.lines().last().unwrap_or_default();
    eprintln!(
        "exported in {:.1?}: {summary}; see {}",
        began.elapsed(),
        log_file.display()
    );
    files_below(&directory)?
        .iter()
        .try_for_each(|file| read_file(file, tally))
}

fn read_file(file: &Path, tally: &mut Tally<'_>) -> Outcome<()> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with("alert-") && name.ends_with(".pcapng") {
        let manifest = serde_json::from_slice(&fs::read(file.with_added_extension("manifest.json"))?)?;
        read_frames(file, |frame| tally.add_frame(frame))?;
        tally.end_file(match name.ends_with("-context.pcapng") {
            true => Claim::Nothing,
            false => Claim::of_manifest(&manifest),
        });
    }
    Ok(())
}

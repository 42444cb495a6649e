//! Reads each capture once, for its period and for what it lacks.

use std::io::Read;

use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::verify::timestamp;
use trawl_client::Failure;
use trawl_client::progress::Meter;
use trawl_client::search::describe::visible;
use trawl_client::search::files::{Content, Packets, Report, Span, extend};
use trawl_decompress::Decompressor;
use trawl_pcapng::{Packet, PacketReader, ReadError};
use trawl_text::counted;
use trawl_view::link::{self, LinkCounts};
use trawl_view::{Caveats, LoadedManifest, SignatureCheck, View, header_comments};

use super::inputs::{Capture, Inputs};
use crate::analyze::{UNDATED, first_lines};

#[derive(Default)]
struct Survey {
    packets: u64,
    undecoded: LinkCounts,
    undated: u64,
    span: Option<Span>,
}

/// Returns the captures that have packets. `None` if there are none, but there are logs. An analysis has its own
/// warnings about link types and times.
pub fn survey(inputs: &Inputs, is_analyzed: bool, report: &mut Report) -> Result<Option<Packets>, Failure> {
    let meter = Meter::new(
        "reading",
        inputs.captures.iter().map(|capture| capture.content.size).sum(),
    );
    let (mut usable, mut problems, mut doubts, mut notes) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for capture @ Capture { content, .. } in &inputs.captures {
        let (name, mut survey) = (&content.name, Survey::default());
        match (survey.read(meter.count(content.reader())), survey.packets) {
            (Ok(()), 0) => problems.push(format!("{name} has no packets")),
            (Ok(()), _) => {}
            (Err(error), count) => problems.push(format!(
                "{name}: {error}; packets that were read before that: {count}"
            )),
        }
        if survey.undecoded.total() > 0 && !is_analyzed {
            problems.push(format!(
                "packets of {name} were left out because their link type is not decoded: {}",
                survey.undecoded
            ));
        }
        if survey.undated > 0 && !is_analyzed {
            problems.push(format!(
                "{name} has {} {UNDATED}",
                counted(survey.undated, "packet")
            ));
        }
        let manifest = checked_manifest(capture);
        if let Err(problem) = &manifest {
            if inputs.is_handover {
                return Err(Failure::new(visible(problem))
                    .hint("do not rely on this archive; ask its sender for it again"));
            }
            problems.push(problem.clone());
        }
        let caveats = Caveats::of_comments(
            &header_comments(content.reader()),
            manifest.ok().flatten().as_ref(),
        );
        doubts.extend(
            caveats
                .warnings
                .iter()
                .map(|warning| format!("{name}: {warning}")),
        );
        notes.extend(caveats.notes.iter().map(|note| format!("{name}: {note}")));
        if survey.packets > 0 {
            usable.push((content.clone(), survey.span.clone()));
        }
        report.capture_spans.push(survey.span);
    }
    let problems = first_lines(problems.into_iter());
    if usable.is_empty() && inputs.logs.is_empty() {
        let causes = Vec::from_iter(problems.iter().map(|problem| visible(problem)));
        return Err(Failure::new(format!(
            "there is no packet to search: {}",
            causes.join("; ")
        )));
    }
    report
        .warnings
        .extend(problems.into_iter().chain(first_lines(doubts.into_iter())));
    report.notes.extend(first_lines(notes.into_iter()));
    if inputs.is_handover {
        report.notes.push("the capture matches its manifest, whose signature trawlctl capture verify checks; the sender's records are not signed".into());
    }
    Ok((!usable.is_empty()).then(|| Packets::new(usable)))
}

/// Fails for a `damage` of which the survey has not warned. A merge of files hides their own damages.
pub fn check_end(packets: &Packets, damage: Option<String>) -> Result<(), Failure> {
    let damage = damage.filter(|_| packets.files() > 1);
    damage.map_or(Ok(()), |damage| {
        Err(Failure::new(visible(&format!("a capture {damage}"))))
    })
}

impl Survey {
    fn read(&mut self, file: impl Read) -> Result<(), ReadError> {
        let mut reader = PacketReader::open(Decompressor::new(file)?)?;
        let mut packet = Packet::default();
        while reader.read_packet(&mut packet)? {
            self.packets += 1;
            if link::to_ethernet(packet.link_type, &packet.data).is_none() {
                self.undecoded.add(packet.link_type);
            }
            self.undated += u64::from(packet.time_ns.is_none());
            if let Some(time) = packet.time_ns.and_then(timestamp) {
                extend(&mut self.span, time);
            }
        }
        Ok(())
    }
}

/// The error says why the capture does not match its manifest.
fn checked_manifest(Capture { content, manifest }: &Capture) -> Result<Option<Manifest>, String> {
    let Some(file) = manifest else { return Ok(None) };
    let claim = LoadedManifest {
        manifest: read_manifest(file).map_err(|error| format!("{} is rejected: {error}", file.name))?,
        path: file.name.clone().into(),
        signature: SignatureCheck::NotChecked,
    };
    let view = View::read(content.name.clone(), content.reader(), Some(claim), |_| {})
        .map_err(|error| error.to_string())?;
    match view.problems() {
        [] => Ok(view.manifest().cloned()),
        problems => Err(format!(
            "{} differs from its manifest: {}",
            content.name,
            problems.join("; ")
        )),
    }
}

fn read_manifest(file: &Content) -> Result<Manifest, Box<dyn std::error::Error>> {
    let mut json = Vec::new();
    file.reader()
        .take(MAX_MANIFEST_BYTES + 1)
        .read_to_end(&mut json)?;
    Ok(Manifest::from_json(&json)?)
}

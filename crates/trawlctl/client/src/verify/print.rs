//! The findings of `trawlctl capture verify`, as text and as JSON.

use std::path::Path;

use serde_json::{Value, json};
use trawl_artifact::Measured;
use trawl_artifact::verify::timestamp;
use trawl_text::clean;
use trawl_view::table::{bytes, or_dash};

use super::{CheckedCapture, Evidence, Findings};
use crate::cli::VerifyArgs;

/// The names of the files of a handover that a trusted key has signed, and those of the others.
fn parts(evidence: &Evidence, findings: &Findings<'_>) -> Option<[Vec<String>; 2]> {
    let is_verified = findings.is_signed() && findings.is_valid();
    let names = |is_signed| {
        let members = evidence.entries.iter().map(|entry| entry.member);
        let members = members.filter(|member| (is_verified && member.part.is_signed()) == is_signed);
        Vec::from_iter(members.map(|member| member.to_string()))
    };
    (!evidence.entries.is_empty()).then(|| [true, false].map(names))
}

pub(super) fn text(args: &VerifyArgs, evidence: &Evidence, findings: &Findings<'_>) -> String {
    let mut lines = vec![format!("file:          {}", args.file.display())];
    lines.extend(
        findings
            .archive
            .iter()
            .map(|archive| size_and_hash("tar ", archive)),
    );
    for found in &findings.captures {
        let entry = found.capture.entry.filter(|_| findings.captures.len() > 1);
        lines.extend(entry.map(|entry| format!("\ncapture:       {}", entry.member)));
        lines.extend(capture_lines(args, found, findings.is_valid()));
    }
    if let Some([signed, others]) = parts(evidence, findings).filter(|[signed, _]| !signed.is_empty()) {
        lines.extend((findings.captures.len() > 1).then(String::new));
        lines.push(format!("signed:        {}", signed.join(", ")));
        lines.push(format!("not signed:    {}", others.join(", ")));
    }
    lines.join("\n")
}

fn size_and_hash(label: &str, of: &Measured) -> String {
    let (size, hash) = (format!("{label}size:"), format!("{label}sha256:"));
    format!(
        "{size:<15}{} bytes ({})\n{hash:<15}{}",
        of.size_bytes,
        bytes(of.size_bytes),
        of.sha256
    )
}

/// No capture is called verified unless all of the archive `is_valid`.
fn capture_lines(args: &VerifyArgs, found: &CheckedCapture<'_>, is_valid: bool) -> [String; 6] {
    let (capture, file) = (found.capture, &found.measured.salvageable);
    let signature = match (is_valid, found.is_signed) {
        (true, true) => ", signature verified",
        (true, false) => ", signature not checked",
        (false, _) => "",
    };
    let manifest = (capture.manifest.iter()).map(|_| format!("{}{signature}", capture.manifest_name));
    let references = manifest.chain(args.job.iter().map(|job| format!("status of {job}")));
    let references = references.reduce(|one, other| format!("{one}; {other}"));
    let names = (file.interfaces.iter()).map(|interface| clean(&or_dash(interface.name.clone()), 256));
    let stamp = |ns: Option<u64>| or_dash(ns.and_then(timestamp));
    [
        size_and_hash(capture.entry.map_or("", |_| "pcapng "), &found.measured),
        format!(
            "packets:       {} ({} cut to snaplen)",
            file.packets, file.truncated_packets
        ),
        format!(
            "interfaces:    {}",
            or_dash(names.reduce(|one, other| format!("{one}, {other}")))
        ),
        format!("first packet:  {}", stamp(file.first_packet_ns)),
        format!("last packet:   {}", stamp(file.last_packet_ns)),
        format!("compared with: {}", references.as_deref().unwrap_or("nothing")),
    ]
}

/// The measurements at the top are those of the first capture, and the results are those of all.
pub(super) fn json(path: &Path, evidence: &Evidence, findings: &Findings<'_>) -> Value {
    let (problems, caveats) = (findings.sentences(|found| &found.problems), findings.caveats());
    // With --no-signature-check, a file without problems is neither verified nor wrong.
    let verified = (findings.is_signed() || !problems.is_empty()).then_some(problems.is_empty());
    let mut report = measurements(path.display().to_string(), &findings.captures[0].measured);
    (report["verified"], report["signatureChecked"]) = (json!(verified), json!(findings.is_signed()));
    (report["problems"], report["warnings"]) = (json!(problems), json!(caveats.warnings));
    report["notes"] = json!(caveats.notes);
    if let Some(archive) = &findings.archive {
        report["tar"] = json!({"sizeBytes": archive.size_bytes, "sha256": archive.sha256});
        let of_capture = |found: &CheckedCapture<'_>| {
            Some(measurements(
                found.capture.entry?.member.to_string(),
                &found.measured,
            ))
        };
        report["captures"] = findings.captures.iter().filter_map(of_capture).collect();
    }
    if let Some([signed, others]) = parts(evidence, findings) {
        (report["signedParts"], report["unsignedParts"]) = (json!(signed), json!(others));
    }
    report
}

fn measurements(name: String, measured: &Measured) -> Value {
    let file = &measured.salvageable;
    json!({
        "file": name,
        "sizeBytes": measured.size_bytes,
        "sha256": measured.sha256,
        "packetCount": file.packets,
        "truncatedPackets": file.truncated_packets,
        "firstPacket": file.first_packet_ns.and_then(timestamp).map(|time| time.to_string()),
        "lastPacket": file.last_packet_ns.and_then(timestamp).map(|time| time.to_string()),
        "wellFormed": measured.contents.is_ok(),
    })
}

//! `trawlctl filter test`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use serde_json::{Value, json};
use trawl_decompress::Decompressor;
use trawl_filter::{Selection, Trace, Tracer};
use trawl_pcapng::{Packet, PacketReader, ReadError};
use trawl_view::link;

use super::near_misses::NearMisses;
use super::untested::Untested;
use super::{compiled, options};
use trawl_client::cli::TestArgs;
use trawl_client::{Failure, output};

/// Applies the filter to every packet of the file; prints the first ones and counts all.
pub fn test(args: &TestArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    let options = options(args.filter);
    let compiled = compiled(&args.expression, &options)?;
    let name = if args.file == Path::new("-") {
        "standard input".to_owned()
    } else {
        args.file.display().to_string()
    };
    for warning in &compiled.warnings {
        eprintln!("warning: {warning}");
    }
    let mut file = Decompressor::new(open(&args.file, &name)?)
        .map_err(ReadError::Io)
        .and_then(PacketReader::open)
        .map_err(|error| Failure::new(format!("{name}: {error}")))?;
    let (mut packets, mut matched, mut shown) = (0_u64, 0_u64, Vec::new());
    let mut untested = Untested::new(&compiled.normalized);
    let mut filter = Selection::from(compiled.filter.clone());
    let mut near_misses = NearMisses::new(&args.expression, options)?;
    let tracer = (args.limit > 0).then(|| Tracer::new(&args.expression, &options));
    let tracer = tracer
        .transpose()
        .map_err(|error| Failure::new(error.to_string()))?;
    let mut packet = Packet::default();
    let end = loop {
        match file.read_packet(&mut packet) {
            Ok(true) => {}
            end => break end.err(),
        }
        packets += 1;
        let frame = untested.frame_of(&packet);
        let is_kept = frame
            .as_deref()
            .is_some_and(|frame| filter.keeps(frame, packet.wire_length));
        matched += u64::from(is_kept);
        if let Some(frame) = frame.as_deref().filter(|_| !is_kept) {
            near_misses.add(&packet, frame);
        }
        if let Some(tracer) = tracer.as_ref().filter(|_| packets <= args.limit) {
            // A later fragment of a tunnel is kept for the sake of an earlier frame.
            let trace = frame.map(|frame| Trace {
                matched: is_kept,
                ..tracer.trace(&frame, packet.wire_length)
            });
            match args.output {
                Some(_) => shown.push(entry(packets, &packet, trace.as_ref())),
                None => output::line(&text(packets, &packet, trace.as_ref()))?,
            }
        }
    };
    match args.output {
        Some(_) => output::json(&json!({
            "filter": compiled.normalized,
            "packets": packets,
            "matched": matched,
            "untested": untested.total(),
            "complete": end.is_none(),
            "shown": shown,
        }))?,
        None => output::line(&summary(packets, matched, untested.total(), args.limit))?,
    }
    for warning in untested.warnings().chain(near_misses.warnings()) {
        eprintln!("warning: {warning}");
    }
    match end {
        None => Ok(()),
        Some(error) => Err(Failure::new(format!("{name}: {error}"))
            .hint("the packets before that place were tested; the rest of the file was not")),
    }
}

fn open(path: &Path, name: &str) -> Result<Box<dyn Read>, Failure> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    let fail = |error: &dyn std::fmt::Display| Failure::usage(format!("cannot read {name}: {error}"));
    let file = File::open(path).map_err(|error| fail(&error))?;
    if file.metadata().map_err(|error| fail(&error))?.is_dir() {
        return Err(fail(&"it is a directory"));
    }
    Ok(Box::new(file))
}

fn text(number: u64, packet: &Packet, trace: Option<&Trace>) -> String {
    let Some(trace) = trace else {
        return format!("{number:>6}  untested  {}", link::name(packet.link_type));
    };
    let verdict = if trace.matched { "match   " } else { "no match" };
    let mut text = format!("{number:>6}  {verdict}  {}", trace.headers);
    if !trace.matched {
        for test in &trace.tests {
            let sign = if test.holds { '+' } else { '-' };
            text.push_str(&format!("\n                  {sign} {}", test.text));
        }
    }
    text
}

fn entry(number: u64, packet: &Packet, trace: Option<&Trace>) -> Value {
    let tests: Vec<Value> = trace
        .iter()
        .flat_map(|trace| &trace.tests)
        .map(|test| json!({"test": test.text, "holds": test.holds}))
        .collect();
    json!({
        "number": number,
        "tested": trace.is_some(),
        "matched": trace.is_some_and(|trace| trace.matched),
        "seen": trace.map_or_else(|| link::name(packet.link_type), |trace| trace.headers.as_str().into()),
        "capturedBytes": packet.data.len(),
        "wireBytes": packet.wire_length,
        "tests": tests,
    })
}

fn summary(packets: u64, matched: u64, untested: u64, limit: u64) -> String {
    let more = if packets > limit && limit > 0 {
        format!("; the first {limit} are shown, see --limit")
    } else {
        String::new()
    };
    let rest = match untested {
        0 => String::new(),
        _ => format!(", {untested} were not tested"),
    };
    format!(
        "{packets} packets: {matched} match, {} do not{rest}{more}",
        packets - matched - untested
    )
}

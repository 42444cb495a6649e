//! Measures the first page of a transcript beside `tshark -z follow`: `transcript OUTPUT.json [MIB]`.

#[path = "../tests/support/wire.rs"]
mod wire;

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::json;
use trawl_pcapng::write::{self, FileHeader};
use trawl_transcript::{Format, Selection, Transcript};
use trawl_view::View;
use wire::{CLIENT, Connection, SERVER};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const FIRST: u16 = 2001;
const LAST: u16 = 2002;
const LARGE: u16 = 2003;
const SEGMENTS: usize = 40;
const REQUEST: &str = "GET /report HTTP/1.1";

fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [output] => compare(output, 1024),
        [output, mebibytes] => compare(output, mebibytes.parse()?),
        [mode, path, flow] => first_page(path, flow, mode == "verify"),
        _ => Err("usage: transcript OUTPUT.json [MIB]".into()),
    }
}

/// With `verifies`, also the pass that hashes and summarizes a file, as the UI does once for each capture.
fn first_page(path: &str, flow: &str, verifies: bool) -> Result<()> {
    let file = File::open(path)?;
    if verifies {
        View::read(path.into(), &file, None, |_| {})?;
    }
    let selection = Selection {
        flow: Some(flow.parse()?),
        ..Selection::default()
    };
    let format = Format {
        is_hex: false,
        decodes_http: true,
    };
    println!(
        "{:?}",
        Transcript::find(&file, &selection)?.page(&file, format, None)?
    );
    Ok(())
}

fn compare(output: &str, mebibytes: usize) -> Result<()> {
    let (capture, own) = (tempfile::NamedTempFile::new()?, std::env::current_exe()?);
    generate(capture.as_file(), mebibytes << 20)?;
    let path = capture.path().to_str().ok_or("TMPDIR is not UTF-8")?;
    let mut results = Vec::new();
    println!("| flow | program | seconds | share of tshark's time | MiB |\n|---|---|---|---|---|");
    for (flow, port) in [("first", FIRST), ("last", LAST), ("large", LARGE)] {
        let ends = format!("192.0.2.1:{port},198.51.100.1:80");
        let tshark = measure(
            "tshark".as_ref(),
            &[
                "-n",
                "-q",
                "-r",
                path,
                "-z",
                &format!("follow,tcp,ascii,{ends},1-100"),
            ],
        )?;
        let trawl = |mode| measure(&own, &[mode, path, &format!("tcp,{ends}")]);
        for (program, cost) in [
            ("tshark", tshark),
            ("Trawl", trawl("plain")?),
            ("Trawl, with hash and summary", trawl("verify")?),
        ] {
            let (Cost { seconds, mebibytes }, ratio) = (cost, cost.seconds / tshark.seconds);
            println!("| {flow} | {program} | {seconds:.2} | {ratio:.3} | {mebibytes:.0} |");
            results.push(json!({"flow": flow, "program": program, "seconds": seconds, "ratio": ratio, "mebibytes": mebibytes}));
        }
    }
    Ok(std::fs::write(output, json!(results).to_string())?)
}

#[derive(Clone, Copy)]
struct Cost {
    seconds: f64,
    /// Peak resident memory.
    mebibytes: f64,
}

fn measure(program: &Path, arguments: &[&str]) -> Result<Cost> {
    let started = Instant::now();
    let done = Command::new("time")
        .args(["-f", "%M"])
        .arg(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("cannot run GNU time: {error}"))?;
    let (seconds, messages) = (
        started.elapsed().as_secs_f64(),
        String::from_utf8_lossy(&done.stderr),
    );
    if !done.status.success() || !String::from_utf8_lossy(&done.stdout).contains(REQUEST) {
        return Err(format!("{} did not show the request: {messages}", program.display()).into());
    }
    Ok(Cost {
        seconds,
        mebibytes: messages.lines().last().unwrap_or_default().parse::<f64>()? / 1024.0,
    })
}

/// Short HTTP connections, and one that makes every tenth request.
fn generate(file: &File, size: usize) -> Result<()> {
    let (mut out, mut written) = (BufWriter::new(file), 0);
    out.write_all(&write::header(&FileHeader::default()))?;
    let mut append = |frames: Vec<Vec<u8>>| {
        let mut blocks = Vec::new();
        for frame in frames {
            written += write::packet_length(frame.len(), None);
            write::packet_head(
                &mut blocks,
                8 * written as u64,
                frame.len(),
                frame.len() as u32,
                None,
            );
            blocks.extend(&frame);
            write::packet_tail(&mut blocks, frame.len(), None);
        }
        out.write_all(&blocks).map(|()| written)
    };
    let short = |port| {
        let mut connection = Connection { port, next: [1, 1] };
        [connection.handshake(), download(&mut connection)].concat()
    };
    let mut large = Connection {
        port: LARGE,
        next: [1, 1],
    };
    append([short(FIRST), large.handshake()].concat())?;
    for port in 10_000..u16::MAX {
        if append(if port % 10 == 0 {
            download(&mut large)
        } else {
            short(port)
        })? >= size
        {
            break;
        }
    }
    append(short(LAST))?;
    out.flush()?;
    Ok(file.sync_all()?)
}

fn download(connection: &mut Connection) -> Vec<Vec<u8>> {
    let text = b"The quick brown fox jumps over the lazy dog.\n".repeat(32);
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n",
        SEGMENTS * text.len()
    );
    let mut frames = vec![
        connection.send(
            CLIENT,
            "A",
            format!("{REQUEST}\r\nHost: example.org\r\n\r\n").as_bytes(),
        ),
        connection.send(SERVER, "A", head.as_bytes()),
    ];
    for _ in 0..SEGMENTS / 2 {
        frames.extend(
            [(SERVER, &text[..]), (SERVER, &text), (CLIENT, &[])]
                .map(|(side, bytes)| connection.send(side, "A", bytes)),
        );
    }
    frames
}

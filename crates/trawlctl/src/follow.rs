//! `trawlctl capture follow`: prints one flow of a capture as a transcript, or extracts bytes of it.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Stdout, Write};
use std::ops::{ControlFlow, Range};

use trawl_client::cli::{ClusterArgs, FlowSide, FollowArgs};
use trawl_client::search::describe::visible;
use trawl_client::{Failure, output};
use trawl_transcript::{Error, Extract, Format, Matched, Row, Selection, Side, Transcript};

use crate::source::{Source, no_temporary_file};

pub async fn run(cluster_args: &ClusterArgs, args: &FollowArgs) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    let flow = args.flow.as_deref().map(str::parse).transpose();
    let selection = Selection {
        flow: flow.map_err(|error| Failure::usage(format!("--flow: {error}")))?,
        vlans: args.vlan.clone(),
        connection: args.connection,
        event: None,
    };
    let raw = args.raw.map(|side| match side {
        FlowSide::Client => Extract::Side(Side::Client),
        FlowSide::Server => Extract::Side(Side::Server),
    });
    let extract = raw.or(args.body.map(Extract::Body));
    if extract.is_some() && io::stdout().is_terminal() {
        return Err(
            Failure::usage("--raw and --body write bytes that could control your terminal")
                .hint("redirect the output to a file, or use --hex"),
        );
    }
    let source = Source::open(cluster_args, &args.capture, &args.gateway, args.partial).await?;
    let name = visible(&source.name);
    if !source.problems.is_empty() {
        return Err(
            Failure::new(format!("{name}: {}", visible(&source.problems.join("; "))))
                .hint("do not rely on this file; fetch it again with trawlctl capture download"),
        );
    }
    warn(&source.warnings());
    warn(&trawl_view::content_warnings(None, source.manifest.as_ref()));
    let file = seekable(source.content).map_err(no_temporary_file)?;
    let transcript = Transcript::find(&file, &selection).map_err(|error| failure(&name, &error))?;
    warn(&transcript.warnings);
    if transcript.connections > 1 && args.connection.is_none() {
        let Transcript {
            connection,
            connections,
            ..
        } = transcript;
        warn(&[format!(
            "this is connection {connection} of {connections} with these ports; choose another with --connection"
        )]);
    }

    let mut out = Output {
        writer: BufWriter::new(io::stdout()),
        result: Ok(()),
    };
    let problems = match extract {
        Some(wanted) => transcript.extract(&file, wanted, &mut |bytes| out.write(bytes)),
        None => print(&transcript, &file, args, &mut out).map(|()| Vec::new()),
    };
    out.finish()?;
    let mut problems = problems.map_err(|error| failure(&name, &error))?;
    problems.extend(transcript.damage.map(|damage| format!("{name}: {damage}")));
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::new("the output is incomplete or ambiguous").hint(problems.join("\n"))),
    }
}

fn warn(warnings: &[String]) {
    output::warn(warnings.iter().map(|warning| visible(warning)));
}

/// The file is read more than once, so a pipe is copied.
fn seekable(mut file: File) -> io::Result<File> {
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile()?;
    io::copy(&mut file, &mut copy)?;
    Ok(copy)
}

fn failure(name: &str, error: &Error) -> Failure {
    match error {
        Error::Read(_) => Failure::new(format!("{name}: {error}")),
        Error::NoBody(_) | Error::NoConnection(_) => Failure::new(format!("{name} {error}")),
        Error::SeveralFlows(flows) => {
            let choices = String::from_iter(flows.iter().map(|flow| format!("\n--flow '{flow}'")));
            Failure::usage(format!("{name} {error}"))
                .hint(format!("name one; these come first in the file:{choices}"))
        }
        _ => {
            Failure::new(format!("{name} {error}")).hint("trawlctl capture view FILE lists the largest flows")
        }
    }
}

fn print(transcript: &Transcript, file: &File, args: &FollowArgs, out: &mut Output) -> Result<(), Error> {
    let [client, server] = [Side::Client, Side::Server].map(|side| transcript.endpoint(side));
    let start = transcript
        .start()
        .map(|time| format!(", from {time:.3}"))
        .unwrap_or_default();
    let head = format!(
        "# {} {client} -> {server}{start}\n# trigger: {}\n",
        transcript.flow.protocol_name(),
        transcript.describe_trigger()
    );
    let _ = out.write(head.as_bytes());
    if let Some(matched) = transcript.matched() {
        let _ = out.write(describe_match(&matched).as_bytes());
    }
    let format = Format {
        is_hex: args.hex,
        decodes_http: !args.as_sent,
    };
    transcript.rows(file, format, &mut |row| {
        // Payload never reaches the margin, so it cannot pose as a note or as the other side.
        let mark = if row.is_match() { '!' } else { ' ' };
        let text = match row {
            Row::Turn(origin) => format!("\n# {}, {}\n", origin.side, transcript.place(origin)),
            Row::Note(origin, note) => format!("#{mark} {}\n", note.describe(origin)),
            Row::Line(line) => {
                let sender = match line.side {
                    _ if line.is_aside => '?',
                    Side::Client => '>',
                    Side::Server => '<',
                };
                format!(
                    "{sender}{mark} {}\n{}",
                    line.text,
                    underline("", &line.text, &line.contents)
                )
            }
        };
        out.write(text.as_bytes())
    })
}

fn describe_match(matched: &Matched) -> String {
    let rule = matched.rule.iter().map(|rule| format!("# rule: {rule}\n"));
    let fields = matched.fields.iter().map(|field| {
        let name = format!("{}: ", field.name);
        format!(
            "=  {name}{}\n{}",
            field.value,
            underline(&name, &field.value, &field.contents)
        )
    });
    let remarks = matched.remarks.iter().map(|remark| format!("# {remark}\n"));
    rule.chain(fields).chain(remarks).collect()
}

/// A note that points at these parts of the line above it, whose text follows `lead`. Empty without a part.
fn underline(lead: &str, text: &str, parts: &[Range<usize>]) -> String {
    let Some(last) = parts.last() else {
        return String::new();
    };
    let marks = text[..last.end]
        .char_indices()
        .map(|(at, character)| match character {
            '\t' => '\t',
            _ if parts.iter().any(|part| part.contains(&at)) => '^',
            _ => ' ',
        });
    format!(
        "#  {}{}\n",
        " ".repeat(lead.chars().count()),
        String::from_iter(marks)
    )
}

/// Standard output, up to its first error. A closed pipe is no failure.
struct Output {
    writer: BufWriter<Stdout>,
    result: io::Result<()>,
}

impl Output {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        if let Err(error) = self.writer.write_all(bytes) {
            self.result = Err(error);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    fn finish(mut self) -> Result<(), Failure> {
        match self.result.and_then(|()| self.writer.flush()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                Err(Failure::new(format!("cannot write to standard output: {error}")))
            }
            _ => Ok(()),
        }
    }
}

//! `trawlctl capture follow`: prints one flow of a capture as a transcript, or extracts bytes of it.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Stdout, Write};
use std::ops::ControlFlow;
use std::time::Duration;

use trawl_client::cli::{ClusterArgs, FlowSide, FollowArgs};
use trawl_client::search::describe::visible;
use trawl_client::search::files::{Files, Packets};
use trawl_client::search::packets::Presence;
use trawl_client::{Failure, capture, output, resource};
use trawl_search::filter::IdPrefix;
use trawl_transcript::{
    Capture, Error, Extract, FlowPattern, Format, Selection, Side, Transcript, write_text,
};
use trawl_ui::TranscriptQuery;

use crate::import;
use crate::source::{Source, no_temporary_file};

/// A download needs only the gateway, so an unreachable API server must not stop the transcript.
const JOB_TIMEOUT: Duration = Duration::from_secs(5);

pub async fn run(cluster_args: &ClusterArgs, args: &FollowArgs) -> Result<(), Failure> {
    args.file.tunnel_ports.configure();
    let flow = args.flow.as_deref().map(str::parse).transpose();
    let mut selection = Selection {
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
    let id = args.capture.to_str().and_then(|text| text.parse().ok());
    if args.file.path.is_some() && id.is_none() {
        return Err(
            Failure::usage("--file needs the ID of a record").hint("trawlctl search --file lists the IDs")
        );
    }
    let print_from_files = async |files: Option<&Files>| {
        let Some((files, id)) = files.zip(id) else {
            return Ok(false);
        };
        let mut selection = selection.clone();
        let packets = select_record(files, id, &mut selection).await?;
        print(&files.name(), &packets, &selection, extract, args).map(|()| true)
    };
    if import::with_files(cluster_args, &args.file, print_from_files).await? {
        return Ok(());
    }
    let id = match args
        .capture
        .to_str()
        .filter(|_| id.is_some() && !args.capture.exists())
    {
        Some(text) => Source::record_named(cluster_args, text).await,
        None => None,
    };
    let source = match id {
        Some(id) => {
            let (source, flow, alert) = Source::of_record(cluster_args, id, &args.gateway).await?;
            // Another flow has nothing that the alert has matched.
            selection.event = alert.filter(|_| selection.flow.is_none());
            selection.flow = selection
                .flow
                .or(flow.and_then(|flow| flow.to_string().parse().ok()));
            source
        }
        None => Source::open(cluster_args, &args.capture, &args.gateway, args.partial).await?,
    };
    let name = visible(&source.name);
    if !source.problems.is_empty() {
        return Err(
            Failure::new(format!("{name}: {}", visible(&source.problems.join("; "))))
                .hint(trawl_client::view::GET_AGAIN),
        );
    }
    if selection.flow.is_none() {
        selection.flow = kept_flow(&source).await;
    }
    let (caveats, head) = source.read_caveats()?;
    caveats.lines().for_each(|line| eprintln!("{}", visible(&line)));
    let file = seekable(&head, source.content).map_err(no_temporary_file)?;
    print(&name, &file, &selection, extract, args)
}

/// Completes `selection` with the flow of a record, and returns the packets that have this flow.
async fn select_record(files: &Files, id: IdPrefix, selection: &mut Selection) -> Result<Packets, Failure> {
    let id = files.search(async |client| client.resolve(id).await).await?;
    let context = files.search(async |client| client.context(id).await).await?;
    let record = context.ok_or_else(|| files.unknown_id(id))?.observation;
    let query =
        TranscriptQuery::of_record("", &record).ok_or_else(|| Failure::new("the record names no flow"))?;
    let stored = files.judge(&record);
    if stored.presence == Presence::NotKept {
        return Err(Failure::new(format!(
            "there is no transcript, because {}",
            stored.reason
        )));
    }
    let own = query.selection()?;
    (selection.flow, selection.event) = (selection.flow.or(own.flow), own.event);
    if selection.vlans.is_empty() {
        selection.vlans = own.vlans;
    }
    let (packets, left_out) = files.packets_around(query.time);
    output::warn(files.warnings().into_iter().chain(left_out));
    Ok(packets)
}

fn print(
    name: &str,
    file: &dyn Capture,
    selection: &Selection,
    extract: Option<Extract>,
    args: &FollowArgs,
) -> Result<(), Failure> {
    let transcript = Transcript::find(file, selection).map_err(|error| failure(name, &error))?;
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
        Some(wanted) => transcript.extract(file, wanted, &mut |bytes| out.write(bytes)),
        None => {
            let format = Format {
                is_hex: args.hex,
                decodes_http: !args.as_sent,
            };
            let written = write_text(&transcript, file, format, &mut |text| out.write(text.as_bytes()));
            written.map(|()| Vec::new())
        }
    };
    out.finish()?;
    let mut problems = problems.map_err(|error| failure(name, &error))?;
    problems.extend(transcript.damage.map(|damage| format!("{name}: {damage}")));
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::new("the output may be incomplete or ambiguous").hint(problems.join("\n"))),
    }
}

/// The flow that a downloaded capture is filed under, if that is a flow of its context. Only its job says that.
async fn kept_flow(source: &Source) -> Option<FlowPattern> {
    let manifest = source
        .manifest
        .as_ref()
        .filter(|manifest| manifest.context.is_some())?;
    let cluster = source.installation.as_ref()?.cluster.as_ref()?;
    let cluster = cluster.connect().await.ok()?;
    let job = resource::get(&cluster, &manifest.job.name);
    let job = tokio::time::timeout(JOB_TIMEOUT, job).await.ok()?.ok()?;
    capture::flow_in_context(&job)?.parse().ok()
}

fn warn(warnings: &[String]) {
    output::warn(warnings.iter().map(|warning| visible(warning)));
}

/// The file is read more than once, so a pipe is copied.
fn seekable(head: &[u8], mut file: File) -> io::Result<File> {
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile()?;
    copy.write_all(head)?;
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

//! `trawl-captured record`: one capture on one machine, by its daemon or by an interface opened for it.

mod daemon;
mod file_hash;
mod own_interface;
mod report;
mod trigger;

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
pub(crate) use report::{balance_lines, print_notes, stop_reason};
use trawl_control::validation::validate_capture;
use trawl_control::{AttachmentStatus, Capture, ChecksumAlgorithm, Ended, StopReason, TapIdentity};
use trawl_dataplane::sys::device;
use trawl_filter::Compiled;
use trigger::Signals;

use crate::attachment::interfaces::Interfaces;
use crate::cli::RecordArgs;
use crate::commands::local_daemon::LocalDaemon;
use crate::output::{message, warning};
use crate::{WrongUsage, filter, privileges};

/// What `prepare` has checked and created.
pub(crate) struct Prepared {
    args: RecordArgs,
    interfaces: Interfaces,
    /// For writing only, which allows direct I/O.
    file: File,
    /// The same file, to hash it at the end.
    reader: File,
    compiled: Compiled,
    /// Absent with `--alone`.
    daemon: Option<LocalDaemon>,
}

/// The result of a recording.
struct Outcome {
    ended: Ended,
    trigger_ns: u64,
    /// Requested start of the file, in nanoseconds before the trigger.
    pre_requested_ns: u64,
    /// Actual start of the file, in nanoseconds before the trigger.
    pre_covered_ns: u64,
    /// How to get more from before the trigger.
    advice: &'static str,
    /// Why the packets of some interfaces were missing at the end.
    missing: Option<String>,
}

/// The problem of a tap of which only some interfaces receive.
fn missing_part(status: &AttachmentStatus) -> Option<String> {
    status.problem.clone().filter(|_| status.is_partial())
}

/// Checks the arguments, creates the file with all rights of the user, and then drops capabilities that recording does not
/// need. Must run before the first thread, because threads inherit capabilities.
pub(crate) fn prepare(args: RecordArgs) -> anyhow::Result<Prepared> {
    let interfaces = Interfaces::of_options(&args.interface, args.sharing.exclusive)?;
    check(&args)?;
    let compiled = filter::compile(args.filter.as_deref().unwrap_or_default(), !args.no_tunnels)
        .context(WrongUsage("--filter"))?;
    for sentence in compiled.expansion.sentences() {
        message!("filter: {sentence}");
    }
    for warning in &compiled.warnings {
        warning!("{warning}");
    }
    let created = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&args.output);
    let file = created.with_context(|| {
        format!(
            "cannot create {}; its directory must exist and be writable",
            args.output.display()
        )
    })?;
    let reader = File::open(&args.output)
        .inspect_err(|_| remove_if_empty(&args.output))
        .with_context(|| format!("cannot read {}; check the umask", args.output.display()))?;
    let daemon = (!args.alone).then(|| LocalDaemon::new(&args.daemon.socket));
    let prepared = Prepared {
        args,
        interfaces,
        file,
        reader,
        compiled,
        daemon,
    };
    if let Err(e) = privileges::drop_unneeded() {
        remove_if_empty(&prepared.args.output);
        return Err(e);
    }
    Ok(prepared)
}

pub(crate) async fn run(prepared: Prepared) -> anyhow::Result<ExitCode> {
    let output = prepared.args.output.clone();
    let file = prepared.reader.try_clone()?;
    match record(prepared).await {
        Ok((args, outcome)) => {
            // The signals of the recording are still caught, and would be ignored.
            let mut signals = Signals::new()?;
            let sha256 =
                file_hash::sha256(file, outcome.ended.checksum.clone(), signals.wait_for_stop()).await;
            report::print(&args, &outcome, &sha256);
            let failed = outcome.ended.stop_reason == StopReason::Error || sha256.is_err();
            Ok(ExitCode::from(u8::from(failed)))
        }
        Err(e) => {
            remove_if_empty(&output);
            Err(e)
        }
    }
}

async fn record(mut prepared: Prepared) -> anyhow::Result<(RecordArgs, Outcome)> {
    if let Some(daemon) = prepared.daemon.take()
        && let Some(attachment) = daemon.attachment_or_advice(&prepared.interfaces).await?
    {
        return daemon::record(prepared, &daemon.client, &attachment).await;
    }
    own_interface::record(prepared).await
}

/// Removes the output of a failed recording, unless packets were written.
fn remove_if_empty(output: &Path) {
    let empty = output
        .symlink_metadata()
        .is_ok_and(|m| m.is_file() && m.len() == 0);
    if empty && let Err(e) = std::fs::remove_file(output) {
        message!("note: cannot remove the empty file {}: {e}", output.display());
    }
}

fn check(args: &RecordArgs) -> anyhow::Result<()> {
    if args.output == Path::new("-") {
        bail!(WrongUsage(
            "--output: standard output is not supported; name a file"
        ));
    }
    validate_capture(&request(args, crate::attachment::interfaces::command_tap())).map_err(|refused| {
        let flag = match refused.field.as_deref() {
            Some("durationMs") => "--duration must be 1ms to 1h",
            Some("maxSizeBytes") => "--max-size must be 1Mi to 1Gi",
            Some("preTriggerMs") => "--pre must be at most 30d",
            _ => "--snaplen must be 0 for whole packets, or 64 to 262144",
        };
        WrongUsage(flag)
    })?;
    if args.output.symlink_metadata().is_ok() {
        bail!(
            "{} already exists; choose another --output",
            args.output.display()
        );
    }
    for name in &args.interface {
        if device::link(name)
            .with_context(|| format!("cannot read the state of {name}"))?
            .is_none()
        {
            bail!("interface {name} not found in this network namespace; check the name with `ip link`");
        }
    }
    Ok(())
}

/// The capture request that the arguments describe.
fn request(args: &RecordArgs, tap: TapIdentity) -> Capture {
    let milliseconds = |d: std::time::Duration| d.as_millis().try_into().unwrap_or(u64::MAX);
    Capture {
        tap,
        filter: args.filter.clone(),
        filter_tunnels: !args.no_tunnels,
        drop_duplicates: args.drop_duplicates,
        duration_ms: milliseconds(args.duration),
        max_size_bytes: args.max_size,
        snaplen: args.snaplen,
        trigger_ns: None,
        pre_trigger_ms: milliseconds(args.pre),
        comments: vec![],
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        tunnel_port: None,
        flow_starts: true,
        priority: None,
    }
}

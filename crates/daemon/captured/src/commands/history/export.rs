//! `trawl-captured history export`.

use std::fs::File;
use std::ops::ControlFlow;
use std::os::unix::fs::OpenOptionsExt;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, bail};
use trawl_control::{Checksum, ChecksumAlgorithm, Ended, StopReason};
use trawl_dataplane::{CaptureSpec, Past};
use trawl_serve::signals::ShutdownSignals;
use trawl_text::counted;

use super::query::{ProgressLine, Query};
use crate::cli::history::ExportArgs;
use crate::commands::record::{balance_lines, stop_reason};
use crate::quantity::{format_bytes, format_period};
use crate::{APPLICATION, WrongUsage, on_runtime, output, privileges};

pub(super) fn run(args: &ExportArgs) -> anyhow::Result<ExitCode> {
    if args.max_size < 1 << 20 {
        bail!(WrongUsage("--max-size must be 1Mi or more"));
    }
    if (1..64).contains(&args.snaplen) {
        bail!(WrongUsage("--snaplen must be 0 for whole packets, or 64 or more"));
    }
    if args.output.as_os_str() == "-" {
        bail!(WrongUsage(
            "--output: standard output is not supported; name a file"
        ));
    }
    let query = Query::new(&args.query)?;
    // As private as the history that it comes from.
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&args.output);
    let file =
        file.with_context(|| format!("cannot create {}; choose another --output", args.output.display()))?;
    privileges::drop_all_but_read_search()?;
    on_runtime(async {
        let (mut signals, is_stopped) = (ShutdownSignals::new()?, Arc::new(AtomicBool::new(false)));
        let stop = Arc::clone(&is_stopped);
        tokio::spawn(async move {
            signals.recv().await;
            stop.store(true, Ordering::Relaxed);
        });
        let ended = export(args, &query, file, &is_stopped);
        output::print(summary(args, &query, &ended).as_bytes())?;
        Ok(ExitCode::from(u8::from(ended.stop_reason == StopReason::Error)))
    })
}

fn export(args: &ExportArgs, query: &Query, file: File, is_stopped: &AtomicBool) -> Ended {
    let spec = CaptureSpec {
        filter: query.filter.clone(),
        filter_text: args.query.filter.clone().unwrap_or_default(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 0,
        max_size: args.max_size,
        snaplen: args.snaplen,
        drop_duplicates: args.drop_duplicates,
        comments: vec![],
        interface: query.interface.clone(),
        application: APPLICATION.into(),
        speed: None,
        checksum: ChecksumAlgorithm::Sha256,
        event: None,
        flow_starts: false,
    };
    let mut line = ProgressLine::new(query.window.clone());
    let past = Past::of_snapshot(query.snapshot.clone());
    trawl_dataplane::export(&past, query.window.clone(), &spec, file, |reached_ns| {
        line.update(reached_ns);
        match is_stopped.load(Ordering::Relaxed) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    })
    .ended
}

fn summary(args: &ExportArgs, query: &Query, ended: &Ended) -> String {
    let mut text = format!(
        "{}: {}, {}\ncovers {}\n",
        args.output.display(),
        counted(ended.packets, "packet"),
        format_bytes(ended.bytes),
        format_period(query.window.start, ended.ended_at_ns)
    );
    if ended.stop_reason != StopReason::Duration {
        text += &format!("ended because {}\n", stop_reason(ended));
    }
    text += &balance_lines(ended);
    if let Checksum::Sha256(hash) = &ended.checksum {
        text += &format!("sha256 {hash}\n");
    }
    text
}

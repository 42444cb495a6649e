//! `trawl-captured attach`: keeps an interface attached to the daemon, for the history of later recordings.

use std::process::ExitCode;
use std::time::Duration;

use tokio::time::sleep;
use trawl_control::{Attach, Attachment, AttachmentStatus, Client, TapIdentity};
use trawl_serve::signals::ShutdownSignals;

use crate::attachment::interfaces::{Interfaces, label};
use crate::cli::{AttachArgs, SharingArgs};
use crate::commands::record::print_notes;
use crate::output::{message, warning};
use crate::quantity::format_bytes;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(args: AttachArgs) -> anyhow::Result<ExitCode> {
    let mut signals = ShutdownSignals::new()?;
    let client = Client::new(&args.daemon.socket);
    let interfaces = Interfaces::of_options(&args.interface, args.sharing.exclusive)?;
    let request = Attach {
        history_bytes: args.history,
        history_ms: args.history_time.map(|time| time.as_millis() as u64),
        ..request_for(&interfaces, args.sharing)
    };
    let attachment = tokio::select! {
        attached = client.attach(request.clone()) => attached?,
        () = signals.recv() => return Ok(ExitCode::SUCCESS),
    };
    tokio::select! {
        () = keep_attached(&client, &request, attachment) => {}
        () = signals.recv() => {
            let seconds = trawl_control::ATTACH_LINGER_SECS;
            message!("stopped; the daemon closes {interfaces} in {seconds} s unless another client uses it");
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The kind and all interfaces are part of the identity. Otherwise two commands that disagree about them would replace
/// each other's attachment for ever.
pub(crate) fn request_for(interfaces: &Interfaces, sharing: SharingArgs) -> Attach {
    let tap = TapIdentity {
        namespace: "trawl-attach".into(),
        name: interfaces.to_string(),
        uid: if interfaces.is_mirror() { "mirror" } else { "node" }.into(),
    };
    Attach {
        refuse_xdp_programs: !interfaces.is_mirror() && !sharing.node,
        ..interfaces.request(tap)
    }
}

/// Attaches the interface again whenever the daemon has closed it.
async fn keep_attached(client: &Client, request: &Attach, mut attachment: Attachment) {
    loop {
        let opened = attachment.status().clone();
        print_attached(&opened);
        tokio::select! {
            error = attachment.closed() => message!("{error}; attaching {} again", request.tap.name),
            () = report_changes(client, opened) => {}
        }
        drop(attachment);
        attachment = attach_again(client, request).await;
    }
}

fn print_attached(status: &AttachmentStatus) {
    if let Some(problem) = status.problem.as_ref().filter(|_| status.closed) {
        return warning!("{problem}");
    }
    let interface = &status.source.spec().interface;
    let history = status.history.map(|h| format_bytes(h.budget_bytes));
    let disk = status
        .disk_history
        .as_ref()
        .map(|disk| format!(" and {} on disk", format_bytes(disk.budget_bytes)));
    let history = history.map(|memory| memory + disk.as_deref().unwrap_or_default());
    message!(
        "{} is attached ({}, history {}); `trawl-captured record -i {interface} --pre 1m` includes it",
        label(status),
        status.mode.as_str(),
        history.as_deref().unwrap_or("not known yet")
    );
    print_notes(status);
}

/// Reports when the problem of the interface changes, and when the daemon has opened it anew.
async fn report_changes(client: &Client, mut last: AttachmentStatus) {
    loop {
        sleep(POLL_INTERVAL).await;
        // A daemon that has ended is reported by the connection that holds the attachment.
        let Ok(daemon) = client.status().await else {
            continue;
        };
        let Some(now) = daemon.attachments.into_iter().find(|a| a.tap == last.tap) else {
            continue;
        };
        if now.rebinds() != last.rebinds() {
            print_attached(&now);
        } else if now.problem != last.problem {
            match &now.problem {
                Some(problem) => warning!("{problem}"),
                None => message!("{} has recovered", now.tap.name),
            }
        }
        let disk_problem = |status: &AttachmentStatus| status.disk_history.as_ref()?.problem.clone();
        match (disk_problem(&last), disk_problem(&now)) {
            (None, Some(problem)) => warning!("history on disk: {problem}"),
            (Some(_), None) => message!("the history on disk has recovered"),
            _ => {}
        }
        last = now;
    }
}

/// Retries until the daemon attaches the interface. Reports each reason once.
async fn attach_again(client: &Client, request: &Attach) -> Attachment {
    let mut reported = String::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let error = match client.attach(request.clone()).await {
            Ok(attachment) => return attachment,
            Err(error) => error,
        };
        let reason = error.to_string();
        if reason != reported {
            message!("{reason}; retrying");
            reported = reason;
        }
    }
}

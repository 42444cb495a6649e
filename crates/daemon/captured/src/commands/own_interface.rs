//! An interface that a command opens for itself, without the daemon.

use std::sync::Arc;

use anyhow::anyhow;

use crate::attachment::interfaces::{Interfaces, command_tap};
use crate::attachment::open::refuse_xdp_programs;
use crate::attachment::{Attachment, Predecessor};
use crate::cli::{RingArgs, SharingArgs};
use crate::output::message;

/// Opens an interface for this command alone.
pub(crate) async fn open(
    interfaces: Interfaces,
    args: &RingArgs,
    sharing: SharingArgs,
) -> anyhow::Result<Arc<Attachment>> {
    let is_exclusive = interfaces.is_mirror();
    if !is_exclusive && !sharing.node {
        refuse_xdp_programs(&interfaces).map_err(|refused| anyhow!(refused.message))?;
    }
    if !is_exclusive && (args.backend.is_some() || args.busy_poll.is_some()) {
        message!(
            "note: {interfaces} is shared, so --backend and --busy-poll have no effect; add --exclusive"
        );
    }
    let ring = args.history_limits().apply(args.ring_options(), 0);
    let opened = Attachment::open(command_tap(), interfaces, ring, Predecessor::default());
    opened.await.map(Arc::new).map_err(|refused| match is_exclusive {
        true => anyhow!(refused.message).context("with --exclusive"),
        false => anyhow!(refused.message),
    })
}

/// Checks the attachment, and replaces it when its interface had to be reopened. Call it once a second.
pub(crate) async fn supervise(attachment: &mut Arc<Attachment>) {
    let problem = |attachment: &Attachment| attachment.status().problem;
    let before = problem(attachment);
    if let Some(reopened) = attachment.supervise().await {
        *attachment = Arc::new(reopened);
        message!("{} was reopened; its history begins now", attachment.interfaces);
    }
    if let Some(problem) = problem(attachment).filter(|now| before.as_ref() != Some(now)) {
        message!("{problem}");
    }
}

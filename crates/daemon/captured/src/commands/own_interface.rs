//! An interface that a command opens for itself, without the daemon.

use std::sync::Arc;

use anyhow::anyhow;

use crate::attachment::interfaces::{Interfaces, command_tap};
use crate::attachment::{Attachment, Predecessor};
use crate::cli::RingArgs;
use crate::output::message;

/// Opens an interface for this command alone.
pub(crate) async fn open(interfaces: Interfaces, args: &RingArgs) -> anyhow::Result<Arc<Attachment>> {
    let ring = args.history_limits().apply(args.ring_options(), 0);
    let opened = Attachment::open(command_tap(), interfaces, ring, Predecessor::default());
    opened
        .await
        .map(Arc::new)
        .map_err(|refused| anyhow!(refused.message))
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

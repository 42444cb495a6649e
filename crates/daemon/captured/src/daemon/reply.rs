//! Sends replies to clients, each within a deadline.

use tokio::time::timeout;
use trawl_control::server::REPLY_DEADLINE;
use trawl_control::{Connection, Reply};

/// Sends a reply. Returns false when the client disconnected or did not read it in time.
pub(crate) async fn send_reply(connection: &Connection, reply: &Reply) -> bool {
    match timeout(REPLY_DEADLINE, connection.send(reply)).await {
        Ok(Ok(())) => true,
        Ok(Err(e)) => {
            tracing::info!(error = %e, "cannot send a reply");
            false
        }
        Err(_) => {
            tracing::info!("timed out sending a reply");
            false
        }
    }
}

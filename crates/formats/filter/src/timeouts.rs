//! How long a silent flow can still raise an alert: Suricata's default timeouts, and a margin for its flow manager.

use std::time::Duration;

/// A TCP connection, also after one FIN.
pub const CONNECTION: Duration = Duration::from_secs(600 + 60);
/// A connection that both sides have closed.
pub const CLOSED_CONNECTION: Duration = Duration::from_secs(60 + 15);
/// Any other flow.
pub const CONNECTIONLESS: Duration = Duration::from_secs(300 + 60);

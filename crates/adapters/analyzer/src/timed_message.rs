//! A problem that the status of an analyzer mentions for a while.

use std::time::Instant;

/// What went wrong, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedMessage {
    pub at: Instant,
    pub message: String,
}

impl TimedMessage {
    pub fn new(at: Instant, message: impl Into<String>) -> Self {
        Self {
            at,
            message: message.into(),
        }
    }
}

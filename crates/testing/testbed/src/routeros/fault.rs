//! Failures of single commands, which tests schedule.

/// Which command fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The read after this many others.
    Read(usize),
    /// The write after this many others, which is not applied.
    Write(usize),
    /// The same, but it is applied.
    AppliedWrite(usize),
}

/// What a client gets in place of the result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// An error text of RouterOS.
    Error(String),
    /// No answer.
    Hang,
    Disconnect,
    /// These bytes, as a success.
    Answer(Vec<u8>),
}

impl Fault {
    pub fn error(text: impl Into<String>) -> Self {
        Self::Error(text.into())
    }
}

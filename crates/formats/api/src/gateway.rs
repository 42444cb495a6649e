//! What tells apart the errors of the gateway that share a code.

/// The header of an error response that carries a [`RefusalReason`].
pub const REASON_HEADER: &str = "x-trawl-reason";

/// A refusal that a client treats differently from others with its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// The ticket is older than the gateway's first check of the admission policy.
    EarlyTicket,
    /// The gateway does not serve this path.
    UnknownPath,
    /// The gateway does not know a parameter of the search.
    UnknownParameter,
}

trawl_text::wire_names!(RefusalReason: EarlyTicket UnknownPath UnknownParameter);

impl RefusalReason {
    /// The reason with this name. `None` for a reason of a later release.
    #[must_use]
    pub fn from_wire(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.as_str() == name)
    }
}

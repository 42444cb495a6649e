//! Connects an engine to the history on disk: the part in each receive thread ([`sink`]), and the thread that writes
//! ([`writer`]). The [`flow_writer`] continues the flow history in a ring of its own.

mod flow_sieve;
pub(crate) mod flow_writer;
pub(crate) mod lookups;
pub(crate) mod losses;
pub(crate) mod sink;
pub(crate) mod writer;

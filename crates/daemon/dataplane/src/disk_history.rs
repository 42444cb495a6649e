//! Connects an engine to the history on disk: the part in each receive thread ([`sink`]), the thread that writes
//! ([`writer`]), and the thread that reads the past of a capture ([`backfill`]). The [`flow_writer`] continues the flow
//! history in a ring of its own.

pub(crate) mod backfill;
mod encoder;
mod export;
pub(crate) mod flow_writer;
pub(crate) mod lookups;
pub(crate) mod losses;
pub(crate) mod sink;
mod survey;
pub(crate) mod writer;

pub use export::export;

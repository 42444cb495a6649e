//! Connects an engine to the history on disk: the part in each receive thread ([`sink`]), the thread that writes
//! ([`writer`]), and the thread that reads the past of a capture ([`backfill`]).

pub(crate) mod backfill;
mod encoder;
mod export;
pub(crate) mod lookups;
pub(crate) mod sink;
mod survey;
pub(crate) mod writer;

pub use export::export;

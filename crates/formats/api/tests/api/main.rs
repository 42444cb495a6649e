//! The four kinds on a real API server.
#![forbid(unsafe_code)]

mod cel;
mod columns;
mod harness;
mod refusals;
mod roles;
mod status;
mod stored;

//! The ways of sending frames out of an interface. All `unsafe` code of this crate is here.

mod alarm;
mod bpf;
pub mod broadcast;
pub mod forward;
pub mod live;
pub mod packet;
mod renumber;
pub mod segmented;

//! The program, with the Roles of `deploy/`, against a real API server, a real audit sink and the stand-in device.

mod contention;
mod counters;
mod faults;
mod lifecycle;
mod replica;
mod support;

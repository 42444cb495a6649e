//! Tables: one row per rule and edge.

mod adoption;
mod capture_job;
mod capture_policy;
mod cases;
mod common;
mod documentation;
mod hostile;
mod legal_hold;
mod lint;
mod mutation;
mod network_tap;
mod port_mirror;
mod retention;

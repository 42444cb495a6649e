//! Runs Suricata over stored packets: for the analysis of a file, and for a hunt on a sensor.

pub mod hits;
pub mod messages;
pub mod packets;
pub mod rules;
pub mod settings;
pub mod totals;

//! A capture is evidence if the rule of its alert fires again when Suricata reads the file.

mod archive;
mod cases;
mod disk;
mod encapsulations;
mod false_alarms;
mod faults;
mod http;
mod matches;
mod odd_alerts;
mod record;
mod sensor;
#[path = "../support/small_disk.rs"]
mod small_disk;
mod status;

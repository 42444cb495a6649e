//! A capture is evidence if the rule of its alert fires again when Suricata reads the file.

mod archive;
mod cases;
mod faults;
mod http;
mod sensor;

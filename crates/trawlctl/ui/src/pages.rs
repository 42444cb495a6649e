//! The content of each page: functions from objects and a time to HTML.

pub mod capture;
pub mod captures;
mod chain;
pub mod describe;
pub mod dry_run;
pub mod evidence;
pub mod files;
pub mod handover;
pub mod health;
pub mod hunt;
mod losses;
#[cfg(test)]
mod markup;
pub mod missed;
pub mod mutes;
pub mod now;
pub mod policies;
mod problems;
pub mod report;
pub mod search;
mod tap_diagram;
pub mod timeline;
pub mod transcript;
mod warning;

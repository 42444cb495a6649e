//! The audit ledger: the operator commits its own acts and those of programs without a ledger credential, and the
//! leader copies all records to the log.

pub mod ledger;
pub mod metrics;
pub mod record;
pub mod replay;
pub mod sink;

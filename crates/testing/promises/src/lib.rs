//! Tests of what Trawl promises as a whole. They depend on many crates, and no crate depends on them.
//!
//! `fault_table` checks that every view shows every problem. `shortfall_table` checks that every view names
//! everything that a capture file can lack. `tests/` checks the manual and the borders between crates.

#[cfg(test)]
mod fault_table;
#[cfg(test)]
mod shortfall_table;

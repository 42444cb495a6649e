//! Life of a NetworkTap: Pending, Active, Degraded or Error, computed anew from what is observed.

mod analyzers;
mod conditions;
mod decide;
mod facts;
mod placement;
pub mod relay;
mod routine;
mod status;

#[cfg(test)]
mod tests;

pub use decide::{decide, departed_nodes};
pub use facts::{
    CompetingTap, NodeMatch, PodFact, Problem, ProblemKind, SensorNote, TapDecision, TapFacts,
    WorkloadAction, WorkloadFact, is_fresh,
};
pub use routine::is_routine_change;

//! The rows about policies.

use PolicyFault::*;
use trawl_api::TriggerType::{self, HubbleDrop, SuricataAlert};
use trawl_testbed::interpose::Side::{After, Before};

use crate::points::{HUBBLE_CURSOR, POLICY_JOB, POLICY_STATUS, Point};

#[derive(Clone, Copy, Debug)]
pub enum PolicyFault {
    WorkerKilled(Point),
    ThreeRestarts,
    Race,
    /// Until the witness speaks.
    WorkerSilent,
    /// While no worker runs.
    HistoryRecycled,
    /// Of the request that creates the job.
    AnswerLost,
    /// As by RBAC or a quota.
    CreationFails,
    /// As by admission.
    CreationDenied,
    FlushRefused,
    ApiServerKilled,
    LedgerRefuses,
    SpoolFull,
    RelayKilled,
    /// While Relay is unavailable.
    RingOverwritten,
    AgentKilled,
}

pub struct PolicyRow {
    pub name: &'static str,
    pub trigger: TriggerType,
    pub fault: PolicyFault,
}

impl PolicyRow {
    /// Whether the event is not captured, which must be reported.
    pub fn loses_event(&self) -> bool {
        matches!(
            self.fault,
            CreationDenied | SpoolFull | RingOverwritten | AgentKilled
        )
    }
}

const fn row(name: &'static str, trigger: TriggerType, fault: PolicyFault) -> PolicyRow {
    PolicyRow { name, trigger, fault }
}

#[rustfmt::skip]
pub const POLICY_ROWS: &[PolicyRow] = &[
    row("policy: two workers race", SuricataAlert, Race),
    row("policy: worker killed before the job of an alert", SuricataAlert, WorkerKilled(Point(POLICY_JOB, Before))),
    row("policy: worker killed after the job of an alert", SuricataAlert, WorkerKilled(Point(POLICY_JOB, After))),
    row("policy: worker killed before the job of a drop", HubbleDrop, WorkerKilled(Point(POLICY_JOB, Before))),
    row("policy: worker killed after the job of a drop", HubbleDrop, WorkerKilled(Point(POLICY_JOB, After))),
    row("policy: worker killed before the cursor", HubbleDrop, WorkerKilled(Point(HUBBLE_CURSOR, Before))),
    row("policy: worker killed before the status", SuricataAlert, WorkerKilled(Point(POLICY_STATUS, Before))),
    row("policy: worker killed after the status", HubbleDrop, WorkerKilled(Point(POLICY_STATUS, After))),
    row("policy: worker restarted three times", HubbleDrop, ThreeRestarts),
    row("policy: worker silent", SuricataAlert, WorkerSilent),
    row("policy: history recycled while the worker is unavailable", SuricataAlert, HistoryRecycled),
    row("policy: answer to the creation lost", SuricataAlert, AnswerLost),
    row("policy: creation fails", HubbleDrop, CreationFails),
    row("policy: creation denied", SuricataAlert, CreationDenied),
    row("policy: status refused", SuricataAlert, FlushRefused),
    row("policy: ledger refuses", SuricataAlert, LedgerRefuses),
    row("policy: spool full", SuricataAlert, SpoolFull),
    row("policy: Relay killed", HubbleDrop, RelayKilled),
    row("policy: ring of Hubble overwritten", HubbleDrop, RingOverwritten),
    row("policy: agent of Cilium killed", HubbleDrop, AgentKilled),
    row("policy: API server killed", SuricataAlert, ApiServerKilled),
];

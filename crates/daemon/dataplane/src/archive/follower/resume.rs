//! Lets a follower go on after a restart.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trawl_control::{ArchiveEvent, ArchiveRule, ArchiveTerms, FlowIdentity};
use trawl_history::archive::FlowKey;

use super::parts::OPEN_TIMEOUT;
use super::{FlowRules, Follower, Now};

/// A flow that was being followed. Its fields are a stored format.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::archive) struct OpenFlow {
    flow: FlowIdentity,
    terms: ArchiveTerms,
    key: FlowKey,
    start_ns: u64,
    /// Where its next part begins.
    from_ns: u64,
    first_ns: u64,
    last_ns: u64,
    event_ns: u64,
    is_open: bool,
    /// Those that it has raised beside the rule of its terms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    other_rules: Vec<ArchiveRule>,
}

impl OpenFlow {
    /// What two saved states of one follower have in common.
    pub fn identity(&self) -> (FlowKey, u32, u32, u32) {
        let terms = self.terms;
        (
            self.key,
            terms.retention_seconds,
            terms.snaplen,
            terms.max_flow_bytes,
        )
    }

    /// Leaves out what changes with each packet. A follower that resumes from an earlier time only stores some packets twice.
    pub fn without_progress(self) -> Self {
        Self {
            from_ns: 0,
            last_ns: 0,
            event_ns: 0,
            ..self
        }
    }
}

impl Follower {
    /// `None` if a later daemon need not follow it, or it has stored nothing yet.
    pub fn open_flow(&self) -> Option<OpenFlow> {
        let goes_on =
            !self.has_stated_end && !self.is_ending() && !self.is_full() && self.start_ns < self.from_ns;
        goes_on.then(|| OpenFlow {
            flow: self.flow.clone(),
            terms: self.terms,
            key: self.key,
            start_ns: self.start_ns,
            from_ns: self.from_ns,
            first_ns: self.first_ns,
            last_ns: self.last_frame.wall_ns,
            event_ns: self.last_event.wall_ns,
            is_open: self.is_open(),
            other_rules: self.rules.all()[1..].into(),
        })
    }

    /// `None` if the flow has been silent or kept for too long, or the clock was set back.
    pub fn resume(open: OpenFlow, queues: usize, now: Now) -> Option<Self> {
        let since = |ns: u64| now.wall_ns.checked_sub(ns).map(Duration::from_nanos);
        since(open.from_ns)
            .and(since(open.last_ns))
            .filter(|silence| *silence < 2 * OPEN_TIMEOUT)?;
        let age = since(open.event_ns).filter(|age| age.as_secs() < open.terms.retention_seconds.into())?;
        let event = ArchiveEvent {
            serial: 0,
            fingerprint: String::new(),
            time_ns: open.event_ns,
            is_late: false,
            flow: open.flow,
            terms: open.terms,
            description: String::new(),
            hints: Default::default(),
            context: Default::default(),
        };
        let event_at = now.at.checked_sub(age).unwrap_or(now.at);
        let mut rules = FlowRules::new(open.terms.rule, open.event_ns);
        open.other_rules
            .into_iter()
            .for_each(|rule| rules.add(rule, open.event_ns));
        Some(Self {
            rules,
            key: open.key,
            start_ns: open.start_ns,
            from_ns: open.from_ns,
            events: Vec::new(),
            // An earlier event looks back for itself.
            uncut_from_ns: open.from_ns,
            first_ns: open.first_ns,
            incomplete_from_ns: 0,
            resumed: Some(open.is_open),
            begun_at: event_at,
            last_event: Now {
                wall_ns: open.event_ns,
                at: event_at,
            },
            last_frame: Now {
                wall_ns: open.last_ns,
                at: now.at,
            },
            ..Self::new(event, queues, now)
        })
    }
}

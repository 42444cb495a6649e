//! Notices what changes on the interface of an attachment, once a second, and closes or reopens its rings. The only place
//! that does, for the daemon and for the commands that run without it.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_dataplane::clock;
use trawl_dataplane::sys::interface_state;

use super::backoff::MAX_DELAY;
use super::stall::{Finding, FrameCounts, StallDetector, interface_packets};
use super::{Action, Attachment, Predecessor};
use crate::open::LosingMode;

/// Whether the link is up, what to do, and the problem to report.
type Checked = (bool, Action, Option<String>);

impl Attachment {
    /// Compares the interface with what was opened, and closes or reopens its rings when they no longer fit. Returns
    /// the attachment that replaces this one. Call it once a second.
    pub async fn supervise(self: &Arc<Self>) -> Option<Self> {
        let mut action = self.check();
        if action == Action::Keep {
            return None;
        }
        // Waits for captures and feeds that are being started.
        let _rings = self.rings.write().await;
        if let Action::Release(reason) = action {
            self.release(reason).await;
            // Another interface may have the name already.
            action = self.check();
        }
        match action {
            Action::Reopen(reason) => self.reopen(reopening(&reason), None).await,
            Action::CompareModes if !self.is_used() => self.compare_modes().await,
            _ => None,
        }
    }

    /// Compares the interface with what was opened and updates the status. Leaves the rings as they are.
    pub fn check(&self) -> Action {
        let may_reopen = self.state.lock().backoff.is_due(Instant::now());
        let closed = self.unavailable_reason().is_some();
        let checked = if closed {
            self.check_closed()
        } else {
            self.check_open(may_reopen)
        };
        let mut state = self.state.lock();
        let (link_up, action, problem) = checked.unwrap_or_else(|e| {
            let problem = format!("cannot read the state of interface {}: {e}", self.name);
            (state.link_up, Action::Keep, Some(problem))
        });
        if (state.link_up, &state.problem) != (link_up, &problem) {
            tracing::info!(interface = %self.name, up = link_up, problem, "interface changed");
        }
        (state.link_up, state.problem) = (link_up, problem);
        match action {
            Action::Reopen(_) | Action::CompareModes if !may_reopen => Action::Keep,
            action => action,
        }
    }

    fn check_open(&self, may_reopen: bool) -> io::Result<Checked> {
        let now = interface_state::by_index(self.opened.state.index)?;
        let link_up = now.as_ref().is_some_and(|now| now.up);
        self.check_disk_history(link_up);
        let mut action = self.opened.compare(now.as_ref());
        let foreign = now.as_ref().and_then(|now| self.opened.foreign_program(now));
        let mut suspicion = None;
        if action == Action::Keep {
            (action, suspicion) = self.check_rings(foreign.is_some());
        }
        if action == Action::Keep && suspicion.is_none() {
            self.align_node_totals();
            action = self.check_mode();
        }
        let name = &self.name;
        let problem = match &action {
            Action::Reopen(reason) if may_reopen => Some(reopening(reason)),
            Action::Reopen(reason) => Some(retrying(reason)),
            Action::Release(reason) => Some(reason.clone()),
            _ if link_up => suspicion,
            _ => Some(format!(
                "link of {name} is down; set it up with `ip link set {name} up` and check the cable"
            )),
        };
        Ok((link_up, action, problem))
    }

    /// Keeps its writer running, and logs when its problem changes.
    fn check_disk_history(&self, link_up: bool) {
        let Some(ring) = &self.disk_history else {
            return;
        };
        if let Err(error) = self.engine.ensure_disk_writer(ring, link_up) {
            tracing::warn!(interface = %self.name, %error, "cannot start the history on disk; retrying");
        }
        let problem = ring.status(clock::realtime_ns()).problem;
        let before = std::mem::replace(&mut self.state.lock().disk_problem, problem.clone());
        if before.is_some() != problem.is_some() {
            tracing::warn!(interface = %self.name, problem, "the history on disk changed");
        }
    }

    /// Whether closed rings can be opened again.
    fn check_closed(&self) -> io::Result<Checked> {
        let opened = interface_state::by_index(self.opened.state.index)?;
        let named = interface_state::by_name(&self.name)?;
        let link_up = named.as_ref().is_some_and(|now| now.up);
        let obstacle = self.opened.obstacle(opened.as_ref(), named.as_ref());
        let action = match obstacle {
            Some(_) => Action::Keep,
            None => Action::Reopen(self.unavailable_reason().unwrap_or_default()),
        };
        let problem = obstacle.or_else(|| self.unavailable_reason());
        Ok((link_up, action, problem))
    }

    /// Each count of frames before a ring, with the frames that came out of the ring. What the interface counts says
    /// nothing about the rings when an XDP program filters before them.
    fn frame_counts(&self, filtered: bool) -> Vec<Option<FrameCounts>> {
        let received = |c: &trawl_control::Counters| c.packets + c.dropped_ring.unwrap_or_default();
        let interface = interface_packets(&self.name)
            .filter(|_| !filtered)
            .map(|offered| FrameCounts {
                offered,
                received: received(&self.engine.counters()),
            });
        let queues = self.engine.queues().into_iter().map(|queue| {
            queue.offered.map(|offered| FrameCounts {
                offered,
                received: received(&queue.counters),
            })
        });
        std::iter::once(interface).chain(queues).collect()
    }

    /// Whether frames reach the rings, and a suspicion that they do not.
    fn check_rings(&self, filtered: bool) -> (Action, Option<String>) {
        let name = &self.name;
        if self.engine.has_ended() {
            let reason = format!("receiving on {name} ended unexpectedly");
            return (Action::Reopen(reason), None);
        }
        let counts = self.frame_counts(filtered);
        let mut stalls = self.stalls.lock();
        stalls.resize_with(counts.len(), StallDetector::default);
        let findings: Vec<_> = counts
            .iter()
            .zip(stalls.iter_mut())
            .filter_map(|(counts, stall)| counts.map(|counts| stall.check(counts)))
            .collect();
        let message = format!("frames arrive at {name} and none of them reaches captured");
        if findings.contains(&Finding::Stalled) {
            (Action::Reopen(message), None)
        } else if findings.contains(&Finding::Suspect) {
            (Action::Keep, Some(message))
        } else {
            (Action::Keep, None)
        }
    }

    /// The rings of a node interface also count sent and merged frames, so its counts drift apart while they receive.
    fn align_node_totals(&self) {
        let second_ago = clock::realtime_ns().saturating_sub(1_000_000_000);
        if !self.opened.is_mirror && self.engine.last_packet_ns() > Some(second_ago) {
            self.totals
                .lock()
                .align(interface_packets(&self.name), self.engine.counters());
        }
    }

    /// Whether a capture or feed runs, which closing the rings would end.
    fn is_used(&self) -> bool {
        self.engine.active_captures() > 0 || !self.engine.feeds().is_empty()
    }

    /// Whether to compare the receive modes.
    fn check_mode(&self) -> Action {
        let is_due = self
            .mode_review
            .lock()
            .is_due(self.engine.counters(), Instant::now());
        if is_due && self.has_alternative && !self.is_used() {
            Action::CompareModes
        } else {
            Action::Keep
        }
    }

    /// Opens the interface anew, which compares the receive modes.
    async fn compare_modes(self: &Arc<Self>) -> Option<Self> {
        let mode = self.engine.mode();
        self.mode_review.lock().begin(Instant::now());
        let reason = format!(
            "{} keeps losing packets in {} mode; reopening it to compare the modes",
            self.name,
            mode.as_str()
        );
        let repairs = self.repairs.lock().take();
        self.reopen(reason, Some(LosingMode { mode, repairs })).await
    }

    /// Closes the rings until the interface is available again.
    async fn release(self: &Arc<Self>, reason: String) {
        self.state.lock().close(reason.clone());
        let this = Arc::clone(self);
        let _ = tokio::task::spawn_blocking(move || this.close(&reason)).await;
    }

    /// Opens the interface that has the name now. Holders keep their hold.
    async fn reopen(self: &Arc<Self>, reason: String, losing: Option<LosingMode>) -> Option<Self> {
        let mut worked = Duration::ZERO;
        if self.unavailable_reason().is_none() {
            worked = self.opened_at.elapsed();
            self.release(reason).await;
        }
        let predecessor = Predecessor {
            lease: Arc::clone(&self.lease),
            disk_history: self.disk_history.clone(),
            rebinds: self.rebinds + 1,
            totals: Some((*self.totals.lock(), self.engine.counters())),
            mode_review: *self.mode_review.lock(),
            losing,
        };
        let opened = Self::open(self.tap.clone(), self.source.clone(), self.ring, predecessor).await;
        let mut state = self.state.lock();
        state.backoff.attempt(Instant::now(), worked);
        match opened {
            Ok(mut reopened) => {
                reopened.state.get_mut().backoff = state.backoff;
                Some(reopened)
            }
            Err(refused) => {
                tracing::warn!(interface = %self.name, error = %refused.message, "cannot reopen the interface; retrying");
                state.close(retrying(&refused.message));
                None
            }
        }
    }
}

fn reopening(reason: &str) -> String {
    format!("{reason}; reopening it")
}

/// Says that the next attempt to reopen an interface has to wait.
fn retrying(reason: &str) -> String {
    format!("{reason}; retrying at least every {MAX_DELAY:?}")
}

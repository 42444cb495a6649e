//! Notices what changes on the interfaces of an attachment, once a second, and closes or reopens its rings. The only place
//! that does, for the daemon and for the commands that run without it.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_dataplane::clock;

use super::backoff::MAX_DELAY;
use super::link::{FormerCounts, Link, LinkCheck};
use super::{Action, Attachment, Predecessor};
use crate::attachment::open::LosingMode;

/// The result of checking all interfaces.
struct Checked {
    links: Vec<LinkCheck>,
    action: Action,
    /// For the status.
    problem: Option<String>,
}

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
            Action::Reopen(reason) => self.reopen(reopening(&reason), Vec::new()).await,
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
        let Checked {
            links,
            action,
            problem,
        } = checked.unwrap_or_else(|e| {
            let problem = format!("cannot read the state of interface {}: {e}", self.interfaces);
            Checked {
                links: state.links.clone(),
                action: Action::Keep,
                problem: Some(problem),
            }
        });
        let is_up = |links: &[LinkCheck]| !links.is_empty() && links.iter().all(|link| link.is_up);
        if (is_up(&state.links), &state.problem) != (is_up(&links), &problem) {
            tracing::info!(interface = %self.interfaces, up = is_up(&links), problem, "interface changed");
        }
        state.links = links;
        state.problem = problem;
        match action {
            Action::Reopen(_) | Action::CompareModes if !may_reopen => Action::Keep,
            action => action,
        }
    }

    fn check_open(&self, may_reopen: bool) -> io::Result<Checked> {
        let links = self.links.iter().map(|link| link.check_open(&self.engine));
        let links = links.collect::<io::Result<Vec<_>>>()?;
        self.engine.fit_flow_history();
        self.save_outages();
        self.report_outages();
        // One direction on disk is better than none.
        self.check_disk_history(links.iter().any(|link| link.is_up));
        let actions = links
            .iter()
            .map(|link| &link.action)
            .filter(|action| **action != Action::Keep);
        // An interface that has another user is released before any is reopened.
        let action = actions
            .min_by_key(|action| !matches!(action, Action::Release(_)))
            .cloned();
        let action = match (action, problems(&links)) {
            (Some(action), _) => action,
            (None, Some(_)) => Action::Keep,
            (None, None) => self.check_mode(),
        };
        let problem = match &action {
            Action::Reopen(reason) if may_reopen => Some(reopening(reason)),
            Action::Reopen(reason) => Some(retrying(reason)),
            Action::Release(reason) => Some(reason.clone()),
            _ => problems(&links),
        };
        Ok(Checked {
            links,
            action,
            problem,
        })
    }

    /// Keeps its writer running, and logs when its problem changes.
    fn check_disk_history(&self, link_up: bool) {
        let Some(ring) = &self.disk_history else {
            return;
        };
        if let Err(error) = self.engine.ensure_disk_writer(ring, link_up) {
            tracing::warn!(interface = %self.interfaces, %error, "cannot start the history on disk; retrying");
        }
        let problem = ring.status(clock::realtime_ns()).problem;
        let before = std::mem::replace(&mut self.state.lock().disk_problem, problem.clone());
        if before.is_some() != problem.is_some() {
            tracing::warn!(interface = %self.interfaces, problem, "the state of the history on disk changed");
        }
    }

    /// Whether closed rings can be opened again.
    fn check_closed(&self) -> io::Result<Checked> {
        let links = self.links.iter().map(Link::check_closed);
        let links = links.collect::<io::Result<Vec<_>>>()?;
        let obstacle = problems(&links);
        let action = match obstacle {
            Some(_) => Action::Keep,
            None => Action::Reopen(self.unavailable_reason().unwrap_or_default()),
        };
        let problem = obstacle.or_else(|| self.unavailable_reason());
        Ok(Checked {
            links,
            action,
            problem,
        })
    }

    /// Whether a capture or feed runs, which closing the rings would end.
    fn is_used(&self) -> bool {
        self.engine.active_captures() > 0 || !self.engine.feeds().is_empty()
    }

    /// Whether to compare the receive modes.
    fn check_mode(&self) -> Action {
        let is_due =
            self.mode_review
                .lock()
                .is_due(self.engine.counters(), self.engine.pauses(), Instant::now());
        if is_due && self.links.iter().any(|link| link.has_alternative) && !self.is_used() {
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
            self.interfaces,
            mode.as_str()
        );
        let losing = self.links.iter().map(Link::take_losing_mode).collect();
        self.reopen(reason, losing).await
    }

    /// Closes the rings until the interface is available again.
    async fn release(self: &Arc<Self>, reason: String) {
        self.state.lock().close(reason.clone());
        let this = Arc::clone(self);
        let _ = tokio::task::spawn_blocking(move || this.close(&reason)).await;
    }

    /// Opens the interface that has the name now. Its clients stay connected.
    async fn reopen(self: &Arc<Self>, reason: String, losing: Vec<LosingMode>) -> Option<Self> {
        let mut worked = Duration::ZERO;
        if self.unavailable_reason().is_none() {
            worked = self.opened_at.elapsed();
            self.release(reason).await;
        }
        let totals = |link: &Link| FormerCounts {
            totals: *link.totals.lock(),
            last: link.ring_counters(&self.engine),
            outages: link.outages.lock().carried_over(),
        };
        let predecessor = Predecessor {
            lease: Arc::clone(&self.lease),
            disk_history: self.disk_history.clone(),
            flows_on_disk: Arc::clone(&self.flows_on_disk),
            exclusion: self.engine.exclusion(),
            rebinds: self.rebinds + 1,
            totals: self.links.iter().map(totals).collect(),
            mode_review: *self.mode_review.lock(),
            losing,
        };
        let opened = Self::open(self.tap.clone(), self.interfaces.clone(), self.ring, predecessor).await;
        let mut state = self.state.lock();
        state.backoff.attempt(Instant::now(), worked);
        match opened {
            Ok(mut reopened) => {
                reopened.state.get_mut().backoff = state.backoff;
                Some(reopened)
            }
            Err(refused) => {
                tracing::warn!(interface = %self.interfaces, error = %refused.message, "cannot reopen the interface; retrying");
                state.close(retrying(&refused.message));
                None
            }
        }
    }
}

fn problems(links: &[LinkCheck]) -> Option<String> {
    let all = Vec::from_iter(links.iter().filter_map(|link| link.problem.as_deref()));
    (!all.is_empty()).then(|| all.join("; "))
}

fn reopening(reason: &str) -> String {
    format!("{reason}; reopening it")
}

/// Says that the next attempt to reopen an interface has to wait.
fn retrying(reason: &str) -> String {
    format!("{reason}; retrying at least every {MAX_DELAY:?}")
}

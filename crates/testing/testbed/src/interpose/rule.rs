//! Rules: which exchanges a proxy interferes with, how, and how often.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{oneshot, watch};

/// Matches exchanges; an empty text matches everything.
#[derive(Clone, Debug, Default)]
pub struct Matcher {
    /// Part of the caller's name.
    pub caller: &'static str,
    pub method: &'static str,
    /// Part of path and query.
    pub path: String,
    /// Part of path and query that must not be there.
    pub not: &'static str,
    /// Part of the request's body.
    pub body: String,
}

impl Matcher {
    pub fn fits(&self, caller: &str, method: &str, path: &str, body: &[u8]) -> bool {
        let part = |whole: &[u8], wanted: &str| {
            wanted.is_empty() || whole.windows(wanted.len()).any(|w| w == wanted.as_bytes())
        };
        part(caller.as_bytes(), self.caller)
            && (self.method.is_empty() || self.method == method)
            && part(path.as_bytes(), &self.path)
            && (self.not.is_empty() || !path.contains(self.not))
            && part(body, &self.body)
    }
}

/// Before or after the server acts on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The server has not received the request.
    Before,
    /// The server has responded; the response is stalled.
    After,
}

/// What the proxy does with an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It waits until the rule is released.
    Stall(Side),
    /// Forwards the request after this time.
    Delay(Duration),
    /// Responds with this status without forwarding.
    Refuse(u16),
    /// The connection is closed without an answer.
    Reset,
    /// Responds with success without forwarding.
    Pretend,
    /// A bit of the answer's body is another.
    WrongBytes,
    /// The connection breaks in the middle of the answer's body.
    Cut,
    /// The answer's body is half as long, and the length says so.
    Short,
    /// An answer that says that there is nothing: 404, or an empty list.
    Nothing,
    /// This part of the request's body is replaced.
    Edit(&'static str, &'static str),
}

/// Whether a stalled exchange continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Go,
    Drop,
}

/// One rule in force.
#[derive(Debug)]
pub struct Rule {
    pub matcher: Matcher,
    pub action: Action,
    /// How many exchanges it applies to, at most.
    limit: u64,
    hits: AtomicU64,
    /// Whether an exchange has come to the moment that the rule is about.
    reached: watch::Sender<bool>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    verdict: Option<Verdict>,
    stalled: Vec<oneshot::Sender<Verdict>>,
}

impl Rule {
    /// How many exchanges it was applied to.
    pub fn hits(&self) -> u64 {
        self.hits.load(Ordering::Relaxed)
    }

    /// Waits for the first exchange that the rule is applied to, and for the peer to have acted on it when its answer is
    /// withheld.
    pub async fn reached(&self, within: Duration) -> Result<()> {
        let mut reached = self.reached.subscribe();
        match tokio::time::timeout(within, reached.wait_for(|there| *there)).await {
            Ok(Ok(_)) => Ok(()),
            _ => bail!("no exchange was like {:?} within {within:?}", self.matcher),
        }
    }

    /// Releases all stalled exchanges, and those that follow.
    pub fn release(&self, verdict: Verdict) {
        let mut state = self.state.lock();
        state.verdict = Some(verdict);
        for stalled in state.stalled.drain(..) {
            let _ = stalled.send(verdict);
        }
    }

    /// Waits until the rule is released.
    pub(super) async fn stall(&self) -> Verdict {
        self.reached.send_replace(true);
        let waiting = {
            let mut state = self.state.lock();
            if let Some(verdict) = state.verdict {
                return verdict;
            }
            let (tell, told) = oneshot::channel();
            state.stalled.push(tell);
            told
        };
        waiting.await.unwrap_or(Verdict::Drop)
    }

    fn take(&self) -> bool {
        let more = |n: u64| (n < self.limit).then_some(n + 1);
        let taken = self.hits.fetch_update(Ordering::Relaxed, Ordering::Relaxed, more);
        if taken.is_ok() && self.action != Action::Stall(Side::After) {
            self.reached.send_replace(true);
        }
        taken.is_ok()
    }
}

/// The rules of one interposed peer.
#[derive(Debug, Default)]
pub struct Rules(Mutex<Vec<Arc<Rule>>>);

impl Rules {
    /// Puts a rule into force for at most `limit` exchanges.
    pub fn add(&self, matcher: Matcher, action: Action, limit: u64) -> Arc<Rule> {
        let rule = Arc::new(Rule {
            matcher,
            action,
            limit,
            hits: AtomicU64::new(0),
            reached: watch::Sender::new(false),
            state: Mutex::default(),
        });
        self.all().push(Arc::clone(&rule));
        rule
    }

    /// Removes a rule and releases what it stalls.
    pub fn lift(&self, rule: &Arc<Rule>, verdict: Verdict) {
        self.all().retain(|r| !Arc::ptr_eq(r, rule));
        rule.release(verdict);
    }

    /// The first rule that fits; that it did is counted.
    pub(super) fn find(&self, caller: &str, method: &str, path: &str, body: &[u8]) -> Option<Arc<Rule>> {
        let all = self.all();
        let found = all
            .iter()
            .find(|r| r.matcher.fits(caller, method, path, body) && r.take());
        found.cloned()
    }

    fn all(&self) -> MutexGuard<'_, Vec<Arc<Rule>>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matcher() -> Matcher {
        Matcher {
            caller: "runner",
            method: "PUT",
            path: "/uid/".into(),
            not: "manifest",
            ..Matcher::default()
        }
    }

    #[test]
    fn matcher_needs_all_parts_and_no_excluded_part() {
        let m = matcher();
        assert!(m.fits("trawlrunner1", "PUT", "/b/uid/capture.pcapng", b""));
        assert!(!m.fits("trawloperator", "PUT", "/b/uid/capture.pcapng", b""));
        assert!(!m.fits("trawlrunner1", "GET", "/b/uid/capture.pcapng", b""));
        assert!(!m.fits("trawlrunner1", "PUT", "/b/uid/manifest.json", b""));
        assert!(!m.fits("trawlrunner1", "PUT", "/b/other/capture.pcapng", b""));
    }

    #[test]
    fn a_rule_applies_as_often_as_it_may_and_counts() {
        let rules = Rules::default();
        let rule = rules.add(matcher(), Action::Reset, 2);
        for expected in [true, true, false] {
            let found = rules.find("runner", "PUT", "/uid/x", b"");
            assert_eq!(found.is_some(), expected);
        }
        assert_eq!(rule.hits(), 2);
    }

    #[tokio::test]
    async fn an_answer_is_withheld_only_when_there_is_one() {
        let rules = Rules::default();
        let rule = rules.add(matcher(), Action::Stall(Side::After), 1);
        assert!(rules.find("runner", "PUT", "/uid/x", b"").is_some());
        let soon = Duration::from_millis(20);
        assert!(rule.reached(soon).await.is_err(), "the peer has not answered yet");
        rule.release(Verdict::Go);
        rule.stall().await;
        rule.reached(soon).await.unwrap();
    }

    #[tokio::test]
    async fn stalled_requests_continue_with_the_verdict() {
        let rules = Rules::default();
        let rule = rules.add(matcher(), Action::Stall(Side::Before), 9);
        let stalled = tokio::spawn({
            let rule = Arc::clone(&rule);
            async move { rule.stall().await }
        });
        tokio::task::yield_now().await;
        rules.lift(&rule, Verdict::Drop);
        assert_eq!(stalled.await.unwrap(), Verdict::Drop);
        assert_eq!(rule.stall().await, Verdict::Drop);
        assert!(rules.find("runner", "PUT", "/uid/x", b"").is_none());
    }
}

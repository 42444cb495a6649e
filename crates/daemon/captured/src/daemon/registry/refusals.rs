//! Remembers why interfaces could not be opened. Clients ask again every second, and each attempt changes settings of the
//! NIC, so attempts have growing delays. Until the next one, clients get the last refusal.

use std::time::{Duration, Instant};

use trawl_control::ErrorReply;
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::sys::interface_state::InterfaceState;

use crate::attachment::backoff::{Backoff, MAX_DELAY};
use crate::attachment::interfaces::Interfaces;
use crate::attachment::open;

/// The refusals of all interfaces that are not open.
#[derive(Debug, Default)]
pub(super) struct Refusals(Vec<Refusal>);

#[derive(Debug)]
struct Refusal {
    attempt: Attempt,
    backoff: Backoff,
    reply: ErrorReply,
}

/// What is to be opened, and how each interface looked before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Attempt {
    interfaces: Interfaces,
    ring: RingOptions,
    states: Vec<InterfaceState>,
}

impl Refusals {
    /// Call it before an interface is opened.
    ///
    /// # Errors
    /// Why it cannot be opened, when that shows without changing it or was found out lately.
    pub fn begin(&mut self, interfaces: &Interfaces, ring: RingOptions) -> Result<Attempt, ErrorReply> {
        let states = open::check(interfaces, &ring)?.into_iter();
        let attempt = Attempt {
            interfaces: interfaces.clone(),
            ring,
            // Attempts can take the link down.
            states: states.map(|state| InterfaceState { up: true, ..state }).collect(),
        };
        match self.find(&attempt, Instant::now()) {
            Some(reply) => Err(reply.clone()),
            None => Ok(attempt),
        }
    }

    /// Call it with the result.
    pub fn end<T>(&mut self, attempt: Attempt, result: Result<T, ErrorReply>) -> Result<T, ErrorReply> {
        match result {
            Ok(opened) => {
                self.0
                    .retain(|refusal| refusal.attempt.interfaces != attempt.interfaces);
                Ok(opened)
            }
            Err(reply) => Err(self.add(attempt, reply, Instant::now())),
        }
    }

    /// The refusal of an equal attempt, until the next one is due.
    fn find(&self, attempt: &Attempt, now: Instant) -> Option<&ErrorReply> {
        let refusal = self.0.iter().find(|refusal| refusal.attempt == *attempt)?;
        (!refusal.backoff.is_due(now)).then_some(&refusal.reply)
    }

    fn add(&mut self, attempt: Attempt, mut reply: ErrorReply, now: Instant) -> ErrorReply {
        let before = self
            .0
            .extract_if(.., |refusal| refusal.attempt.interfaces == attempt.interfaces);
        let same = before.last().filter(|refusal| refusal.attempt == attempt);
        let mut backoff = same.map(|refusal| refusal.backoff).unwrap_or_default();
        backoff.attempt(now, Duration::ZERO);
        reply.message +=
            &format!("; requests get this answer for up to {MAX_DELAY:?}, or until the interface changes");
        self.0.push(Refusal {
            attempt,
            backoff,
            reply: reply.clone(),
        });
        reply
    }
}

#[cfg(test)]
mod tests {
    use trawl_control::ErrorCode;

    use super::*;

    fn attempt(index: u32) -> Attempt {
        Attempt {
            interfaces: Interfaces::of_options(&["eth1".parse().unwrap()], true).unwrap(),
            ring: RingOptions::default(),
            states: vec![InterfaceState {
                index,
                ..InterfaceState::default()
            }],
        }
    }

    #[test]
    fn repeats_a_refusal_until_the_next_attempt_is_due() {
        let (now, mut refusals) = (Instant::now(), Refusals::default());
        assert_eq!(refusals.find(&attempt(1), now), None);
        let mut refuse = |seconds: u64, delay: u64| {
            let at = now + Duration::from_secs(seconds);
            let reply = ErrorReply::new(ErrorCode::InterfaceUnavailable, "queue 0 is busy");
            let reply = refusals.add(attempt(1), reply, at);
            assert!(reply.message.starts_with("queue 0 is busy; requests get"));
            let after = |seconds| refusals.find(&attempt(1), at + Duration::from_secs(seconds));
            assert_eq!((after(delay - 1), after(delay)), (Some(&reply), None));
        };
        refuse(0, 2);
        refuse(10, 4);
        refuse(20, 8);
    }

    #[test]
    fn forgets_a_refusal_when_the_interface_changes_or_opens() {
        let (now, mut refusals) = (Instant::now(), Refusals::default());
        let reply = ErrorReply::new(ErrorCode::InterfaceUnavailable, "queue 0 is busy");
        refusals.add(attempt(1), reply, now);
        assert_eq!(refusals.find(&attempt(2), now), None);
        refusals.end(attempt(2), Ok(())).unwrap();
        assert_eq!(refusals.find(&attempt(1), now), None);
    }
}

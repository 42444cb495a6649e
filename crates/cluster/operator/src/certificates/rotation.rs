//! Decides the next step of a certificate rotation from the observed state and the time.
//!
//! Clients never see an unknown CA: a CA is in every CA bundle for the propagation time before the first certificate
//! of it is used, and stays there until that certificate has expired.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;

use super::issued::IssuedCertificate;
use super::state::{CertificateState, NextCertificate, RetiredCa};

/// Durations of a rotation.
#[derive(Clone, Copy, Debug)]
pub struct RotationTiming {
    /// Lifetime of a certificate. It is replaced after two thirds of that.
    pub lifetime: Duration,
    /// Longest time until clients use a new CA bundle.
    pub propagation: Duration,
}

impl Default for RotationTiming {
    fn default() -> Self {
        Self {
            lifetime: Duration::from_secs(90 * 24 * 3600),
            propagation: Duration::from_secs(60),
        }
    }
}

/// One step. The state is observed again after each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Issue a certificate and use it as soon as it is trusted, because there is no valid one.
    Issue,
    /// Issue the next certificate.
    IssueNext,
    /// Update the CA bundles of the clients.
    UpdateBundles,
    /// Store since when the next CA is trusted; `None` when it is not any more.
    SetTrustedSince(Option<Timestamp>),
    /// Use the next certificate from now on.
    Promote,
    /// Remove expired CAs.
    RemoveExpired,
    /// Nothing to do.
    Wait,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Issue => "issued a certificate",
            Self::IssueNext => "issued the next certificate",
            Self::UpdateBundles => "updated the CA bundles",
            Self::SetTrustedSince(_) => "recorded the time at which the next CA became trusted",
            Self::Promote => "promoted the next certificate",
            Self::RemoveExpired => "removed expired CAs",
            Self::Wait => "nothing to do",
        })
    }
}

/// The next step. `bundles` are the CA bundles of all clients.
pub fn next_step(
    state: &CertificateState,
    bundles: &[String],
    now: Timestamp,
    timing: RotationTiming,
) -> Step {
    // A certificate that was issued while the clock was ahead is not valid yet.
    let is_valid = |c: &IssuedCertificate| c.not_before <= now && now < c.not_after;
    let next = state.next.as_ref().filter(|n| is_valid(&n.certificate));
    let Some(current) = state.current.as_ref().filter(|c| is_valid(c)) else {
        return if next.is_some() {
            Step::Promote
        } else {
            Step::Issue
        };
    };
    let wanted = state.ca_bundle(now);
    if bundles.iter().any(|bundle| *bundle != wanted) {
        // A bundle that was replaced does not contain the next CA since the stored time.
        let is_stored = next.is_some_and(|n| n.trusted_since.is_some());
        return if is_stored {
            Step::SetTrustedSince(None)
        } else {
            Step::UpdateBundles
        };
    }
    match next {
        None if now >= current.rotation_time() => return Step::IssueNext,
        Some(NextCertificate {
            trusted_since: None, ..
        }) => return Step::SetTrustedSince(Some(now)),
        Some(NextCertificate {
            trusted_since: Some(since),
            ..
        }) if now >= *since + timing.propagation => return Step::Promote,
        _ => {}
    }
    if state.retired.iter().any(|r| r.not_after <= now) {
        return Step::RemoveExpired;
    }
    Step::Wait
}

/// The current certificate if all CA bundles contain its CA.
pub fn trusted_certificate<'a>(
    state: &'a CertificateState,
    bundles: &[String],
) -> Option<&'a IssuedCertificate> {
    let current = state.current.as_ref()?;
    let is_trusted = !bundles.is_empty() && bundles.iter().all(|bundle| bundle.contains(&current.ca));
    is_trusted.then_some(current)
}

/// The state after a step. `issue` issues a certificate.
pub fn apply_step<E>(
    state: &CertificateState,
    step: Step,
    now: Timestamp,
    issue: impl FnOnce() -> Result<IssuedCertificate, E>,
) -> Result<CertificateState, E> {
    let mut state = state.clone();
    match step {
        Step::Issue => {
            state.current = Some(issue()?);
            state.next = None;
        }
        Step::IssueNext => {
            state.next = Some(NextCertificate {
                certificate: issue()?,
                trusted_since: None,
            });
        }
        Step::SetTrustedSince(since) => {
            if let Some(next) = &mut state.next {
                next.trusted_since = since;
            }
        }
        Step::Promote => {
            let next = state.next.take().map(|n| n.certificate);
            if let Some(old) = std::mem::replace(&mut state.current, next) {
                state.retired.push(RetiredCa {
                    ca: old.ca,
                    not_after: old.not_after,
                });
            }
        }
        Step::UpdateBundles | Step::RemoveExpired | Step::Wait => {}
    }
    state.retired.retain(|r| r.not_after > now);
    Ok(state)
}

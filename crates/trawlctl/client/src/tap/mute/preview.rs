//! Counts the alerts of the last day that a mute would have hidden.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::{Mute, NetworkTap};
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::AlertSummary;
use trawl_text::shift;

use crate::search::completeness::{self, SearchOutcome};
use crate::{Failure, Platform};

pub struct Preview {
    /// `None`: it is unknown.
    pub hidden: Option<u64>,
    /// Why the count is unknown, or may be too low.
    pub warnings: Vec<String>,
}

/// The search whose answer [`Preview::new`] takes.
pub fn filter(tap: &NetworkTap, mute: &Mute, now: Timestamp) -> Filter {
    Filter {
        since: Some(shift(now, -SignedDuration::from_hours(24))),
        taps: Vec::from_iter(tap.name_any().parse()),
        rules: Vec::from_iter(u32::try_from(mute.rule_id)),
        addresses: Vec::from_iter(mute.network.as_ref().and_then(|text| text.parse().ok())),
        ..Filter::default()
    }
}

impl Preview {
    pub fn new(
        platform: Platform,
        tap: &NetworkTap,
        mute: &Mute,
        answer: Result<AlertSummary, Failure>,
        now: Timestamp,
    ) -> Self {
        let summary = match answer {
            Ok(summary) => summary,
            Err(failure) => {
                return Self {
                    hidden: None,
                    warnings: vec![failure.with_advice()],
                };
            }
        };
        let warnings = completeness::warnings(&SearchOutcome {
            platform,
            filter: &Filter {
                types: vec![ObservationType::Signature],
                ..filter(tap, mute, now)
            },
            coverage: &summary.coverage,
            taps: Some(std::slice::from_ref(tap)),
            is_empty: summary.total == 0,
            now,
        });
        Self {
            hidden: (summary.total > 0 || warnings.is_empty()).then_some(summary.total),
            warnings,
        }
    }

    /// The result, without the warnings.
    pub fn sentence(&self) -> String {
        let Some(count) = self.hidden else {
            return "it is unknown how many alerts of the last 24 hours this mute would have hidden".into();
        };
        let bound = if self.warnings.is_empty() { "" } else { "at least " };
        let alerts = if count == 1 { "alert" } else { "alerts" };
        format!("this mute would have hidden {bound}{count} {alerts} of the last 24 hours")
    }
}

//! What a capture file lacks. [`Manifest::shortfalls`](crate::manifest::Manifest::shortfalls) is the only code that
//! decides this. The result is derived from the manifest, and is never stored in it.
//!
//! A caller selects shortfalls by class, scope, shape and time, and shows their sentences. The cause of a shortfall is
//! private, so no view can overlook a new cause.

mod cause;
mod derive;
mod sentence;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::ops::{Range, RangeInclusive};

use jiff::Timestamp;

pub use cause::{Cause, Class, Scope, Shape};
pub(crate) use sentence::time_between;

/// One thing that a file lacks, or may lack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    cause: Cause,
    pub scope: Scope,
    /// `None` if the manifest does not say when the packets are missing.
    pub period: Option<Range<Timestamp>>,
    /// A lower bound of the missing packets, if any were counted.
    pub packets: Option<u64>,
    /// What the sentence names besides time and packets, such as an interface or a host.
    detail: String,
}

impl Shortfall {
    pub fn class(&self) -> Class {
        self.cause.class_and_shape().0
    }

    pub fn shape(&self) -> Shape {
        self.cause.class_and_shape().1
    }

    /// Whether packets are missing in a known period between the start and the end of the file.
    pub fn is_gap(&self) -> bool {
        let is_inside = matches!(
            self.shape(),
            Shape::Unrecorded | Shape::Thinned | Shape::LeftOut | Shape::Counted
        );
        is_inside && self.period.is_some()
    }

    /// Describes this shortfall alone, without a capital letter or a full stop.
    pub fn sentence(&self) -> String {
        sentence::describe(&[self])
    }
}

/// The shortfalls of one file, or a selection of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortfalls(Vec<Shortfall>);

impl Shortfalls {
    pub fn iter(&self) -> impl Iterator<Item = &Shortfall> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn filter(&self, keep: impl Fn(&Shortfall) -> bool) -> Self {
        Self(self.iter().filter(|found| keep(found)).cloned().collect())
    }

    /// The shortfalls that can concern the event's flow, or the requested flows of a manual capture.
    #[must_use]
    pub fn of_flow(&self) -> Self {
        self.filter(|found| !matches!(found.scope, Scope::OtherFlows | Scope::Context))
    }

    /// The shortfalls of the flow that overlap `time`. A shortfall without a period overlaps every time.
    #[must_use]
    pub fn of_flow_during(&self, time: RangeInclusive<Timestamp>) -> Self {
        let overlaps = |period: &Range<Timestamp>| period.start <= *time.end() && period.end > *time.start();
        self.of_flow()
            .filter(|found| found.period.as_ref().is_none_or(overlaps))
    }

    /// `None` if nothing is missing.
    pub fn worst(&self) -> Option<Class> {
        self.iter().map(Shortfall::class).max()
    }

    /// One sentence for each cause, with the sum of its periods. No sentence has a semicolon of its own.
    ///
    /// Messages are cut at their end, so the warning of unauthenticated data comes first, and then the worst class.
    pub fn sentences(&self) -> Vec<String> {
        let mut groups: Vec<Vec<&Shortfall>> = Vec::new();
        for found in self.iter() {
            let is_alike = |other: &Shortfall| (other.cause, &other.detail) == (found.cause, &found.detail);
            match groups.iter_mut().find(|group| is_alike(group[0])) {
                Some(group) => group.push(found),
                None => groups.push(vec![found]),
            }
        }
        groups.sort_by_key(|group| {
            let (class, scope) = (group[0].class(), group[0].scope);
            (
                class != Class::NotAuthenticated,
                scope == Scope::Context,
                Reverse(class),
            )
        });
        groups.iter().map(|group| sentence::describe(group)).collect()
    }
}

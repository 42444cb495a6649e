//! What became of an event, and why.

use std::fmt;

use trawl_api::CaptureJob;

use crate::Limit;

#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    NotMatched(Mismatch),
    Disarmed,
    /// The job to create. Its name is the lock against a second one.
    Created(Box<CaptureJob>),
    /// The job with this name has the packets of the event.
    Duplicate {
        job: String,
        /// The job is not known to have the start of the event's flow. A new capture would have no more of it.
        may_lack_start: bool,
    },
    /// A repeat that no job is known to have. The name is of the job that started the cooldown.
    Cooldown(String),
    RateLimited(Limit),
    Failed(Failure),
    /// The policy archives the flow, and creates no jobs.
    ArchiveOnly,
}

/// Why a matching event is not captured. Repeats neither filter nor event.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    TapUnavailable(String),
    #[error("the NetworkTap was re-created after the alert")]
    TapRecreated,
    #[error("the event has no usable IP addresses")]
    NoAddresses,
    #[error("the event has waited for more than an hour")]
    TooOld,
    #[error("filterTemplate: {0}")]
    Render(#[from] crate::RenderError),
    #[error("filterTemplate with the values of the event: {0}")]
    Filter(#[from] trawl_filter::FilterError),
    #[error("cannot create the job: {0}")]
    NotCreated(String),
}

/// Why a trigger does not select an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The list of the trigger with this name lacks the event's value.
    NotListed(&'static str),
    BelowThreshold {
        count: usize,
        needed: usize,
    },
    /// The alert is from this interface, which is known to carry other traffic than the tap.
    OtherInterface(String),
}

impl Outcome {
    /// Every value of [`Self::name`].
    pub const NAMES: [&str; 8] = [
        "NotMatched",
        "Disarmed",
        "Created",
        "Duplicate",
        "Cooldown",
        "RateLimited",
        "Failed",
        "ArchiveOnly",
    ];

    pub fn name(&self) -> &'static str {
        match self {
            Self::NotMatched(_) => "NotMatched",
            Self::Disarmed => "Disarmed",
            Self::Created(_) => "Created",
            Self::Duplicate { .. } => "Duplicate",
            Self::Cooldown(_) => "Cooldown",
            Self::RateLimited(_) => "RateLimited",
            Self::Failed(_) => "Failed",
            Self::ArchiveOnly => "ArchiveOnly",
        }
    }
}

/// The reason, or the name of the new job.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotMatched(Mismatch::NotListed(list)) => write!(f, "not in {list}"),
            Self::NotMatched(Mismatch::BelowThreshold { count: 0, .. }) => {
                f.write_str("older than threshold.window")
            }
            Self::NotMatched(Mismatch::BelowThreshold { count, needed }) => {
                write!(f, "drop {count} of {needed} between these hosts")
            }
            Self::NotMatched(Mismatch::OtherInterface(name)) => {
                write!(
                    f,
                    "from interface {name}, which carries other traffic than the tap"
                )
            }
            Self::Disarmed => f.write_str("the policy is not armed"),
            Self::Created(job) => f.write_str(job.metadata.name.as_deref().unwrap_or_default()),
            Self::Duplicate {
                job,
                may_lack_start: false,
            } => write!(f, "covered by {job}"),
            Self::Duplicate { job, .. } => write!(f, "in {job}, which may lack earlier packets of the flow"),
            Self::Cooldown(job) => write!(
                f,
                "within the cooldown of {job}, which is not known to have its packets"
            ),
            Self::RateLimited(limit) => limit.fmt(f),
            Self::Failed(failure) => failure.fmt(f),
            Self::ArchiveOnly => f.write_str("the policy archives flows, and creates no jobs"),
        }
    }
}

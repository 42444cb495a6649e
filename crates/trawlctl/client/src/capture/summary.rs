//! What a CaptureJob says about the flow that it was made for, and about how much of that flow its file has.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::names::{FLOW_ANNOTATION, OBSERVATION_ANNOTATION};
use trawl_api::{CaptureJob, CaptureJobStatus, ConditionType, JobPhase, Reason, conditions};
use trawl_artifact::shortfall::Class;
use trawl_policy::fingerprint;

use super::{event_of, is_empty};

/// All that is needed to rank a capture as a source of a flow.
#[derive(Clone, Debug)]
pub struct CaptureSummary {
    pub name: String,
    pub created: Timestamp,
    pub is_temporary: bool,
    pub is_from_archive: bool,
    pub has_context: bool,
    /// The flows that its context leaves out.
    pub exclusion: Option<String>,
    pub is_of_policy: bool,
    /// The ID of the record that a manual capture is filed under.
    pub record: Option<String>,
    pub(super) event: Option<NamedEvent>,
    /// Whether `record` names another flow than `event`. See [`flow_in_context`].
    pub(super) is_for_flow_in_context: bool,
    pub(super) file: FileState,
    pub(super) content: Content,
    /// The worst shortfall of the flow, also if that is no fault.
    pub(super) class: Option<Class>,
    pub(super) packets: Option<i64>,
    pub(super) has_snaplen: bool,
    /// The start of a policy's window.
    pub(super) from: Option<Timestamp>,
    pub(super) until: Option<Timestamp>,
    deadline: Option<Timestamp>,
}

#[derive(Clone, Debug)]
pub(super) struct NamedEvent {
    pub fingerprint: String,
    pub community_id: Option<String>,
    pub time: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileState {
    Running,
    Completed,
    /// The capture has failed, and left a partial file.
    Partial,
    /// There is no file, or the file has no packet.
    Absent,
}

/// What a file has of the flow that it was made for. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    Whole,
    Lacks(Class),
    /// The file lacks even the packets of its event.
    MissesEvent,
}

impl Content {
    fn of(status: &CaptureJobStatus) -> Self {
        let event = conditions::find(&status.conditions, ConditionType::EventCaptured);
        match class_of(status) {
            _ if event.is_some_and(|event| event.status == "False") => Self::MissesEvent,
            // Only a file from the archive says that its flow goes on, so that must not rank it below other files.
            None | Some(Class::Expected | Class::NotAuthenticated | Class::FlowNotEnded) => Self::Whole,
            Some(class) => Self::Lacks(class),
        }
    }
}

/// The worst shortfall of the job's flow. A job that 0.4.0 has completed has only its conditions to tell that.
fn class_of(status: &CaptureJobStatus) -> Option<Class> {
    if let Some(shortfalls) = &status.shortfalls {
        return shortfalls.of_flow;
    }
    Some(match Reason::from_wire(&status.content_warning()?.reason) {
        Some(Reason::FlowNotEnded) => Class::FlowNotEnded,
        Some(Reason::NotChecked) => Class::LossesUnknown,
        Some(Reason::PacketsLost) => Class::PacketsLost,
        Some(Reason::SizeLimitReached) => Class::SizeLimitReached,
        Some(Reason::HistoryTooShort | Reason::StartedLate) => Class::HistoryTooShort,
        Some(Reason::LinkDown) => Class::LinkDown,
        _ => Class::CaptureFailed,
    })
}

impl CaptureSummary {
    pub fn of(job: &CaptureJob, now: Timestamp) -> Self {
        let no_status = CaptureJobStatus::default();
        let (spec, status) = (&job.spec, job.status.as_ref().unwrap_or(&no_status));
        let file = match status.phase {
            _ if status.is_past_retention(now) || is_empty(status) => FileState::Absent,
            Some(JobPhase::Completed) => FileState::Completed,
            Some(JobPhase::Failed) if status.artifact.is_some() => FileState::Partial,
            Some(phase) if phase.is_terminal() => FileState::Absent,
            _ => FileState::Running,
        };
        let triggered = spec.trigger.as_ref().map(|event| event.event_time.0);
        let ends = [
            triggered.and_then(|time| time.checked_add(spec.duration.get()).ok()),
            status.capture_ended_at.as_ref().map(|time| time.0),
        ];
        Self {
            name: job.name_any(),
            created: job.creation_timestamp().map(|time| time.0).unwrap_or_default(),
            is_temporary: job.is_temporary(),
            is_from_archive: spec.is_from_archive(),
            has_context: spec.has_context(),
            exclusion: spec.exclude_from_context.clone(),
            is_of_policy: spec.trigger.is_some(),
            record: job.annotations().get(OBSERVATION_ANNOTATION).cloned(),
            event: event_of(spec).map(|event| NamedEvent {
                fingerprint: event.fingerprint.clone(),
                community_id: event.flow.as_ref().and_then(|flow| flow.community_id.clone()),
                time: event.event_time.0,
            }),
            is_for_flow_in_context: flow_in_context(job).is_some(),
            file,
            content: Content::of(status),
            class: class_of(status),
            packets: status.packet_count,
            has_snaplen: spec.snaplen > 0,
            from: triggered.and_then(|time| time.checked_sub(spec.effective_pre_trigger()).ok()),
            until: ends.into_iter().flatten().min(),
            deadline: status.retention_deadline.as_ref().map(|time| time.0),
        }
    }

    pub(super) fn file_at(&self, now: Timestamp) -> FileState {
        match self.deadline {
            Some(deadline) if deadline <= now => FileState::Absent,
            _ => self.file,
        }
    }

    /// Whether the capture is still running, or has completed with packets that are still stored.
    pub fn is_usable(&self, now: Timestamp) -> bool {
        matches!(self.file_at(now), FileState::Running | FileState::Completed)
    }

    /// Whether the file is stored, and lacks nothing of the flow of the record with this ID.
    pub fn has_whole_flow_of(&self, record: &str, now: Timestamp) -> bool {
        self.record.as_deref() == Some(record)
            && (self.file_at(now), self.content) == (FileState::Completed, Content::Whole)
            && !self.is_for_flow_in_context
            && !self.has_snaplen
    }

    /// Whether this capture has ended with less than an earlier capture of the same request.
    pub fn has_less_than(&self, earlier: &Self) -> bool {
        match self.file {
            FileState::Running => false,
            FileState::Completed => {
                let has_fewer = self
                    .packets
                    .zip(earlier.packets)
                    .is_some_and(|(own, other)| own < other);
                // A wider window can make a file with the same packets report a shortfall.
                has_fewer || (self.content > earlier.content && self.packets != earlier.packets)
            }
            FileState::Partial | FileState::Absent => true,
        }
    }
}

/// The flow that an export with a context is filed under, unless the export is filed under its own alert.
pub fn flow_in_context(job: &CaptureJob) -> Option<&str> {
    let (annotations, event) = (job.annotations(), job.spec.for_event.as_ref()?);
    let is_other = fingerprint(annotations.get(OBSERVATION_ANNOTATION)?) != event.fingerprint;
    let flow = annotations.get(FLOW_ANNOTATION)?;
    (job.spec.has_context() && is_other).then_some(flow)
}

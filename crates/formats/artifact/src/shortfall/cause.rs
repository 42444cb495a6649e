//! The causes of shortfalls, and the class and shape of each. No match here has a wildcard, so a new cause does not
//! compile until it is classified.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::omission::OmissionCause;

/// Defines [`Cause`] together with the list of its values, so that the list cannot lack one.
macro_rules! causes {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Why a file lacks packets. The type is public only for the test that passes every cause to every view.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Cause {
            Omitted(OmissionCause),
            ContextGap(OmissionCause),
            $($(#[$doc])* $name,)*
        }

        impl Cause {
            pub fn all() -> impl Iterator<Item = Self> {
                let stated = OmissionCause::ALL.iter();
                let stated = stated.flat_map(|cause| [Self::Omitted(*cause), Self::ContextGap(*cause)]);
                stated.chain([$(Self::$name),*])
            }
        }
    };
}

causes! {
    /// The history did not reach the start of the window.
    BeganLate,
    /// The analyzer saw the event's flow before the start of the file.
    FlowBeganEarlier,
    /// The file reached `maxSize` while the capture ran.
    Full,
    /// Packets of the past alone filled the file.
    FullBeforeStart,
    Failed,
    Salvaged,
    /// A counter of the loss balance is above 0.
    Lost,
    /// The manifest has no loss balance.
    LossesUnknown,
    DiskGap,
    /// The history on disk kept only the first bytes of each flow.
    CutOff,
    /// The history on disk kept only the start of encrypted flows.
    EncryptedBulk,
    /// A size limit left out bytes of an archived flow.
    BytesCut,
    FlowNotEnded,
    /// The archive gave up a flow whose end it had not seen.
    FlowNotFollowed,
    ContextNotEnded,
    /// The archive's key does not vouch for all stored packets.
    Unauthenticated,
    /// The tap had a `neverRecord` filter.
    NeverRecorded,
    /// Packets are shorter than they were on the wire.
    Snaplen,
}

/// How serious it is what a file lacks, the mildest first: Expected, NotAuthenticated, EndedAtMaxSize, FlowNotEnded,
/// LossesUnknown, PacketsLost, SizeLimitReached, HistoryTooShort, LinkDown, CaptureFailed. The first three are no fault
/// of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Class {
    Expected,
    NotAuthenticated,
    EndedAtMaxSize,
    FlowNotEnded,
    LossesUnknown,
    PacketsLost,
    SizeLimitReached,
    HistoryTooShort,
    LinkDown,
    // A class of a later release counts as the worst.
    #[serde(other)]
    CaptureFailed,
}

/// Which traffic a shortfall concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    AllFlows,
    EventFlow,
    /// All flows but the event's.
    OtherFlows,
    /// One of several interfaces of the tap, and so perhaps one direction of every flow.
    OneDirection,
    /// The flows with at least this number of bytes.
    LargeFlows(u64),
    EncryptedFlows,
    /// The flows that a file from the archive has besides the event's flow.
    Context,
}

/// How the missing packets lie in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// The file begins only at the end of the period.
    Start,
    /// The file ends at the start of the period.
    End,
    /// Nothing was recorded in the period.
    Unrecorded,
    /// Only a part of the traffic was recorded in the period.
    Thinned,
    /// The period was recorded, but some of its packets are not in the file.
    LeftOut,
    /// A counter says how many packets are missing, but not which.
    Counted,
    /// The file does not show the start of the flow. Only the end of the period is known.
    Opening,
    /// A packet in the period is the copy that the alert logged.
    LoggedCopy,
    /// The shortfall has no place among the packets.
    Unplaced,
}

impl Cause {
    pub(super) fn class_and_shape(self) -> (Class, Shape) {
        use {Class as C, Shape as S};
        match self {
            Self::Omitted(cause) => {
                let (class, shape, _) = of_omission(cause);
                (class, shape)
            }
            // A context reaches further back than its flow, so an unrecorded time there is no loss.
            Self::ContextGap(OmissionCause::NotRecorded) => (C::HistoryTooShort, S::Thinned),
            Self::ContextGap(cause) => (of_omission(cause).0, S::Thinned),
            Self::BeganLate | Self::FlowBeganEarlier => (C::HistoryTooShort, S::Start),
            Self::Full => (C::EndedAtMaxSize, S::End),
            Self::FullBeforeStart => (C::SizeLimitReached, S::End),
            Self::Failed | Self::Salvaged => (C::CaptureFailed, S::End),
            Self::Lost => (C::PacketsLost, S::Counted),
            Self::LossesUnknown => (C::LossesUnknown, S::Unplaced),
            Self::DiskGap => (C::HistoryTooShort, S::Unrecorded),
            Self::CutOff | Self::EncryptedBulk => (C::HistoryTooShort, S::Counted),
            Self::BytesCut => (C::SizeLimitReached, S::Unplaced),
            Self::FlowNotEnded | Self::FlowNotFollowed | Self::ContextNotEnded => {
                (C::FlowNotEnded, S::Unplaced)
            }
            Self::Unauthenticated => (C::NotAuthenticated, S::Unplaced),
            Self::NeverRecorded | Self::Snaplen => (C::Expected, S::Unplaced),
        }
    }
}

pub(super) fn of_omission(cause: OmissionCause) -> (Class, Shape, Scope) {
    use Scope::{AllFlows, EventFlow, OneDirection, OtherFlows};
    use {Class as C, OmissionCause as O, Shape as S};
    match cause {
        O::LinkDown => (C::LinkDown, S::Unrecorded, AllFlows),
        O::InterfaceDown | O::InterfaceSilent => (C::LinkDown, S::Thinned, OneDirection),
        O::NoRoomForOtherFlows => (C::SizeLimitReached, S::LeftOut, OtherFlows),
        O::NoRoomForEventFlow | O::FlowLimit => (C::SizeLimitReached, S::LeftOut, EventFlow),
        O::ReadTimedOut | O::OnlyFlowStarts | O::GaveWay | O::BulkCut => {
            (C::HistoryTooShort, S::Thinned, AllFlows)
        }
        O::OnlyOtherFlowStarts => (C::Expected, S::Thinned, OtherFlows),
        O::CutUntilStart => (C::Expected, S::Thinned, AllFlows),
        O::NotArchived => (C::PacketsLost, S::Unrecorded, EventFlow),
        O::SequenceGap => (C::PacketsLost, S::LeftOut, EventFlow),
        O::OpeningMissing => (C::HistoryTooShort, S::Opening, EventFlow),
        O::OnlyLoggedPacket => (C::PacketsLost, S::LoggedCopy, EventFlow),
        O::NotRecorded | O::Unknown => (C::PacketsLost, S::Unrecorded, AllFlows),
        O::Shunted => (C::PacketsLost, S::Thinned, AllFlows),
        O::Evicted => (C::SizeLimitReached, S::LeftOut, OtherFlows),
    }
}

//! The fault table: component, fault and expected end of the capture.

use std::time::Duration;

use trawl_api::FailureReason;
use trawl_testbed::interpose::{Action, Side};

use crate::points::*;

/// The component with the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    Captured,
    Runner,
    Reporter,
    Operator,
    Gateway,
    Kubelet,
    ApiServer,
    Etcd,
    Store,
    Ledger,
    Node,
    Job,
}

/// How long a rule is in force.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// For this long.
    After(u64),
    /// For as long as the capture lives.
    TheEnd,
}

/// A fault.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Killed while one of its exchanges is stalled, so at that very boundary.
    KillAt(Point),
    /// Killed as soon as the status says that packets are captured.
    KillCapturing,
    /// Stopped for so many seconds from then on.
    Stop(u64),
    /// Three times stopped for five seconds, with a second between.
    Stutter,
    /// A proxy interferes with exchanges, up to a number.
    Interfere(Exchange, Action, u64, Until),
    /// The CaptureJob is deleted while an exchange is stalled.
    DeleteAt(Point),
    /// The retention ends, with a fault meanwhile.
    Expire(Expiry),
    /// The leader of two operators is killed or stopped.
    LeaderElection(LeaderFault),
    /// The gateway has a fault during a download.
    Download(DownloadFault),
    /// One that needs its own steps.
    Special(Special),
}

/// A fault of the gateway during a download. Another download follows, and must succeed.
#[derive(Clone, Copy, Debug)]
pub enum DownloadFault {
    /// Stopped for so many seconds.
    Stopped(u64),
    /// Killed there.
    KilledAt(Point),
    /// A proxy interferes with one exchange.
    Interfered(Exchange, Action),
}

#[derive(Clone, Copy, Debug)]
pub enum Expiry {
    /// No fault.
    Plain,
    /// The retention is lengthened, time passes, and it is shortened again.
    Shortened,
    /// The operator is killed there.
    KilledAt(Point),
    /// A proxy interferes with the deletion; a restarted operator retries.
    Interfered(Exchange, Action),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderFault {
    Killed,
    Stopped(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Special {
    /// The work volume has room for 256 KiB.
    FullDisk,
    /// The node and all that runs on it dies, and comes back.
    NodeGone,
    /// A Job of the name that the operator will use is there already.
    ForeignJob,
    /// A copy of the pod runs after the first has stored the capture, and before the operator has read it back.
    RepeatedPod,
    /// Stored, and gone from the disk of the server before it was read back.
    Vanished,
    /// A byte of the stored file changes before it is read back.
    Tampered,
}

/// Expected end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Completed,
    /// Failed for one of the reasons, with or without a partial artifact that the status names.
    Failed(&'static [FailureReason]),
    /// Completed, or failed for one of the reasons: both sides of a race.
    Either(&'static [FailureReason]),
    /// Completed, then expired.
    Expired,
    /// Deleted, with nothing left.
    Gone,
}

/// One row.
pub struct Row {
    pub name: &'static str,
    pub component: Component,
    pub fault: Fault,
    pub end: End,
    /// Whether it affects other captures, so that it runs alone.
    pub alone: bool,
    /// Whether the second capture must be complete.
    pub beside: bool,
    /// Whether the capture is so large that it goes in parts.
    pub large: bool,
}

impl Row {
    /// How many pods a capture may have. After an outage, a Job controller that acts on a stale cache can repeat one.
    pub fn max_pods(&self, is_target: bool, may_be_stale: bool) -> usize {
        match (self.component, self.fault) {
            (ApiServer | Etcd, KillAt(_) | KillCapturing | Stop(_)) if may_be_stale => 2,
            (_, Special(Special::RepeatedPod)) if is_target => 2,
            _ => 1,
        }
    }

    /// Seconds that the fault itself lasts.
    pub fn duration(&self) -> u64 {
        match self.fault {
            Stop(seconds)
            | LeaderElection(LeaderFault::Stopped(seconds))
            | Download(DownloadFault::Stopped(seconds))
            | Interfere(_, _, _, Until::After(seconds)) => seconds,
            Stutter => 18,
            // A credential may be replaced yet.
            Interfere(_, Action::Refuse(403), _, Until::TheEnd) => 150,
            Interfere(_, Action::Delay(_), ..) => 40,
            _ => 0,
        }
    }
}

const FIVE: Action = Action::Delay(Duration::from_secs(5));
pub const MANY: u64 = u64::MAX;

/// A fault that touches one capture only.
const fn isolated(name: &'static str, component: Component, fault: Fault, end: End) -> Row {
    Row {
        name,
        component,
        fault,
        end,
        alone: false,
        beside: true,
        large: false,
    }
}

/// A fault that touches one capture only, which goes in parts.
const fn parts(name: &'static str, component: Component, fault: Fault, end: End) -> Row {
    Row {
        large: true,
        ..isolated(name, component, fault, end)
    }
}

/// A fault of a shared component that all captures must survive.
const fn shared(name: &'static str, component: Component, fault: Fault, end: End) -> Row {
    Row {
        alone: true,
        ..isolated(name, component, fault, end)
    }
}

/// A fault that fails every capture on the node.
const fn node_wide(name: &'static str, component: Component, fault: Fault, end: End) -> Row {
    Row {
        beside: false,
        ..shared(name, component, fault, end)
    }
}

use Component::{
    ApiServer, Captured, Etcd, Gateway, Job, Kubelet, Ledger, Node, Operator, Reporter, Runner, Store,
};
use End::{Completed, Either, Expired, Failed, Gone};
use FailureReason as Why;
use Fault::*;
use Side::{After, Before};

#[rustfmt::skip] // one row, one line
pub const ROWS: &[Row] = &[
    // The runner, at each of its steps.
    isolated("runner killed before it asks captured", Runner, KillAt(Point(CAPTURE_ASKED, Before)), Failed(&[Why::InternalError, Why::CaptureFailed])),
    isolated("runner killed before it hears of the start", Runner, KillAt(Point(CAPTURE_STARTED, Before)), Failed(&[Why::InternalError, Why::CaptureFailed])),
    isolated("runner killed while it captures", Runner, KillCapturing, Failed(&[Why::CaptureFailed])),
    isolated("runner killed before it hears of the end", Runner, KillAt(Point(CAPTURE_ENDED, Before)), Failed(&[Why::CaptureFailed])),
    isolated("runner killed before the upload", Runner, KillAt(Point(CAPTURE_PUT, Before)), Failed(&[Why::UploadFailed])),
    isolated("runner killed when the capture is stored", Runner, KillAt(Point(CAPTURE_PUT, After)), Failed(&[Why::UploadFailed])),
    isolated("runner killed before the manifest", Runner, KillAt(Point(MANIFEST_PUT, Before)), Failed(&[Why::UploadFailed])),
    isolated("runner killed when the manifest is stored", Runner, KillAt(Point(MANIFEST_PUT, After)), Completed),
    isolated("runner stopped for 60 s", Runner, Stop(60), Completed),
    isolated("runner slow", Runner, Stutter, Completed),
    // The reporter: whatever it does not get to say, its successor says.
    isolated("reporter killed before it reports the start", Reporter, KillAt(Point(START_REPORTED, Before)), Completed),
    isolated("reporter killed when the start is reported", Reporter, KillAt(Point(START_REPORTED, After)), Completed),
    isolated("reporter killed before it reports the end", Reporter, KillAt(Point(END_REPORTED, Before)), Completed),
    isolated("reporter killed before it reports the result", Reporter, KillAt(Point(RESULT_REPORTED, Before)), Completed),
    isolated("reporter killed when the result is reported", Reporter, KillAt(Point(RESULT_REPORTED, After)), Completed),
    isolated("reporter stopped for 60 s", Reporter, Stop(60), Completed),
    isolated("reporter's API server answers after 5 s", Reporter, Interfere(REPORTER_ASKS, FIVE, MANY, Until::TheEnd), Completed),
    isolated("reporter refused with 503 for 15 s", Reporter, Interfere(REPORTER_ASKS, Action::Refuse(503), MANY, Until::After(15)), Completed),
    isolated("reporter's connections reset for 15 s", Reporter, Interfere(REPORTER_ASKS, Action::Reset, MANY, Until::After(15)), Completed),
    isolated("reporter tells another size than the file has", Reporter, Interfere(RESULT_REPORTED, Action::Edit("\"sizeBytes\":", "\"sizeBytes\":9"), MANY, Until::TheEnd),
        Failed(&[Why::ArtifactMismatch]),
    ),
    isolated("the result is acknowledged and not kept", ApiServer, Interfere(RESULT_REPORTED, Action::Pretend, 1, Until::TheEnd), Completed),
    // captured, as the runner sees it.
    isolated("captured answers after 5 s", Captured, Interfere(CAPTURE_ASKED, FIVE, MANY, Until::TheEnd), Completed),
    isolated("captured refuses once", Captured, Interfere(CAPTURE_ASKED, Action::Reset, 1, Until::TheEnd), Completed),
    isolated("captured refuses for good", Captured, Interfere(CAPTURE_ASKED, Action::Refuse(0), MANY, Until::TheEnd), Failed(&[Why::CaptureFailed, Why::InternalError, Why::InterfaceUnavailable])),
    isolated("captured hangs up in mid-capture", Captured, Interfere(CAPTURE_ENDED, Action::Cut, 1, Until::TheEnd), Failed(&[Why::CaptureFailed])),
    isolated("captured tells another hash than the file has", Captured, Interfere(CAPTURE_ENDED, Action::WrongBytes, 1, Until::TheEnd), Failed(&[Why::CaptureFailed])),
    isolated("captured tells another number of packets", Captured, Interfere(CAPTURE_ENDED, Action::Short, 1, Until::TheEnd), Failed(&[Why::CaptureFailed])),
    // The store.
    isolated("store slow: every answer after 5 s", Store, Interfere(ALL_OF_STORE, FIVE, MANY, Until::TheEnd), Completed),
    isolated("store refuses the capture with 503 for 15 s", Store, Interfere(CAPTURE_PUT, Action::Refuse(503), MANY, Until::After(15)), Completed),
    isolated("store refuses the manifest with 503 for 15 s", Store, Interfere(MANIFEST_PUT, Action::Refuse(503), MANY, Until::After(15)), Completed),
    isolated("store denies the capture", Store, Interfere(CAPTURE_PUT, Action::Refuse(403), MANY, Until::TheEnd), Failed(&[Why::UploadFailed])),
    isolated("store denies the manifest", Store, Interfere(MANIFEST_PUT, Action::Refuse(403), MANY, Until::TheEnd), Failed(&[Why::UploadFailed])),
    isolated("store resets connections for 15 s", Store, Interfere(ALL_OF_STORE, Action::Reset, MANY, Until::After(15)), Completed),
    isolated("store keeps the capture and its answer is lost", Store, Interfere(CAPTURE_PUT, Action::Stall(After), 1, Until::After(1)), Completed),
    isolated("store acknowledges the capture and keeps nothing", Store, Interfere(CAPTURE_PUT, Action::Pretend, MANY, Until::TheEnd), Failed(&[Why::ArtifactMissing, Why::UploadFailed])),
    isolated("store acknowledges the manifest and keeps nothing", Store, Interfere(MANIFEST_PUT, Action::Pretend, MANY, Until::TheEnd), Failed(&[Why::ArtifactMissing, Why::UploadFailed])),
    isolated("store reads back other bytes", Store, Interfere(CAPTURE_READ, Action::WrongBytes, MANY, Until::TheEnd), Failed(&[Why::ArtifactMismatch])),
    isolated("store reads back another manifest", Store, Interfere(MANIFEST_READ, Action::WrongBytes, MANY, Until::TheEnd), Failed(&[Why::ArtifactMismatch])),
    isolated("store breaks off while it is read back, for 15 s", Store, Interfere(CAPTURE_READ, Action::Cut, MANY, Until::After(15)), Completed),
    isolated("store reads back half and says so", Store, Interfere(CAPTURE_READ, Action::Short, MANY, Until::TheEnd), Failed(&[Why::ArtifactMismatch])),
    isolated("store cannot be read for 15 s", Store, Interfere(OPERATOR_READS, Action::Refuse(503), MANY, Until::After(15)), Completed),
    isolated("store denies reading for 15 s", Store, Interfere(OPERATOR_READS, Action::Refuse(403), MANY, Until::After(15)), Completed),
    isolated("stored and gone before it is read back", Store, Special(Special::Vanished), Failed(&[Why::ArtifactMissing])),
    isolated("stored and changed before it is read back", Store, Special(Special::Tampered), Failed(&[Why::ArtifactMismatch])),
    parts("runner killed between two parts", Runner, KillAt(Point(SECOND_PART, Before)), Failed(&[Why::UploadFailed])),
    parts("store breaks off the second part three times", Store, Interfere(SECOND_PART, Action::Reset, 3, Until::TheEnd), Completed),
    parts("store joins the parts and its answer is lost", Store, Interfere(PARTS_JOINED, Action::Stall(After), 1, Until::After(1)), Completed),
    // Things that are in the way, or go away.
    isolated("a foreign Job has the name", Job, Special(Special::ForeignJob), Failed(&[Why::InternalError])),
    isolated("the pod runs twice", Job, Special(Special::RepeatedPod), Completed),
    isolated("the work volume is full", Node, Special(Special::FullDisk), Failed(&[Why::CaptureFailed])),
    isolated("job deleted before its Job is made", Job, DeleteAt(Point(JOB_MADE, Before)), Gone),
    isolated("job deleted when its Job is made", Job, DeleteAt(Point(JOB_MADE, After)), Gone),
    isolated("job deleted before captured is asked", Job, DeleteAt(Point(CAPTURE_ASKED, Before)), Gone),
    isolated("job deleted while Capturing is written", Job, DeleteAt(Point(CAPTURING, Before)), Gone),
    isolated("job deleted before the upload", Job, DeleteAt(Point(CAPTURE_PUT, Before)), Gone),
    isolated("job deleted between capture and manifest", Job, DeleteAt(Point(MANIFEST_PUT, Before)), Gone),
    isolated("job deleted while it is read back", Job, DeleteAt(Point(CAPTURE_READ, Before)), Gone),
    isolated("job deleted while Completed is written", Job, DeleteAt(Point(COMPLETED, Before)), Gone),
    // The gateway: a download fails or waits, and the next one works.
    isolated("gateway stopped for 60 s during a download", Gateway, Download(DownloadFault::Stopped(60)), Completed),
    isolated("gateway's API server answers after 5 s", Gateway, Download(DownloadFault::Interfered(JOB_LOOKED_UP, FIVE)), Completed),
    isolated("gateway's API server refuses", Gateway, Download(DownloadFault::Interfered(JOB_LOOKED_UP, Action::Refuse(503))), Completed),
    isolated("gateway's store refuses", Gateway, Download(DownloadFault::Interfered(OBJECT_LOOKED_AT, Action::Refuse(503))), Completed),
    isolated("gateway's store says that there is nothing", Gateway, Download(DownloadFault::Interfered(OBJECT_LOOKED_AT, Action::Nothing)), Completed),
    shared("gateway killed before it knows who asks", Gateway, Download(DownloadFault::KilledAt(Point(TOKEN_REVIEWED, Before))), Completed),
    shared("gateway killed when it has found the object", Gateway, Download(DownloadFault::KilledAt(Point(OBJECT_LOOKED_AT, After))), Completed),
    // The operator, at each of its writes and reads.
    shared("operator killed before the finalizer", Operator, KillAt(Point(FINALIZER, Before)), Completed),
    shared("operator killed when the identity is made", Operator, KillAt(Point(IDENTITY, After)), Completed),
    shared("operator killed before the Job is made", Operator, KillAt(Point(JOB_MADE, Before)), Completed),
    shared("operator killed when the Job is made", Operator, KillAt(Point(JOB_MADE, After)), Completed),
    shared("operator killed before Pending is written", Operator, KillAt(Point(PENDING, Before)), Completed),
    shared("operator killed before Capturing is written", Operator, KillAt(Point(CAPTURING, Before)), Completed),
    shared("operator killed when Capturing is written", Operator, KillAt(Point(CAPTURING, After)), Completed),
    shared("operator killed before Storing is written", Operator, KillAt(Point(STORING, Before)), Completed),
    shared("operator killed before the manifest is read", Operator, KillAt(Point(MANIFEST_READ, Before)), Completed),
    shared("operator killed while the capture is read back", Operator, KillAt(Point(CAPTURE_READ, After)), Completed),
    shared("operator killed before Completed is written", Operator, KillAt(Point(COMPLETED, Before)), Completed),
    shared("operator killed when Completed is written", Operator, KillAt(Point(COMPLETED, After)), Completed),
    shared("operator stopped for 60 s", Operator, Stop(60), Completed),
    isolated("operator's API server answers after 5 s", Operator, Interfere(OPERATOR_ASKS, FIVE, MANY, Until::TheEnd), Completed),
    isolated("operator refused with 503 for 15 s", Operator, Interfere(OPERATOR_ASKS, Action::Refuse(503), MANY, Until::After(15)), Completed),
    isolated("operator's connections reset for 15 s", Operator, Interfere(OPERATOR_ASKS, Action::Reset, MANY, Until::After(15)), Completed),
    shared("API server answers all of the operator after 5 s, for 30 s", ApiServer, Interfere(ALL_OF_OPERATOR, FIVE, MANY, Until::After(30)), Completed),
    isolated("Capturing is acknowledged and not kept", ApiServer, Interfere(CAPTURING, Action::Pretend, 1, Until::TheEnd), Completed),
    isolated("Completed is acknowledged and not kept", ApiServer, Interfere(COMPLETED, Action::Pretend, 1, Until::TheEnd), Completed),
    // The end of an artifact.
    isolated("retention is over", Operator, Expire(Expiry::Plain), Expired),
    isolated("retention lengthened, then shortened to what has passed", Operator, Expire(Expiry::Shortened), Expired),
    shared("operator killed before an expired object is deleted", Operator, Expire(Expiry::KilledAt(Point(OBJECT_DELETED, Before))), Expired),
    shared("operator killed when an expired object is deleted", Operator, Expire(Expiry::KilledAt(Point(OBJECT_DELETED, After))), Expired),
    shared("operator killed before Expired is written", Operator, Expire(Expiry::KilledAt(Point(EXPIRED, Before))), Expired),
    shared("operator killed when Expired is written", Operator, Expire(Expiry::KilledAt(Point(EXPIRED, After))), Expired),
    shared("store refuses to delete what has expired", Store, Expire(Expiry::Interfered(OBJECT_DELETED, Action::Refuse(403))), Expired),
    shared("store acknowledges a deletion and keeps the object", Store, Expire(Expiry::Interfered(OBJECT_DELETED, Action::Pretend)), Expired),
    shared("store lists no version of what has expired", Store, Expire(Expiry::Interfered(VERSIONS_LISTED, Action::Nothing)), Expired),
    // The ledger: nothing is done that it has not kept, and nothing is lost by that.
    shared("operator killed before a transition is recorded", Operator, KillAt(Point(OWN_RECORD, Before)), Completed),
    shared("operator killed when a transition is recorded", Operator, KillAt(Point(OWN_RECORD, After)), Completed),
    shared("ledger refuses with 503 for 20 s", Ledger, Interfere(RECORDS, Action::Refuse(503), MANY, Until::After(20)), Completed),
    shared("ledger denies for 20 s", Ledger, Interfere(RECORDS, Action::Refuse(403), MANY, Until::After(20)), Completed),
    shared("ledger resets connections for 20 s", Ledger, Interfere(RECORDS, Action::Reset, MANY, Until::After(20)), Completed),
    shared("ledger slow: every transition is kept after 5 s", Ledger, Interfere(RECORDS, FIVE, MANY, Until::TheEnd), Completed),
    shared("ledger slow: every answer after 5 s, for 30 s", Ledger, Interfere(ALL_OF_LEDGER, FIVE, MANY, Until::After(30)), Completed),
    shared("ledger keeps a record and its answer is lost", Ledger, Interfere(OWN_RECORD, Action::Stall(After), 1, Until::After(1)), Completed),
    shared("ledger acknowledges a record and keeps nothing", Ledger, Interfere(OWN_RECORD, Action::Pretend, 1, Until::TheEnd), Completed),
    // Two operators.
    shared("leading operator killed", Operator, LeaderElection(LeaderFault::Killed), Completed),
    shared("leading operator stopped for 60 s", Operator, LeaderElection(LeaderFault::Stopped(60)), Completed),
    shared("no replica can renew the lease for 30 s", Operator, Interfere(LEASE, Action::Refuse(503), MANY, Until::After(30)), Completed),
    // What all captures of the node stand on.
    node_wide("captured killed before it is asked", Captured, KillAt(Point(CAPTURE_ASKED, Before)), Either(&[Why::CaptureFailed, Why::InterfaceUnavailable])),
    node_wide("captured killed when it has started", Captured, KillAt(Point(CAPTURE_STARTED, Before)), Either(&[Why::CaptureFailed, Why::InterfaceUnavailable])),
    node_wide("captured killed while it captures", Captured, KillCapturing, Failed(&[Why::CaptureFailed])),
    node_wide("captured killed when it has ended", Captured, KillAt(Point(CAPTURE_ENDED, Before)), Failed(&[Why::CaptureFailed])),
    node_wide("captured stopped for 60 s", Captured, Stop(60), Either(&[Why::CaptureFailed])),
    node_wide("captured slow", Captured, Stutter, Either(&[Why::CaptureFailed])),
    shared("store killed before the upload", Store, KillAt(Point(CAPTURE_PUT, Before)), Completed),
    shared("store killed when the capture is stored", Store, KillAt(Point(CAPTURE_PUT, After)), Completed),
    shared("store killed while it is read back", Store, KillAt(Point(CAPTURE_READ, Before)), Completed),
    shared("store stopped for 60 s", Store, Stop(60), Completed),
    shared("API server killed while capturing", ApiServer, KillCapturing, Completed),
    shared("API server killed before Storing is written", ApiServer, KillAt(Point(STORING, Before)), Completed),
    shared("API server stopped for 60 s", ApiServer, Stop(60), Completed),
    shared("etcd killed while capturing", Etcd, KillCapturing, Completed),
    shared("etcd stopped for 60 s", Etcd, Stop(60), Completed),
    shared("etcd slow", Etcd, Stutter, Completed),
    shared("kubelet killed while capturing", Kubelet, KillCapturing, Completed),
    shared("kubelet stopped for 60 s", Kubelet, Stop(60), Completed),
    shared("kubelet slow", Kubelet, Stutter, Completed),
    node_wide("node gone while capturing, and back", Node, Special(Special::NodeGone), Failed(&[Why::CaptureFailed, Why::InternalError, Why::UploadFailed])),
];

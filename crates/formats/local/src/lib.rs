//! What `trawlctl` asks a `trawl-standalone` on the same machine, and where it finds that sensor.
//!
//! A connection to [`SOCKET`] carries one [`Request`] and one [`Answer`], each as a line of JSON. Taps, policies and jobs
//! have the form that they have in a cluster. The permissions of the output directory decide who may connect.
#![forbid(unsafe_code)]

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The namespace of the objects and manifests of one machine.
pub const NAMESPACE: &str = "local";
/// The directory that has the output directory of each service.
pub const SERVICE_OUTPUTS: &str = "/var/lib/trawl";

/// In an output directory: what only the sensor reads.
pub const STATE: &str = ".state";
/// In an output directory: the searchable records.
pub const RECORDS: &str = "records";
/// In an output directory: the socket for requests.
pub const SOCKET: &str = "trawlctl.sock";
/// In an output directory: the NetworkTap of the last start, without a status. It describes a sensor that is stopped.
pub const TAP_FILE: &str = "tap.json";
/// In an output directory: all rules that the sensor's own Suricata runs.
pub const RULES: &str = "suricata.rules";
/// Beside [`RULES`]: the home networks, one on each line. None stands for the default.
pub const HOME_NETWORKS: &str = "home-networks";

/// A hunt has a file of rules.
pub const MAX_REQUEST_BYTES: u64 = 17 << 20;
/// Most names in one [`Request::Jobs`].
pub const MAX_JOBS: usize = 100;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "camelCase")]
pub enum Request {
    /// The NetworkTap with its status.
    Tap,
    /// Changes the mutes with a JSON patch of the NetworkTap.
    PatchTap {
        name: String,
        patch: Value,
    },
    /// The CapturePolicies with their statuses.
    Policies,
    /// The time of the last change of each CaptureJob, or only of this one, by its name. In nanoseconds since the epoch.
    JobVersions {
        name: Option<String>,
    },
    /// The CaptureJobs that exist among these.
    Jobs {
        names: Vec<String>,
    },
    CreateJob {
        job: Value,
    },
    /// Changes a CaptureJob with a JSON merge patch.
    PatchJob {
        name: String,
        patch: Value,
    },
    DeleteJob {
        name: String,
    },
    /// A [`FileHeader`], which the bytes follow. `partial` accepts a Failed capture.
    File {
        name: String,
        part: Part,
        partial: bool,
    },
    /// The alerts in the archive that match an `ArchiveQuery`, or null if no policy archives flows.
    SearchArchive {
        query: Value,
    },
    /// Runs a `RuleHunt`. Lines with its `SensorHunt` follow the answer, until it has ended. Closing the connection cancels it.
    Hunt {
        hunt: Value,
    },
    /// The key that verifies the manifests.
    PublicKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Part {
    Capture,
    Manifest,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct FileHeader {
    pub size: u64,
    /// The hash of the capture, according to its manifest.
    pub sha256: String,
}

pub type Answer = Result<Reply, Refusal>;

#[derive(Debug, Serialize, Deserialize)]
pub struct Reply {
    pub value: Value,
    #[serde(default)]
    pub warnings: Vec<String>,
}

impl Reply {
    pub fn of(value: impl Serialize) -> Self {
        Self {
            value: serde_json::json!(value),
            warnings: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Refusal {
    /// The HTTP status that an API server gives for this cause.
    pub code: u16,
    /// What happened, and then what to do.
    pub message: String,
}

impl Refusal {
    pub const NOT_FOUND: u16 = 404;
    pub const UNSUPPORTED: u16 = 405;
    pub const CONFLICT: u16 = 409;
    pub const INVALID: u16 = 422;
    pub const FAILED: u16 = 500;
    pub const UNAVAILABLE: u16 = 503;

    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}

impl From<std::io::Error> for Refusal {
    fn from(error: std::io::Error) -> Self {
        Self::new(Self::FAILED, error.to_string())
    }
}

impl From<serde_json::Error> for Refusal {
    fn from(error: serde_json::Error) -> Self {
        Self::new(Self::INVALID, error.to_string())
    }
}

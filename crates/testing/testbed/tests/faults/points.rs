//! Exchanges between programs and servers at which faults are injected.

use trawl_testbed::interpose::{Matcher, Side};

/// The server of an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// With the API server.
    Api,
    /// With the S3 server.
    Store,
    /// With captured, over its socket.
    Captured,
}

/// One kind of exchange. In `path` and `body`, `NAME` and `UID` stand for those of the CaptureJob.
#[derive(Clone, Copy, Debug)]
pub struct Exchange {
    pub peer: Peer,
    pub caller: &'static str,
    pub method: &'static str,
    pub path: &'static str,
    pub not: &'static str,
    pub body: &'static str,
}

impl Exchange {
    /// Whether its rule can be in force before the CaptureJob exists: it has no UID, and does not match the admission of
    /// the job itself.
    pub fn can_be_early(&self) -> bool {
        let everything = self.path.is_empty() && self.body.is_empty();
        !everything && !self.path.contains("UID") && !self.body.contains("UID")
    }

    pub fn matcher(&self, name: &str, uid: &str) -> Matcher {
        let fill = |text: &str| text.replace("NAME", name).replace("UID", uid);
        Matcher {
            caller: self.caller,
            method: self.method,
            path: fill(self.path),
            not: self.not,
            body: fill(self.body),
        }
    }
}

/// Before or after an exchange.
#[derive(Clone, Copy, Debug)]
pub struct Point(pub Exchange, pub Side);

const fn api(caller: &'static str, method: &'static str, path: &'static str, body: &'static str) -> Exchange {
    Exchange {
        peer: Peer::Api,
        caller,
        method,
        path,
        not: "",
        body,
    }
}

const fn store(caller: &'static str, method: &'static str, path: &'static str) -> Exchange {
    Exchange {
        peer: Peer::Store,
        caller,
        method,
        path,
        not: "",
        body: "",
    }
}

const fn socket(message: &'static str) -> Exchange {
    Exchange {
        peer: Peer::Captured,
        caller: "",
        method: message,
        path: "",
        not: "",
        body: "UID",
    }
}

const OPERATOR: &str = ":trawl-operator";
const GATEWAY: &str = ":trawl-gateway";
const REPORTER: &str = ":trawl-capture-";
const STATUS: &str = "/capturejobs/NAME/status";

pub const FINALIZER: Exchange = Exchange {
    not: "/status",
    ..api(OPERATOR, "PATCH", "/capturejobs/NAME", "finalizers")
};
pub const IDENTITY: Exchange = Exchange {
    not: "/token",
    ..api(OPERATOR, "", "/serviceaccounts", "\"NAME\"")
};
pub const JOB_MADE: Exchange = api(
    OPERATOR,
    "POST",
    "/apis/batch/v1/namespaces/trawl-system/jobs",
    "\"NAME\"",
);
pub const PENDING: Exchange = api(OPERATOR, "PATCH", STATUS, "\"phase\":\"Pending\"");
pub const CAPTURING: Exchange = api(OPERATOR, "PATCH", STATUS, "\"phase\":\"Capturing\"");
pub const STORING: Exchange = api(OPERATOR, "PATCH", STATUS, "\"phase\":\"Storing\"");
pub const COMPLETED: Exchange = api(OPERATOR, "PATCH", STATUS, "\"phase\":\"Completed\"");
pub const EXPIRED: Exchange = api(OPERATOR, "PATCH", STATUS, "\"phase\":\"Expired\"");
pub const OPERATOR_ASKS: Exchange = api(OPERATOR, "", "capturejobs/NAME", "");

pub const START_REPORTED: Exchange = api(REPORTER, "PATCH", STATUS, "startedAt");
pub const END_REPORTED: Exchange = api(REPORTER, "PATCH", STATUS, "captureEndedAt");
pub const RESULT_REPORTED: Exchange = api(REPORTER, "PATCH", STATUS, "runnerResult");
pub const ALL_OF_OPERATOR: Exchange = api(OPERATOR, "", "", "");
pub const REPORTER_ASKS: Exchange = api(REPORTER, "", "capturejobs/NAME", "");

pub const CAPTURE_ASKED: Exchange = socket("Capture");
pub const CAPTURE_STARTED: Exchange = socket("Started");
pub const CAPTURE_ENDED: Exchange = socket("Ended");

/// Records of transitions, and those of one capture.
pub const RECORDS: Exchange = Exchange {
    body: "capturejob.transition",
    ..store("trawlledger", "PUT", "/audit/v1/records/")
};
pub const OWN_RECORD: Exchange = Exchange {
    body: "UID",
    ..RECORDS
};
pub const ALL_OF_LEDGER: Exchange = store("trawlledger", "", "");
pub const LEASE: Exchange = api(OPERATOR, "", "/leases", "renewTime");

pub const POLICY_JOB: Exchange = api("trawl-worker", "POST", "/capturejobs", "");
pub const POLICY_STATUS: Exchange = api("trawl-worker", "PATCH", "/status", "lastCaptureRef");
pub const HUBBLE_CURSOR: Exchange = api("trawl-worker", "PATCH", "/configmaps", "");

pub const CAPTURE_PUT: Exchange = store("trawlrunner", "PUT", "/UID/capture.pcapng");
/// Of a capture that goes in parts.
pub const SECOND_PART: Exchange = store("trawlrunner", "PUT", "/UID/capture.pcapng?partNumber=2");
pub const PARTS_JOINED: Exchange = store("trawlrunner", "POST", "/UID/capture.pcapng?uploadId=");
pub const MANIFEST_PUT: Exchange = store("trawlrunner", "PUT", "/UID/manifest.json");
pub const MANIFEST_READ: Exchange = store("trawloperator", "GET", "/UID/manifest.json");
pub const CAPTURE_READ: Exchange = store("trawloperator", "GET", "/UID/capture.pcapng");
pub const OPERATOR_READS: Exchange = store("trawloperator", "GET", "/UID/");
pub const ALL_OF_STORE: Exchange = store("", "", "/UID/");
pub const OBJECT_DELETED: Exchange = store("trawloperator", "DELETE", "/UID/");
pub const TOKEN_REVIEWED: Exchange = api(GATEWAY, "POST", "/tokenreviews", "");
pub const JOB_LOOKED_UP: Exchange = api(GATEWAY, "GET", "/capturejobs/NAME", "");
pub const OBJECT_LOOKED_AT: Exchange = store("trawlgateway", "HEAD", "/UID/capture.pcapng");
pub const VERSIONS_LISTED: Exchange = Exchange {
    body: "",
    ..store("trawloperator", "GET", "versions")
};

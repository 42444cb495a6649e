//! What each identity may do, and how each server wants that written. A test compares `deploy/overlays/s3/policies` with it.

use clap::ValueEnum;
use serde::Serialize;
use serde_json::{Value, json};
use trawl_config::store::S3Config;

use super::args::Users;
use trawl_client::Failure;

/// A kind of S3 server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Server {
    Aws,
    Minio,
    Seaweedfs,
    Versitygw,
}

impl Server {
    /// Otherwise each user gets a policy.
    pub fn uses_bucket_policies(self) -> bool {
        matches!(self, Self::Seaweedfs | Self::Versitygw)
    }
}

/// What a bucket is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Captures,
    Ledger,
}

/// A duty with a credential of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    Runner,
    Operator,
    Gateway,
    Ledger,
    Auditor,
}

/// One statement of a policy.
struct Grant {
    sid: &'static str,
    actions: &'static [&'static str],
    /// The part of the resource after the name of the bucket.
    below: &'static str,
}

impl Identity {
    pub const ALL: [Self; 5] = [
        Self::Runner,
        Self::Operator,
        Self::Gateway,
        Self::Ledger,
        Self::Auditor,
    ];

    /// The identities that use a bucket.
    pub fn of(purpose: Purpose) -> impl Iterator<Item = Self> {
        Self::ALL
            .into_iter()
            .filter(move |identity| identity.purpose() == purpose)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Runner => "runner",
            Self::Operator => "operator",
            Self::Gateway => "gateway",
            Self::Ledger => "ledger",
            Self::Auditor => "auditor",
        }
    }

    pub fn purpose(self) -> Purpose {
        match self {
            Self::Runner | Self::Operator | Self::Gateway => Purpose::Captures,
            Self::Ledger | Self::Auditor => Purpose::Ledger,
        }
    }

    #[rustfmt::skip]
    fn grants(self) -> &'static [Grant] {
        match self {
            Self::Runner => &[Grant { sid: "RunnerWrites", actions: &["PutObject", "AbortMultipartUpload"], below: "/*" }],
            Self::Operator => &[
                Grant { sid: "OperatorReadsAndDeletes", actions: &["GetObject", "GetObjectVersion", "DeleteObject", "DeleteObjectVersion", "AbortMultipartUpload"], below: "/*" },
                Grant { sid: "OperatorWritesAnnexes", actions: &["PutObject"], below: "/captures/*/annex.json" },
                Grant { sid: "OperatorLists", actions: &["ListBucket", "ListBucketVersions", "ListBucketMultipartUploads", "GetBucketVersioning"], below: "" },
            ],
            Self::Gateway => &[
                Grant { sid: "GatewayReads", actions: &["GetObject", "GetObjectVersion"], below: "/*" },
                // Without it many servers respond with 403, and not 404, for a missing object.
                Grant { sid: "GatewayLearnsWhatIsAbsent", actions: &["ListBucket"], below: "" },
            ],
            Self::Ledger => &[
                Grant { sid: "LedgerWritesAndReads", actions: &["PutObject", "PutObjectRetention", "GetObject", "GetObjectRetention"], below: "/*" },
                Grant { sid: "LedgerLists", actions: &["ListBucket"], below: "" },
            ],
            Self::Auditor => &[
                Grant { sid: "AuditorReads", actions: &["GetObject", "GetObjectVersion", "GetObjectRetention"], below: "/*" },
                Grant { sid: "AuditorLists", actions: &["ListBucket", "ListBucketVersions"], below: "" },
            ],
        }
    }
}

/// A policy document.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Policy {
    version: &'static str,
    statement: Vec<Statement>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Statement {
    sid: &'static str,
    effect: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<Value>,
    action: Vec<String>,
    resource: Value,
}

/// The policy to attach to the user of `identity`.
pub fn of_identity(identity: Identity, bucket: &S3Config, server: Server) -> Policy {
    let partition = match bucket.region.as_str() {
        region if server == Server::Aws && region.starts_with("cn-") => "aws-cn",
        region if server == Server::Aws && region.starts_with("us-gov-") => "aws-us-gov",
        _ => "aws",
    };
    let arn = format!("arn:{partition}:s3:::{}", bucket.bucket);
    let statement = |&Grant { sid, actions, below }: &Grant| {
        let (mut actions, mut resource) = (actions.to_vec(), json!(format!("{arn}{below}")));
        // SeaweedFS 4.18 takes the prefix of a listing for an object, and has actions of its own for parts.
        if server == Server::Seaweedfs && below.is_empty() {
            resource = json!([arn, format!("{arn}/*")]);
        }
        if server == Server::Seaweedfs && identity == Identity::Runner {
            actions.extend(["CreateMultipartUpload", "UploadPart", "CompleteMultipartUpload"]);
        }
        Statement {
            sid,
            effect: "Allow",
            principal: None,
            action: actions.iter().map(|action| format!("s3:{action}")).collect(),
            resource,
        }
    };
    policy(identity.grants().iter().map(statement).collect())
}

/// The policy of a bucket, for all identities that use it.
pub fn of_bucket(
    purpose: Purpose,
    bucket: &S3Config,
    server: Server,
    users: &Users,
) -> Result<Policy, Failure> {
    let mut statements = vec![];
    for identity in Identity::of(purpose) {
        let name = users.name(identity);
        let is_arn = name.starts_with("arn:");
        let principal = match server {
            Server::Aws if !is_arn => {
                let flag = format!("--user {}=arn:aws:iam::ACCOUNT:role/NAME", identity.name());
                return Err(Failure::usage(format!(
                    "on AWS the policy of a bucket needs {flag}"
                )));
            }
            // SeaweedFS 4.18 refuses the object that AWS demands.
            Server::Seaweedfs if is_arn => json!([name]),
            Server::Seaweedfs => json!([format!("arn:aws:iam::*:user/{name}")]),
            _ => json!({"AWS": [name]}),
        };
        let of_identity = of_identity(identity, bucket, server).statement;
        statements.extend(of_identity.into_iter().map(|statement| Statement {
            principal: Some(principal.clone()),
            ..statement
        }));
    }
    Ok(policy(statements))
}

fn policy(statement: Vec<Statement>) -> Policy {
    let version = "2012-10-17";
    Policy { version, statement }
}

impl Policy {
    /// The policy `existing`, with these statements in place of those with the same names.
    pub fn merged_into(&self, existing: Option<&[u8]>) -> Result<Value, String> {
        let Some(existing) = existing else {
            return Ok(json!(self));
        };
        let mut merged: serde_json::Map<_, _> = serde_json::from_slice(existing)
            .map_err(|error| format!("its policy cannot be read: {error}"))?;
        let mut statements = match merged.remove("Statement") {
            Some(Value::Array(statements)) => statements,
            one => Vec::from_iter(one),
        };
        statements.retain(|theirs| self.statement.iter().all(|ours| theirs["Sid"] != ours.sid));
        statements.extend(self.statement.iter().map(|ours| json!(ours)));
        merged.insert("Statement".into(), statements.into());
        Ok(merged.into())
    }
}

//! `trawlctl store`: prints, applies and checks what the buckets need.

mod apply;
pub mod args;
mod buckets;
mod check;
mod policy;

use args::{PlanArgs, PolicyArgs, PolicyName, StoreCommand};
use buckets::Buckets;
use policy::{Identity, Purpose, Server};
use trawl_client::{Failure, output};

pub async fn run(command: StoreCommand) -> Result<(), Failure> {
    match command {
        StoreCommand::Plan(args) => plan(&args),
        StoreCommand::Policy(args) => print_policy(&args),
        StoreCommand::Apply(args) => apply::run(&args).await,
        StoreCommand::Check(args) => check::run(&args).await,
    }
}

fn plan(args: &PlanArgs) -> Result<(), Failure> {
    let buckets = Buckets::of(&args.buckets)?;
    for (purpose, bucket) in buckets.all() {
        let needs = match purpose {
            Purpose::Captures => "for captures: no default retention; versioning is optional",
            Purpose::Ledger => "for the ledger: versioning and object lock, from its creation on",
        };
        output::line(&format!(
            "Bucket {} at {}, {needs}.",
            bucket.bucket, bucket.endpoint
        ))?;
    }
    for (purpose, bucket) in buckets.all() {
        if args.server.uses_bucket_policies() {
            output::line(&format!("\nPolicy of the bucket {}:", bucket.bucket))?;
            output::json(&policy::of_bucket(purpose, bucket, args.server, &args.users)?)?;
            continue;
        }
        for identity in Identity::of(purpose) {
            output::line(&format!(
                "\nPolicy of the user or role {}:",
                args.users.name(identity)
            ))?;
            output::json(&policy::of_identity(identity, bucket, args.server))?;
        }
    }
    Ok(())
}

fn print_policy(args: &PolicyArgs) -> Result<(), Failure> {
    let buckets = Buckets::of(&args.buckets)?;
    let of_identity = |identity: Identity| {
        let bucket = buckets.get(identity.purpose())?;
        Ok(policy::of_identity(identity, bucket, args.server))
    };
    let of_bucket = |purpose| match args.server {
        Server::Minio => Err(Failure::usage(
            "MinIO applies the policy of a bucket to anonymous callers only",
        )
        .hint("attach a policy to each user: trawlctl store plan --server minio")),
        server => policy::of_bucket(purpose, buckets.get(purpose)?, server, &args.users),
    };
    output::json(&match args.name {
        PolicyName::Runner => of_identity(Identity::Runner),
        PolicyName::Operator => of_identity(Identity::Operator),
        PolicyName::Gateway => of_identity(Identity::Gateway),
        PolicyName::Ledger => of_identity(Identity::Ledger),
        PolicyName::Auditor => of_identity(Identity::Auditor),
        PolicyName::CapturesBucket => of_bucket(Purpose::Captures),
        PolicyName::LedgerBucket => of_bucket(Purpose::Ledger),
    }?)
}

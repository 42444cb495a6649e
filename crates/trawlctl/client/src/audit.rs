//! `trawlctl audit`: lists the records of a ledger, and verifies its integrity.

pub mod args;
mod filter;
mod installed;
pub mod ledger;
mod list;

use std::io::BufReader;

use jiff::Timestamp;
use serde_json::json;
use trawl_audit::{BucketReport, Locks};
use trawl_text::counted;

use crate::cli::ClusterArgs;
use crate::{Failure, output};
use args::VerifyArgs;
use ledger::{Ledger, OpenLedger};
pub use list::list;

/// Verifies a ledger and prints every problem.
pub async fn verify(cluster_args: &ClusterArgs, args: VerifyArgs) -> Result<(), Failure> {
    let ledger = Ledger::open(cluster_args, &args.ledger).await?;
    match &ledger.content {
        OpenLedger::File(file) => {
            let report = trawl_audit::verify_reader(BufReader::new(file)).map_err(|e| ledger.unread(&e))?;
            if args.output.is_some() {
                return output::json(&json!({
                    "records": report.records, "unfinishedBytes": report.unfinished, "last": report.last_hash,
                }));
            }
            output::line(&format!("{}, whole", counted(report.records, "record")))?;
            if report.records > 0 {
                output::line(&format!("SHA-256 of the last line: {}", report.last_hash))?;
            }
            if report.unfinished > 0 {
                output::line(&format!(
                    "{} bytes of an unfinished record follow",
                    report.unfinished
                ))?;
            }
            Ok(())
        }
        OpenLedger::Bucket(bucket) => {
            let report = bucket.verify(Timestamp::now()).await;
            print_report(&report.map_err(|e| ledger.unread(&e))?, args.output.is_some())
        }
    }
}

fn print_report(report: &BucketReport, as_json: bool) -> Result<(), Failure> {
    let Locks {
        locked,
        expired,
        unchecked,
    } = report.locks;
    if as_json {
        let findings: Vec<_> = report
            .findings
            .iter()
            .map(|f| json!({"key": f.key, "problem": f.problem}))
            .collect();
        output::json(&json!({
            "records": report.records, "writers": report.writers, "unfinished": report.unfinished, "found": report.found,
            "findings": findings, "locks": {"locked": locked, "expired": expired, "unchecked": unchecked},
        }))?;
    } else {
        for finding in &report.findings {
            output::line(&format!("{}: {}", finding.key, finding.problem))?;
        }
        let (records, chains) = (
            counted(report.records, "record"),
            counted(report.writers as u64, "chain"),
        );
        let state = if report.found == 0 { "whole" } else { "not whole" };
        output::line(&format!("{records} in {chains}, {state}"))?;
        if locked + expired > 0 {
            output::line(&format!(
                "{locked} records are locked, and the locks of {expired} have expired"
            ))?;
        }
        if unchecked > 0 {
            output::line(&format!(
                "the locks of {} were not checked: that needs s3:GetObjectRetention",
                counted(unchecked, "record")
            ))?;
        }
        if report.unfinished > 0 {
            output::line(&format!(
                "{} without a record yet",
                counted(report.unfinished, "claim")
            ))?;
        }
    }
    match report.found {
        0 => Ok(()),
        n => Err(Failure::new(format!(
            "the ledger is not whole: {}",
            counted(n, "problem")
        ))),
    }
}

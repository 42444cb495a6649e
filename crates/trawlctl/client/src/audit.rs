//! `trawlctl audit`: lists the records of a ledger, and verifies its integrity.

pub mod args;
pub mod ledger;

use std::io::BufReader;

use futures::TryStreamExt as _;
use jiff::Timestamp;
use serde_json::json;
use trawl_audit::{BucketReport, Locks, Record};
use trawl_text::clean;

use crate::{Failure, output};
use args::{ListArgs, VerifyArgs};
use ledger::LedgerSource;

/// Prints records.
pub async fn list(args: ListArgs) -> Result<(), Failure> {
    let wanted = |record: &Record| {
        args.since.is_none_or(|since| record.entry.recorded_at >= since)
            && args.action.is_none_or(|action| record.entry.action == action)
    };
    let print = |record: &Record| match args.output {
        _ if !wanted(record) => Ok(()),
        Some(_) => {
            let text = serde_json::to_string(record);
            output::line(&text.map_err(|e| Failure::new(format!("cannot write JSON: {e}")))?)
        }
        None => output::line(&row(record)),
    };
    match LedgerSource::of(&args.ledger)? {
        LedgerSource::File(path) => {
            let file = std::fs::File::open(&path).map_err(|e| unread(&path.display(), &e))?;
            let mut outcome = Ok(());
            let mut each = |record: Record| {
                if outcome.is_ok() {
                    outcome = print(&record);
                }
            };
            trawl_audit::read_records(BufReader::new(file), &mut each)
                .map_err(|e| unread(&path.display(), &e))?;
            outcome
        }
        LedgerSource::Bucket(bucket) => {
            let mut records = bucket
                .records(args.since)
                .map_err(|e| unread(&"the bucket", &e))?;
            while let Some(record) = records.try_next().await.map_err(|e| unread(&"the bucket", &e))? {
                print(&record)?;
            }
            Ok(())
        }
    }
}

/// Verifies a ledger and prints every problem.
pub async fn verify(args: VerifyArgs) -> Result<(), Failure> {
    match LedgerSource::of(&args.ledger)? {
        LedgerSource::File(path) => {
            let report = trawl_audit::verify(&path).map_err(|e| unread(&path.display(), &e))?;
            if args.output.is_some() {
                return output::json(&json!({
                    "records": report.records, "unfinishedBytes": report.unfinished, "last": report.last_hash,
                }));
            }
            output::line(&format!("{} records, whole", report.records))?;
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
        LedgerSource::Bucket(bucket) => {
            let report = bucket.verify(Timestamp::now()).await;
            print_report(
                &report.map_err(|e| unread(&"the bucket", &e))?,
                args.output.is_some(),
            )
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
        let BucketReport { records, writers, .. } = report;
        let state = if report.found == 0 { "whole" } else { "not whole" };
        output::line(&format!("{records} records in {writers} chains, {state}"))?;
        if locked + expired > 0 {
            output::line(&format!(
                "{locked} records are locked, and the locks of {expired} have expired"
            ))?;
        }
        if unchecked > 0 {
            output::line(&format!(
                "the locks of {unchecked} records were not checked: that needs s3:GetObjectRetention"
            ))?;
        }
        if report.unfinished > 0 {
            output::line(&format!("{} claims without a record yet", report.unfinished))?;
        }
    }
    match report.found {
        0 => Ok(()),
        n => Err(Failure::new(format!("the ledger is not whole: {n} problems"))),
    }
}

fn row(record: &Record) -> String {
    let entry = &record.entry;
    let name = &entry.resource.name;
    format!(
        "{}  {}  {}  {}  {}/{}  {}",
        entry.recorded_at,
        entry.action,
        entry.decision,
        clean(&entry.actor.username, 256),
        entry.resource.kind,
        if name.is_empty() { "-" } else { name },
        entry.message
    )
}

fn unread(what: &dyn std::fmt::Display, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(format!("{what}: {error}"))
}

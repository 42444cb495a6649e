//! `trawlctl audit list`: prints the records that match, or else says what was searched.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};

use futures::TryStreamExt as _;
use jiff::{SignedDuration, Timestamp};
use trawl_audit::{Bucket, Record, time_of};
use trawl_text::{clean, counted};

use super::args::ListArgs;
use super::filter::{Filter, shown_action};
use super::ledger::{Ledger, OpenLedger};
use crate::cli::ClusterArgs;
use crate::{Failure, output};

/// A bucket is in the order of the commits. No decision waits this long for its commit.
const MAX_COMMIT_DELAY: SignedDuration = SignedDuration::from_hours(24);
/// Most users that an empty answer names.
const MAX_NAMED_USERS: usize = 20;

/// Prints records, and counts those that it has seen.
struct Listing {
    filter: Filter,
    is_json: bool,
    has_match: bool,
    /// The records in the period.
    searched: u64,
    has_wanted_user: bool,
    other_users: BTreeSet<String>,
}

pub async fn list(cluster_args: &ClusterArgs, args: ListArgs) -> Result<(), Failure> {
    let mut listing = Listing {
        filter: Filter::new(&args.filter, Timestamp::now())?,
        is_json: args.output.is_some(),
        has_match: false,
        searched: 0,
        has_wanted_user: false,
        other_users: BTreeSet::new(),
    };
    let ledger = Ledger::open(cluster_args, &args.ledger).await?;
    match &ledger.content {
        OpenLedger::File(file) => listing.read_file(&ledger, BufReader::new(file))?,
        OpenLedger::Bucket(bucket) => listing.read_bucket(&ledger, bucket).await?,
    }
    if !listing.has_match {
        output::note(&listing.no_match(&ledger.place));
    }
    Ok(())
}

impl Listing {
    fn read_file(&mut self, ledger: &Ledger, file: impl BufRead) -> Result<(), Failure> {
        let mut outcome = Ok(());
        let mut each = |record| {
            if outcome.is_ok() {
                outcome = self.add(&record);
            }
        };
        trawl_audit::read_records(file, &mut each).map_err(|error| ledger.unread(&error))?;
        outcome
    }

    async fn read_bucket(&mut self, ledger: &Ledger, bucket: &Bucket) -> Result<(), Failure> {
        let until = self.filter.until;
        let last_commit = until.and_then(|until| until.checked_add(MAX_COMMIT_DELAY).ok());
        let records = bucket.records(self.filter.since);
        let mut records = records.map_err(|error| ledger.unread(&error))?;
        while let Some(record) = records.try_next().await.map_err(|error| ledger.unread(&error))? {
            self.add(&record)?;
            if last_commit.is_some() && time_of(&record.ledger_key) > last_commit {
                break;
            }
        }
        Ok(())
    }

    fn add(&mut self, record: &Record) -> Result<(), Failure> {
        let (entry, user) = (&record.entry, &record.entry.actor.username);
        if self.filter.has_time(entry.recorded_at) {
            self.searched += 1;
            if self.filter.has_user(user) {
                self.has_wanted_user = true;
            } else if self.other_users.len() <= MAX_NAMED_USERS {
                self.other_users.insert(clean(user, 256));
            }
        }
        if !self.filter.matches(entry) {
            return Ok(());
        }
        self.has_match = true;
        if !self.is_json {
            return output::line(&row(record));
        }
        let text = serde_json::to_string(record);
        output::line(&text.map_err(|error| Failure::new(format!("cannot write JSON: {error}")))?)
    }

    fn no_match(&self, place: &str) -> String {
        let wanted = self.filter.to_string();
        if wanted.is_empty() {
            return format!("There is no audit record in {place}.");
        }
        let has_period = self.filter.since.or(self.filter.until).is_some();
        let mut text = format!(
            "No audit record matches {wanted}. Searched {}{} in {place}.",
            counted(self.searched, "record"),
            if has_period { " of that period" } else { "" }
        );
        if !self.has_wanted_user && !self.other_users.is_empty() {
            let users = Vec::from_iter(self.other_users.iter().take(MAX_NAMED_USERS).map(String::as_str));
            let verb = if users.len() < self.other_users.len() {
                "include"
            } else {
                "are"
            };
            text += &format!("\nTheir users {verb} {}.", users.join(", "));
        }
        if self.filter.names_an_id() {
            text += "\nThe ID of a record finds the searches for it. A download is under the name of its capture.";
        }
        text
    }
}

fn row(Record { entry, .. }: &Record) -> String {
    let name = &entry.resource.name;
    let object = format!(
        "{}/{}",
        entry.resource.kind,
        if name.is_empty() { "-" } else { name }
    );
    format!(
        "{}  {}  {}  {}  {}  {}",
        entry.recorded_at,
        shown_action(entry),
        entry.decision,
        clean(&entry.actor.username, 256),
        clean(&object, 512),
        clean(&entry.message, 1024)
    )
}

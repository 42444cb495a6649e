//! The packets of a record: the captures that exist, and the buttons that get its flow from the archive or the history.

use maud::{Markup, html};
use trawl_policy::fingerprint;
use trawl_search::answer::{Context, Join};
use trawl_search::join::{TOLERANCE, joint_lifetime, shift};

use crate::capture_row::CaptureRow;
use crate::html::{self, Level, badge, capitalized, notice};
use crate::pages::captures;
use crate::watch::{Listing, Snapshot};
use trawl_client::Failure;
use trawl_client::capture::for_record::{Plan, Reach};
use trawl_client::search::packets::{Judgement, Presence};

const FROM_HISTORY: &str = "Cut the packets from the history";

pub struct Packets<'a> {
    /// `None` for a record that is neither an alert nor a drop.
    pub stored: Option<Judgement>,
    pub captures: &'a Snapshot<CaptureRow>,
    pub plan: &'a Result<Plan, Failure>,
    /// False if RBAC denies it.
    pub may_create: bool,
    /// Part of the name of the job, so that all clicks on one button ask for the same job.
    pub nonce: u32,
}

impl Packets<'_> {
    pub fn content(&self, context: &Context) -> Markup {
        let is_new = |found: &&Judgement| {
            !self
                .plan
                .as_ref()
                .is_ok_and(|plan| plan.verdict.ends_with(&found.reason))
        };
        html! {
            @if let Some(found) = self.stored.as_ref().filter(is_new) { p { (presence(found.presence)) " " (capitalized(&found.reason)) "." } }
            @match self.captures {
                Ok(listing) => (existing(listing, context)),
                Err(why) => (html::placeholder("captures", why)),
            }
            @match self.plan {
                Ok(plan) => (self.offer(plan, &context.observation.id)),
                Err(failure) => (notice(Level::Unknown, "The packets cannot be fetched from the sensor.", html! {
                    (capitalized(&failure.to_string())) "."
                    @if let Some(advice) = failure.advice() { p { (capitalized(advice)) } }
                    @if context.observation.flow.is_some() {
                        p { "The command is " code { "trawlctl capture create --for " (context.observation.id) } "." }
                    }
                })),
            }
        }
    }

    fn offer(&self, plan: &Plan, id: &str) -> Markup {
        let is_export = plan.job.spec.is_from_archive();
        let action = |nonce: u32| format!("cut?id={}&nonce={nonce}", html::encode(id));
        let (level, title) = match plan.reach {
            Reach::Whole if is_export => (Level::Good, "In the archive."),
            Reach::Part if is_export => (Level::Warn, "Partly in the archive."),
            _ if is_export => (Level::Unknown, "Not known to be in the archive."),
            Reach::Whole => (Level::Good, "In the history."),
            Reach::Part => (Level::Warn, "Partly in the history."),
            Reach::Gone => (Level::Bad, "No longer in the history."),
            Reach::Unknown => (Level::Unknown, "Not known to be wholly in the history."),
        };
        html! {
            div #verdict { (notice(level, title, html! { (capitalized(&plan.verdict)) "." })) }
            @if matches!(plan.reach, Reach::Gone) {
                @if plan.may_be_open {
                    p {
                        "No record says that the flow has ended. To capture what it still sends, run "
                        code { "trawlctl capture create --for " (id) " --force --duration 1m" } "."
                    }
                }
            } @else if self.may_create {
                @for caveat in &plan.caveats { (notice(Level::Warn, "Not exactly this flow.", html! { (capitalized(caveat)) "." })) }
                form.actions method="post" action=(action(self.nonce)) {
                    button.primary aria-describedby="verdict" { @if is_export { "Get the packets from the archive" } @else { (FROM_HISTORY) } }
                    @if is_export && plan.history_reach != Reach::Gone {
                        // Another nonce gives this job another name.
                        button formaction={ (action(!self.nonce)) "&source=history" } { (FROM_HISTORY) }
                    }
                    span.muted { "Creates a CaptureJob in your name" @if let Some(filter) = &plan.job.spec.filter { ", with the filter " code { (filter) } } }
                }
            } @else {
                (notice(Level::Unknown, "You may not create captures.", html! { "Ask the administrator for a role that allows it, such as trawl-analyst." }))
            }
        }
    }
}

pub fn presence(presence: Presence) -> Markup {
    let level = match presence {
        Presence::Archived | Presence::Captured => Level::Good,
        Presence::Partial | Presence::MaybeGone => Level::Warn,
        Presence::Pending | Presence::Unknown => Level::Unknown,
        Presence::Evicted | Presence::Lost | Presence::Missed => Level::Bad,
        Presence::Joined | Presence::Expired | Presence::NotKept => Level::Info,
    };
    badge(level, presence.as_str())
}

fn existing(listing: &Listing<CaptureRow>, context: &Context) -> Markup {
    let exact = context
        .related
        .iter()
        .filter(|related| related.join == Join::Exact);
    let records = Vec::from_iter(
        exact
            .map(|related| &related.observation)
            .chain([&context.observation]),
    );
    let fingerprints = Vec::from_iter(records.iter().map(|record| fingerprint(&record.id)));
    let span = joint_lifetime(&context.observation, records.iter().copied());
    // A later connection from the same port has the same community ID.
    let during = shift(span.first, -TOLERANCE)..=shift(span.last, TOLERANCE);
    let community_id = records
        .iter()
        .find_map(|record| record.flow.as_ref()?.community_id.as_ref());
    let outcomes = context.decision.iter().flat_map(|decision| &decision.outcomes);
    let decided = Vec::from_iter(outcomes.filter_map(|outcome| Some(outcome.capture.as_ref()?.as_str())));
    let rows = captures::newest_first(listing, |row| {
        let origin = &row.origin;
        decided.contains(&row.name.as_str())
            || records
                .iter()
                .any(|record| origin.observation.as_ref() == Some(&record.id))
            || origin
                .fingerprint
                .as_ref()
                .is_some_and(|own| fingerprints.contains(own))
            || community_id.is_some_and(|id| {
                origin.community_id.as_deref() == Some(id.as_str()) && during.contains(&row.trigger_time)
            })
    });
    html! {
        @if !rows.is_empty() { (captures::table(&rows)) }
        @if listing.total_while_loading.is_some() {
            (captures::incomplete(listing))
        } @else {
            @for name in decided.iter().filter(|name| rows.iter().all(|row| row.name != **name)) {
                p { "The capture " code { (name) } " of a policy is not in the cluster. It has expired, or was deleted." }
            }
            @if rows.is_empty() && decided.is_empty() { p.muted { "No capture in the cluster was made for this record or its flow." } }
        }
    }
}

/// The answer to the button when it created no job.
pub fn not_created(record_link: &str, failure: &Failure) -> Markup {
    html! { (html::failure(failure)) p { a href=(record_link) { "Back to the record" } } }
}

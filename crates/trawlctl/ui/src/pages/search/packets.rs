//! The packets of a record: the captures that exist, and the buttons that get its flow from the archive or the history.

use jiff::Timestamp;
use maud::{Markup, html};
use trawl_events::Observation;
use trawl_search::answer::Context;

use crate::capture_row::CaptureRow;
use crate::html::{self, Level, badge, capitalized, notice};
use crate::pages::transcript::{self, TranscriptQuery};
use crate::pages::{captures, handover};
use crate::record_captures::{captures_of, rows_of};
use crate::watch::{Listing, Snapshot};
use trawl_client::Failure;
use trawl_client::capture::for_record::{Plan, Reach, RecordFlow, Source};
use trawl_client::search::files::Files;
use trawl_client::search::packets::{Judgement, Presence};

const FROM_HISTORY: &str = "Cut the packets from the history";

pub struct Packets<'a> {
    /// `None` for a record that is neither an alert nor a drop.
    pub stored: Option<Judgement>,
    pub captures: &'a Snapshot<CaptureRow>,
    pub plan: &'a Result<Plan, Failure>,
    /// Whether an export of the record should have its context.
    pub has_context: bool,
    /// False if RBAC denies it.
    pub may_create: bool,
    /// Part of the name of the job, so that all clicks on one button ask for the same job.
    pub nonce: u32,
}

impl Packets<'_> {
    pub fn content(&self, context: &Context, now: Timestamp) -> Markup {
        let flow = RecordFlow::new(context, now);
        let is_new = |found: &&Judgement| {
            !self
                .plan
                .as_ref()
                .is_ok_and(|plan| plan.verdict.ends_with(&found.reason))
        };
        html! {
            @let button = self.transcript_button(&context.observation, &flow);
            @if let Some(button) = &button { (button) }
            @if self.may_create && (button.is_some() || self.plan.as_ref().is_ok_and(|plan| plan.reach != Reach::Gone)) {
                p { a href=(handover::link(&context.observation.id)) { "Hand over as one archive" } }
            }
            @if let Some(found) = self.stored.as_ref().filter(is_new) { p { (presence(found.presence)) " " (capitalized(&found.reason)) "." } }
            @match self.captures {
                Ok(listing) => (existing(listing, &flow)),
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

    /// Leads to the best source of the flow, which may be a new capture.
    fn transcript_button(&self, record: &Observation, flow: &RecordFlow<'_>) -> Option<Markup> {
        let new = self.plan.as_ref().ok().filter(|_| self.may_create);
        let name = match flow.best_source(&captures_of(self.captures, flow), new)? {
            Source::Existing(capture) => capture.name.as_str(),
            Source::New => "",
        };
        let mut query = TranscriptQuery::of_record(name, record)?;
        if self.has_context {
            query.alert.clone_from(&record.id);
        }
        // Only a capture with the whole flow can replace one that exists.
        let may_capture = name.is_empty() || new.is_some_and(|plan| plan.reach == Reach::Whole);
        Some(html! {
            form.actions aria-label="Transcript" method="post" action=(if may_capture { query.action_with_capture(self.nonce) } else { query.action() }) {
                button.primary { (transcript::BUTTON) }
                span.muted { "Each download is logged with your name" }
            }
        })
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
                form.actions aria-label="Capture" method="post" action=(action(self.nonce)) {
                    button aria-describedby="verdict" { @if is_export { "Get the packets from the archive" } @else { (FROM_HISTORY) } }
                    @if is_export && plan.history_reach != Reach::Gone {
                        // Another nonce gives this job another name.
                        button formaction={ (action(!self.nonce)) "&source=history" } { (FROM_HISTORY) }
                    }
                    span.muted { "Keeps them as evidence, in a capture in your name" }
                }
            } @else {
                (notice(Level::Unknown, "You may not create captures.", html! { "Ask the administrator for a role that allows it, such as trawl-analyst." }))
            }
        }
    }
}

/// The same section for a record of a file.
pub fn in_files(record: &Observation, files: &Files) -> Markup {
    let found = files.judge(record);
    html! {
        @if let Some(query) = TranscriptQuery::of_record("", record) {
            @if found.presence != Presence::NotKept {
                form.actions aria-label="Transcript" method="post" action=(query.action()) { button.primary { (transcript::BUTTON) } }
            }
            p { (presence(found.presence)) " " (capitalized(&found.reason)) "." }
        } @else {
            p.muted { "The record names no flow." }
        }
    }
}

pub fn presence(presence: Presence) -> Markup {
    let level = match presence {
        Presence::Archived | Presence::Captured => Level::Good,
        Presence::Partial | Presence::MaybeGone => Level::Warn,
        Presence::Context | Presence::Pending | Presence::Unknown => Level::Unknown,
        Presence::Evicted | Presence::Lost | Presence::Missed => Level::Bad,
        Presence::Joined | Presence::History | Presence::Expired | Presence::NotKept => Level::Info,
    };
    badge(level, presence.as_str())
}

fn existing(listing: &Listing<CaptureRow>, flow: &RecordFlow<'_>) -> Markup {
    let (mut rows, decided) = (rows_of(listing, flow), &flow.decided);
    rows.retain(|row| !row.is_temporary);
    html! {
        @if !rows.is_empty() { (captures::table(&rows)) }
        @if listing.total_while_loading.is_some() {
            (captures::incomplete(listing))
        } @else {
            @for name in decided.iter().filter(|name| rows.iter().all(|row| row.name != **name)) {
                p { "The capture " code { (name) } " of a policy is not stored. It has expired, or was deleted." }
            }
            @if rows.is_empty() && decided.is_empty() { p.muted { "No stored capture keeps this record's flow." } }
        }
    }
}

/// The answer to a button that has created no job. `temporary` names the capture that it was to keep.
pub fn not_created(record_link: &str, temporary: Option<&str>, failure: &Failure) -> Markup {
    html! {
        (html::failure(failure))
        p {
            @if let Some(name) = temporary { a href=(html::link("capture", name)) { "Open the temporary capture" } " · " }
            a href=(record_link) { "Back to the record" }
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt;
    use serde_json::json;
    use trawl_api::names::OBSERVATION_ANNOTATION;
    use trawl_client::capture::for_record::plan;
    use trawl_fixtures::observations::{alert, observation};
    use trawl_testbed::reports::{ago, archive, archived, context, stored_alert, tap};

    use super::*;
    use crate::watch::CacheEntry;

    #[test]
    fn flow_kept_from_a_context_is_listed_and_found_under_its_own_ports() {
        let of_alert = stored_alert(9, archived("Whole"));
        let mut plan = plan(&of_alert, &tap(archive(json!({}))), ago(0)).unwrap();
        let mut kept = observation(2, ago(20), json!({"connection": {}}));
        (kept["flow"]["source"]["port"], kept["flow"]["community_id"]) = (50_000.into(), "1:other".into());
        let kept = context(kept, &[]);
        plan.add_context();
        let query = TranscriptQuery::of_record("", &kept.observation).unwrap();
        plan.job.annotations_mut().extend(query.annotations());
        let row = CaptureRow::new(plan.job, None, ago(0));
        let is_found = |port| row.matches(&crate::flow_search::FlowSearch::new(port));
        assert!(is_found("50000") && !is_found("44321"));
        let listing = Listing {
            items: [row.into()].into(),
            total_while_loading: None,
        };
        let shown = |context| existing(&listing, &RecordFlow::new(context, ago(0))).0;
        assert!(shown(&kept).contains(":50000 → "), "{}", shown(&kept));
        assert!(shown(&of_alert).contains("No stored capture keeps"));
    }

    #[test]
    fn transcript_comes_from_the_capture_that_has_the_flow_soonest() {
        let context = context(alert(1, ago(9)), &[]);
        let plan = plan(&context, &tap(json!({})), ago(0));
        for (phase, is_of_policy, may_create, expected) in [
            ("Completed", true, true, "name=old"),
            ("Capturing", true, true, "nonce=7"),
            ("Capturing", true, false, "name=old"),
            ("Capturing", false, true, "name=old"),
            ("Failed", false, true, "nonce=7"),
            ("Expired", false, false, "no button"),
        ] {
            let mut job = json!(plan.as_ref().unwrap().job);
            (job["metadata"]["name"], job["status"]) = ("old".into(), json!({"phase": phase}));
            if is_of_policy {
                job["metadata"]["annotations"][OBSERVATION_ANNOTATION] = "".into();
                job["spec"]["trigger"] = job["spec"]["forEvent"].take();
            }
            let row = CaptureRow::new(serde_json::from_value(job).unwrap(), None, ago(0));
            let captures = &Ok(Listing {
                items: [row.into()].into(),
                total_while_loading: None,
            });
            let packets = Packets {
                stored: None,
                has_context: false,
                captures,
                plan: &plan,
                may_create,
                nonce: 7,
            };
            let button = packets
                .transcript_button(&context.observation, &RecordFlow::new(&context, ago(0)))
                .map_or("no button".into(), |button| button.0);
            assert!(button.contains(expected), "{phase}: {button}");
        }
    }
}

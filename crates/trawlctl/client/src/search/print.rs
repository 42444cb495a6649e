//! Observations as a table or as JSON lines, and the sheet of one observation.

use std::ops::ControlFlow;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Serialize;
use serde_json::json;
use trawl_api::NetworkTap;
use trawl_events::Observation;
use trawl_events::details::{Details, ObservationType};
use trawl_events::observation::Flow;
use trawl_events::pod::Pod;
use trawl_search::answer::{Context, Join};
use trawl_view::table::{self, or_dash};

use super::decisions;
use super::describe::{summary, visible, visible_json};
use super::fields;
use super::files::Files;
use super::layout::{Table, terminal_width};
use super::packets::{PacketJudge, Presence};
use crate::capture::for_record::{self, Reach};
use crate::cli::ReportFormat;
use crate::resource::Description;
use crate::{Failure, Platform, output};

const COLUMNS: [&str; 7] = ["TIME", "ID", "SENSOR", "TYPE", "FLOW", "PACKETS", "SUMMARY"];

/// Prints observations in batches.
pub struct Printer {
    format: Option<ReportFormat>,
    table: Table,
}

impl Printer {
    pub fn new(format: Option<ReportFormat>) -> Self {
        Self {
            format,
            table: Table::new(&COLUMNS, terminal_width()),
        }
    }

    /// JSON lines are plain observations.
    pub fn shows_packets(&self) -> bool {
        self.format.is_none()
    }

    /// `Break` when the reader has closed the pipe.
    pub fn print<'a>(
        &mut self,
        records: impl Iterator<Item = &'a Observation>,
        judge: &PacketJudge<'_>,
    ) -> Result<ControlFlow<()>, Failure> {
        let lines = match self.format {
            Some(ReportFormat::Json) => records.map(json_line).collect(),
            None => self.table_lines(records, judge),
        };
        match lines.is_empty() {
            true => Ok(ControlFlow::Continue(())),
            false => output::line_while_open(&lines.join("\n")),
        }
    }

    fn table_lines<'a>(
        &mut self,
        records: impl Iterator<Item = &'a Observation>,
        judge: &PacketJudge<'_>,
    ) -> Vec<String> {
        self.table.lines(Vec::from_iter(records.map(|record| {
            let [time, id, sensor, type_, flow, summary] = row(record);
            let packets = or_dash(judge.judge(record).map(|found| found.presence));
            vec![time, id, sensor, type_, flow, packets, summary]
        })))
    }
}

pub fn json_line(value: &impl Serialize) -> String {
    visible_json(&serde_json::to_string(value).expect("all keys are strings"))
}

/// All columns but `PACKETS`.
pub fn row(record: &Observation) -> [String; COLUMNS.len() - 1] {
    let tap = Some(record.tap.name.as_str()).filter(|name| !name.is_empty());
    let type_ = match record.shown_type() {
        ObservationType::Signature => "alert",
        other => other.as_str(),
    };
    [
        format!("{:.0}", record.event_time),
        visible(&record.id),
        visible(&format!("{}/{}", or_dash(tap), record.target.node.as_str())),
        type_.into(),
        visible(&or_dash(record.flow.as_ref().map(Flow::with_pods))),
        match record.duplication {
            Some(_) => format!("{} (suspected duplicate)", summary(record)),
            None => summary(record),
        },
    ]
}

/// One observation with the decision of the policies, the verdict on its packets, and its related records.
pub fn context(context: &Context, platform: Platform, judge: &PacketJudge<'_>) -> String {
    let (record, now) = (&context.observation, judge.now);
    let [_, id, sensor, type_, flow, summary] = row(record);
    let community_id = record.flow.as_ref().and_then(|flow| flow.community_id.as_ref());
    let pod = |end: fn(&Flow) -> Option<&Pod>| Some(visible(&end(record.flow.as_ref()?)?.with_workload()));
    let mut sheet = Description::new(now);
    sheet
        .field("ID", id)
        .time("Time", &Some(Time(record.event_time)))
        .field("Sensor", sensor)
        .field("Type", type_)
        .field("Flow", flow);
    for (name, pod) in [
        ("Source pod", pod(Flow::source_pod)),
        ("Destination pod", pod(Flow::destination_pod)),
    ] {
        // A file can have the records that were saved from a cluster.
        if platform.is_cluster() || pod.is_some() {
            sheet.optional(name, pod);
        }
    }
    sheet
        .optional("Community ID", community_id.map(|id| visible(id.as_str())))
        .field("Summary", summary);
    if let Some(alert) = record.alert() {
        for reference in alert.references.iter().flatten() {
            sheet.field("Reference", visible(reference.as_str()));
        }
    }
    match judge.files {
        Some(files) => add_packets_in_files(&mut sheet, record, files),
        None => add_packets(&mut sheet, context, judge),
    }
    add_details(&mut sheet, record);
    let parts = [
        Some(sheet.text().trim_end().into()),
        rule(record),
        Some(related(context, judge.files.is_some())),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("\n\n")
}

fn add_packets(sheet: &mut Description, context: &Context, judge: &PacketJudge<'_>) {
    for decision in decisions::lines(context) {
        sheet.field("Policy", visible(&decision));
    }
    let stored = judge.judge(&context.observation);
    if let Some(found) = &stored {
        sheet.field("Stored", format!("{}: {}", found.presence, found.reason));
    }
    let offer = packets(context, judge.taps, judge.now);
    let unsaid = stored.and_then(|found| offer.strip_prefix(&format!("{}; ", found.reason)));
    sheet.field("Packets", unsaid.unwrap_or(&offer));
}

fn add_packets_in_files(sheet: &mut Description, record: &Observation, files: &Files) {
    let found = files.judge(record);
    let command = (record.flow.is_some() && found.presence != Presence::NotKept)
        .then(|| format!("; trawlctl capture follow {} --file FILE", visible(&record.id)));
    sheet.field("Packets", found.reason + &command.unwrap_or_default());
}

/// Every field that the lines above do not have.
fn add_details(sheet: &mut Description, record: &Observation) {
    let shown: &[&str] = match record.details {
        Details::Signature(_) => &[
            "rule_id",
            "severity",
            "message",
            "references",
            "rule",
            "rule_truncated",
        ],
        _ => &[],
    };
    let json = json!(record);
    let all = [
        fields::flatten(&json["details"][record.observation_type.as_str()], shown),
        fields::flatten(
            &json["flow"],
            &["source", "destination", "protocol", "community_id", "pods"],
        ),
        fields::flatten(
            &json,
            &[
                "schema_version",
                "id",
                "event_time",
                "observation_type",
                "details",
                "flow",
                "tap",
            ],
        ),
    ];
    sheet.section("Details");
    for field in all.into_iter().flatten() {
        for value in field.values {
            sheet.field(&visible(&field.name), visible(&fields::text(value)));
        }
    }
}

/// The text of an alert's rule, which can be longer than a value of the sheet.
fn rule(record: &Observation) -> Option<String> {
    let alert = record.alert()?;
    let lines = [
        alert.rule.as_ref().map(|text| visible(text.as_str())),
        fields::rule_caveat(&alert),
    ];
    Some(format!(
        "Rule:\n  {}",
        Vec::from_iter(lines.into_iter().flatten()).join("\n  ")
    ))
}

fn packets(context: &Context, taps: Option<&[NetworkTap]>, now: Timestamp) -> String {
    let Some(taps) = taps else {
        return "unknown: the taps cannot be listed".into();
    };
    let tap = for_record::tap_of(context, taps, None);
    match tap.and_then(|tap| for_record::plan(context, tap, now)) {
        Ok(plan) if plan.reach == Reach::Gone && for_record::alerts_of_flow(context).next().is_some() => {
            format!(
                "{}; the archive may have it for a related alert: trawlctl capture create --for {}",
                plan.verdict,
                visible(&context.observation.id)
            )
        }
        Ok(plan) if plan.reach == Reach::Gone && !plan.may_be_open => plan.verdict,
        Ok(plan) => format!(
            "{}; trawlctl capture create --for {}{}",
            plan.verdict,
            visible(&context.observation.id),
            if plan.reach == Reach::Gone { " --force" } else { "" }
        ),
        Err(failure) => failure.to_string(),
    }
}

fn related(context: &Context, is_from_files: bool) -> String {
    match context.related[..] {
        [] if is_from_files => return "There is no related record.".into(),
        [] => {
            return "No related record is stored. The record of a connection is written after its end."
                .into();
        }
        _ => {}
    }
    let rows = context.related.iter().map(|related| {
        let join = match related.join {
            Join::Exact => "exact",
            Join::Approximate => "approximate",
        };
        [&[join.to_owned()][..], &row(&related.observation)].concat()
    });
    let columns = ["JOIN"]
        .into_iter()
        .chain(COLUMNS)
        .filter(|name| *name != "PACKETS");
    table::render(&Vec::from_iter(columns), &Vec::from_iter(rows))
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::observations::{alert, observation};
    use trawl_search::answer::PacketIndex;

    use super::*;
    use trawl_testbed::reports::{self, ago, tap};

    fn judge(taps: Option<&[NetworkTap]>) -> PacketJudge<'_> {
        static NOTHING: PacketIndex = PacketIndex::new();
        PacketJudge {
            files: None,
            index: &NOTHING,
            taps,
            captures: None,
            now: ago(0),
        }
    }

    #[test]
    fn later_batches_keep_the_columns_and_have_no_head() {
        let record = |value| serde_json::from_value::<Observation>(value).unwrap();
        let mut printer = Printer {
            format: None,
            table: Table::new(&COLUMNS, None),
        };
        assert_eq!(printer.table_lines([].iter(), &judge(None)), [""; 0]);
        let first = printer.table_lines(
            [record(observation(
                1,
                ago(0),
                json!({"connection": {"state": "SF"}}),
            ))]
            .iter(),
            &judge(None),
        );
        let second = printer.table_lines([record(alert(2, ago(0)))].iter(), &judge(None));
        assert_eq!((first.len(), second.len()), (2, 1));
        assert_eq!(first[0].find("SUMMARY"), second[0].find("rule 2019401"));
        assert!(second[0].contains(&format!("{:032x}", 2)), "{second:?}");
    }

    #[test]
    fn sheet_marks_a_duplicate_and_says_that_no_policy_looked() {
        let mut record = alert(1, ago(9));
        record["duplication"] = "Suspected".into();
        let mut subject = reports::context(record, &[]);
        let decision = json!({"decided_at": ago(8), "outcomes": [], "not_matched": 0});
        subject.decision = serde_json::from_value(decision).unwrap();
        let text = context(&subject, Platform::Cluster, &judge(None));
        assert!(
            text.contains("(suspected duplicate)") && text.contains("no policy looked"),
            "{text}"
        );
    }

    #[test]
    fn sheet_has_every_field_and_the_whole_rule() {
        let sheet = |fields: serde_json::Value| {
            let mut record = alert(1, ago(9));
            for (name, value) in fields.as_object().unwrap() {
                record["details"]["signature"][name] = value.clone();
            }
            context(&reports::context(record, &[]), Platform::Cluster, &judge(None))
        };
        let rule = "x".repeat(4000) + "\u{202e}";
        let text = sheet(
            json!({"host": "a.test", "path": "/index.html", "metadata": {"cve": ["CVE_1"]}, "rule": rule}),
        );
        for words in [
            "Potentially Bad",
            "a.test",
            "/index.html",
            "metadata.cve",
            "mirror0",
            &visible(&rule),
        ] {
            assert_eq!(text.matches(words).count(), 1, "{words}: {text}");
        }
        for (fields, caveat) in [
            (json!({}), "does not have the text"),
            (json!({"rule": "a", "rule_truncated": true}), "is cut"),
        ] {
            assert!(
                sheet(fields).contains(caveat) && !text.contains(caveat),
                "{caveat}"
            );
        }
    }

    #[test]
    fn sheet_has_decision_verdict_and_joins() {
        let mut subject = reports::context(
            alert(1, ago(9)),
            &[observation(2, ago(9), json!({"connection": {}}))],
        );
        let text = context(&subject, Platform::Cluster, &judge(None));
        assert!(
            text.contains("no decision is stored") && text.contains("cannot be listed"),
            "{text}"
        );
        let outcome =
            json!({"policy": "severe\u{202e}", "outcome": "Created", "message": "", "capture": "auto-1"});
        let decision = json!({"decided_at": ago(8), "outcomes": [outcome], "not_matched": 0});
        subject.decision = serde_json::from_value(decision).unwrap();
        let text = context(&subject, Platform::Cluster, &judge(Some(&[tap(json!({}))])));
        for words in [
            r"severe\u{202e}: Created, capture auto-1",
            "reaches back to the start",
            "\nexact  ",
        ] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
}

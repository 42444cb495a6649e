//! `trawlctl hunt`. Each part prints its hits, says what it has covered, and returns its problems.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::AtomicU8;

use trawl_search::hunt::{Hit, IndicatorHit, RuleAnswer, RuleHunt};
use trawl_view::table::{self, or_dash};

use super::list::List;
use super::{Summary, hits, read_text};
use crate::cli::{ClusterArgs, HuntArgs, ReportFormat};
use crate::output::{self, note, warn};
use crate::search::command::with_session;
use crate::search::describe::visible;
use crate::search::files::Files;
use crate::search::json_line;
use crate::{Failure, progress};

/// A row lists so many hosts, and JSON has the others.
const SHOWN_HOSTS: usize = 5;

/// `-` is the standard input.
pub fn read_file(path: &Path) -> Result<String, Failure> {
    if path == Path::new("-") {
        return read_text("the standard input", std::io::stdin().lock());
    }
    let name = path.to_string_lossy();
    let file =
        File::open(path).map_err(|error| Failure::usage(visible(&format!("cannot read {name}: {error}"))))?;
    read_text(&name, file)
}

pub async fn indicators(
    cluster_args: &ClusterArgs,
    args: &HuntArgs,
    list: &List,
    files: Option<&Files>,
) -> Result<Vec<String>, Failure> {
    let (percent, scope) = (AtomicU8::new(0), args.scope());
    let (answer, summary) = with_session(cluster_args, &args.gateway, files, async |session| {
        progress::with_percent(
            "hunting",
            &percent,
            session.hunt_indicators(list, &scope, &percent),
        )
        .await
    })
    .await?;
    let rows = Vec::from_iter(answer.hits.iter().map(indicator_row));
    let columns = ["INDICATOR", "RECORDS", "FIRST", "LAST", "HOSTS"];
    print(args.output, &answer, (&columns, &rows), summary)
}

pub async fn rules(
    cluster_args: &ClusterArgs,
    args: &HuntArgs,
    hunt: &RuleHunt,
) -> Result<Vec<String>, Failure> {
    let percent = AtomicU8::new(0);
    let answer = with_session(cluster_args, &args.gateway, None, async |session| {
        progress::with_percent("hunting", &percent, session.client.hunt_rules(hunt, &percent)).await
    });
    print_rules(args, &answer.await?)
}

pub fn print_rules(args: &HuntArgs, answer: &RuleAnswer) -> Result<Vec<String>, Failure> {
    let (columns, hits) = (
        ["ID", "SENSOR", "TIME", "SEVERITY", "RULE", "FLOW", "MESSAGE"],
        hits(answer),
    );
    // The hits of a file are no records that an ID could find.
    let first = if args.file.path.is_some() { 2 } else { 0 };
    let rows = Vec::from_iter(
        hits.into_iter()
            .filter_map(hit_row)
            .map(|mut row| row.split_off(first)),
    );
    print(
        args.output,
        answer,
        (&columns[first..], &rows),
        Summary::of_rules(answer),
    )
}

#[derive(serde::Serialize)]
struct Described<'a, T> {
    #[serde(flatten)]
    answer: &'a T,
    summary: &'a Summary,
}

fn print(
    format: Option<ReportFormat>,
    answer: &impl serde::Serialize,
    (columns, rows): (&[&str], &[Vec<String>]),
    summary: Summary,
) -> Result<Vec<String>, Failure> {
    match format {
        Some(ReportFormat::Json) => output::line(&json_line(&Described {
            answer,
            summary: &summary,
        }))?,
        None if rows.is_empty() => {}
        None => output::line(&table::render(columns, rows))?,
    }
    if rows.is_empty() && !summary.covered.is_empty() {
        note(if summary.problems.is_empty() {
            "No hits."
        } else {
            "No hits in the part that was searched."
        });
    }
    summary.covered.iter().for_each(|line| note(line));
    warn(&summary.warnings);
    Ok(summary.problems)
}

fn indicator_row(IndicatorHit { indicator, sighting }: &IndicatorHit) -> Vec<String> {
    let hosts = Vec::from_iter(sighting.hosts.iter().take(SHOWN_HOSTS).map(ToString::to_string)).join(" ");
    let more = match (
        sighting.hosts.len().saturating_sub(SHOWN_HOSTS),
        sighting.has_more_hosts,
    ) {
        (0, _) => String::new(),
        (more, false) => format!(" and {more} more"),
        (more, true) => format!(" and over {more} more"),
    };
    let mark = if sighting.is_only_host {
        " (only TLS to its host)"
    } else {
        ""
    };
    vec![
        visible(&format!("{indicator}{mark}")),
        sighting.count.to_string(),
        format!("{:.0}", sighting.first),
        format!("{:.0}", sighting.last),
        hosts + &more,
    ]
}

fn hit_row(
    Hit {
        observation,
        is_known,
    }: &Hit,
) -> Option<Vec<String>> {
    let alert = observation.alert()?;
    let marks = [
        alert.after_gap.map(|_| " (after a gap)"),
        is_known.then_some(" (known)"),
    ];
    let cells = [
        observation.id.clone(),
        format!(
            "{}/{}",
            observation.tap.name.as_str(),
            observation.target.node.as_str()
        ),
        format!("{:.0}", observation.event_time),
        alert.severity.get().to_string(),
        alert.rule_id.to_string(),
        or_dash(observation.flow.as_ref()),
        alert.message.as_str().to_owned() + &String::from_iter(marks.into_iter().flatten()),
    ];
    Some(cells.iter().map(|cell| visible(cell)).collect())
}

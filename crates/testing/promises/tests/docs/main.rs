//! Compares `docs/` and `deploy/` with the code: reasons, exit codes, alerts, metrics, links and examples.

mod code_map;
mod commands;
mod deployed;
mod documents;
mod evidence;
mod flags;
mod helm;
mod judge;
mod kubectl;
mod length;
mod links;
mod manual;
mod old_release;
mod page_paths;
mod programs;
mod resources;
mod scripts;
mod shell;
mod source;

use std::collections::BTreeSet;
use std::fs;

use trawl_api::{FailureReason, Reason};

fn read(path: &str) -> String {
    let path = format!("{}/../../../{path}", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{path}: {e}"))
}

/// The rows of the table under a heading, each split into its cells.
fn table(page: &str, heading: &str) -> Vec<Vec<String>> {
    let page = read(page);
    let section = page.split(&format!("\n## {heading}\n")).nth(1).expect(heading);
    let section = section.split("\n## ").next().unwrap_or_default();
    let rows = section.lines().filter(|l| l.starts_with("| `"));
    rows.map(|l| {
        l.trim_matches('|')
            .split('|')
            .map(|c| c.trim().replace('`', ""))
            .collect()
    })
    .collect()
}

fn column(rows: &[Vec<String>], n: usize) -> Vec<String> {
    rows.iter().map(|r| r[n].clone()).collect()
}

#[test]
fn every_reason_has_an_explanation_and_an_action() {
    let rows = table("docs/reference/conditions.md", "Reasons");
    let words: Vec<_> = Reason::ALL.iter().map(|r| r.as_str().to_owned()).collect();
    assert_eq!(column(&rows, 0), words);
    for row in &rows {
        assert_eq!(row.len(), 4, "{row:?}");
        assert!(!row[1].is_empty() && !row[3].is_empty(), "{row:?} is incomplete");
    }
}

#[test]
fn every_kind_of_problem_is_explained_with_its_severity() {
    let rows = table("docs/operate/health.md", "Problems").into_iter();
    let kinds = trawl_coverage::Kind::ALL.iter();
    assert_eq!(
        Vec::from_iter(rows.map(|row| row[..2].join(" "))),
        Vec::from_iter(kinds.map(|kind| format!("{kind} {}", kind.severity())))
    );
}

#[test]
fn every_failure_reason_has_the_exit_code_of_the_runner() {
    let rows = table("docs/reference/conditions.md", "Failure reasons");
    // The schema lists every value of the enum.
    let schema = serde_json::to_value(schemars::schema_for!(FailureReason)).expect("a schema");
    let values = schema["oneOf"].as_array().expect("a closed enum").iter();
    let wanted: BTreeSet<_> = values
        .map(|value| value["const"].as_str().expect("a word").to_owned())
        .collect();
    assert_eq!(column(&rows, 0).into_iter().collect::<BTreeSet<_>>(), wanted);
    assert_eq!(rows.len(), wanted.len());
    for code in 1..=255 {
        let row: Vec<_> = rows.iter().filter(|r| r[1] == code.to_string()).collect();
        let reason = FailureReason::from_exit_code(code);
        match (&row[..], reason) {
            ([row], Some(reason)) => assert_eq!(row[0], format!("{reason:?}")),
            ([], None) => {}
            other => panic!("exit code {code}: {other:?}"),
        }
    }
}

/// Names and expressions of the alerts.
fn alerts() -> Vec<(String, String)> {
    let rules: serde_json::Value =
        serde_saphyr::from_str(&read("deploy/components/monitoring/rules.yaml")).expect("rules.yaml");
    let groups = rules["spec"]["groups"].as_array().expect("groups").iter();
    let rules = groups.flat_map(|g| g["rules"].as_array().expect("rules").clone());
    let text = |v: &serde_json::Value| v.as_str().expect("text").to_owned();
    rules.map(|r| (text(&r["alert"]), text(&r["expr"]))).collect()
}

#[test]
fn runbook_lists_exactly_the_existing_alerts() {
    let names: Vec<_> = alerts().into_iter().map(|(name, _)| name).collect();
    assert!(!names.is_empty());
    assert_eq!(column(&table("docs/operate/runbook.md", "Alerts"), 0), names);
}

/// Name and expression of each panel of a dashboard.
fn panels(dashboard: &str) -> Vec<(String, String)> {
    let path = format!("deploy/components/monitoring/dashboards/{dashboard}.json");
    let board: serde_json::Value = serde_json::from_str(&read(&path)).expect("JSON");
    let panels = board["panels"].as_array().expect("panels").iter();
    let text = |v: &serde_json::Value| v.as_str().expect("text").to_owned();
    panels
        .flat_map(|p| {
            p["targets"]
                .as_array()
                .expect("targets")
                .iter()
                .map(move |t| (text(&p["title"]), text(&t["expr"])))
        })
        .collect()
}

/// Every name under which a documented family can be read.
fn readable_names() -> BTreeSet<String> {
    let page = read("docs/reference/metrics.md");
    let mut known = BTreeSet::new();
    for row in page.lines().filter(|l| l.starts_with("| `trawl_")) {
        let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
        let name = cells[0].trim_matches('`');
        let endings: &[&str] = match cells[1] {
            "counter" => &["_total"],
            "histogram" => &["_bucket", "_sum", "_count"],
            "gauge" => &[""],
            other => panic!("{name} is a {other}"),
        };
        known.extend(endings.iter().map(|e| format!("{name}{e}")));
    }
    known
}

#[test]
fn alerts_and_dashboards_use_only_existing_metrics() {
    let known = readable_names();
    let dashboards = ["analysis", "captures", "control", "evidence", "sensors"];
    let mut spoken_of = BTreeSet::new();
    for (place, expression) in alerts()
        .into_iter()
        .chain(dashboards.into_iter().flat_map(panels))
    {
        let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        for word in words.filter(|w| w.starts_with("trawl_")) {
            assert!(known.contains(word), "{place}: no program measures {word}");
            spoken_of.insert(word.to_owned());
        }
    }
    assert!(
        spoken_of.len() >= 30,
        "only {} measurements are looked at",
        spoken_of.len()
    );
}

#[test]
fn captures_dashboard_shows_the_download_command_and_no_secret() {
    let board = read("deploy/components/monitoring/dashboards/captures.json");
    assert!(board.contains(r"\ntrawlctl -n NAMESPACE capture download NAME -o NAME.pcapng\n"));
    assert!(
        !["token", "://", "secret"]
            .iter()
            .any(|word| board.to_lowercase().contains(word))
    );
}

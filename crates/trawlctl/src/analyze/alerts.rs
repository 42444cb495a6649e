//! Prints the alerts in Suricata's eve.json.

use std::fs::File;
use std::io::{BufRead, BufReader};

use jiff::Timestamp;
use trawl_analyzer::replay::totals::AlertTotals;
use trawl_events::details::Details;
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin};
use trawl_inspection::gaps::Gaps;
use trawl_view::table::{self, or_dash};

use trawl_client::search::describe::visible;
use trawl_client::search::json_line;
use trawl_client::{Failure, output};

/// A table is held in memory to align its columns.
pub const MAX_ROWS: usize = 1000;
const COLUMNS: [&str; 5] = ["TIME", "SEVERITY", "RULE", "FLOW", "MESSAGE"];
pub fn list(eve: File, origin: Origin, gaps: &Gaps, is_json: bool) -> Result<AlertTotals, Failure> {
    let (mut normalizer, mut totals, mut rows) =
        (Normalizer::new(origin), AlertTotals::default(), Vec::new());
    let now = Timestamp::now();
    for line in BufReader::new(eve).split(b'\n') {
        let line = line.map_err(|error| Failure::new(format!("cannot read Suricata's alerts: {error}")))?;
        let mut result = normalizer.normalize(&mut Format::Eve, &line, now);
        totals.add(&line, &mut result, |key: &_, start, stamp| {
            gaps.precede(key, start, stamp)
        });
        match result {
            Ok(Normalized::Observation(alert)) if !matches!(alert.details, Details::Weird(_)) => {
                totals.alerts += 1;
                if is_json {
                    output::line(&json_line(&alert))?;
                } else if rows.len() < MAX_ROWS {
                    rows.extend(row(&alert));
                } else {
                    totals.omitted += 1;
                }
            }
            Ok(_) => {}
            Err(rejection) => totals.add_rejected(&line, &rejection),
        }
    }
    if !rows.is_empty() {
        output::line(&table::render(&COLUMNS, &rows))?;
    }
    Ok(totals)
}

fn row(observation: &Observation) -> Option<Vec<String>> {
    let alert = observation.alert()?;
    let mark = alert.after_gap.map_or("", |_| " (after a gap)");
    Some(vec![
        format!("{:.3}", observation.event_time),
        alert.severity.get().to_string(),
        alert.rule_id.to_string(),
        visible(&or_dash(observation.flow.as_ref())),
        visible(alert.message.as_str()) + mark,
    ])
}

//! Finds an observation in a log, for installations without a search engine.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use trawl_events::Observation;
use trawl_search::answer::{Context, Coverage};
use trawl_search::filter::IdPrefix;

use crate::Failure;
use crate::text_file::{self, Line};

pub fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// The record alone. A log does not say where its packets were stored.
pub fn context(path: &Path, id: IdPrefix) -> Result<Context, Failure> {
    let (name, found) = match is_stdin(path) {
        true => ("standard input".to_owned(), find(io::stdin(), id)),
        false => (
            path.display().to_string(),
            File::open(path).and_then(|file| find(file, id)),
        ),
    };
    let mut found =
        found.map_err(|error| Failure::new(format!("--observations: cannot read {name}: {error}")))?;
    if let [one, other] = &found[..] {
        let problem = format!("--observations: several ids in {name} begin with {id}");
        return Err(
            Failure::usage(problem).hint(format!("give more of it, such as {} or {}", one.id, other.id))
        );
    }
    let observation = found.pop().ok_or_else(|| {
        Failure::new(format!(
            "--observations: {name} has no valid observation with the id {id}"
        ))
        .hint("give the JSON line as the sensor printed it; kubectl logs with -l needs --tail=-1")
    })?;
    Ok(Context {
        observation,
        related: Vec::new(),
        truncated: false,
        decision: None,
        packets: BTreeMap::new(),
        coverage: Coverage::default(),
    })
}

/// Returns at most two records. Reads to the end, so that the program that writes into a pipe does not fail.
fn find(log: impl Read, id: IdPrefix) -> io::Result<Vec<Observation>> {
    let (mut log, mut line, mut found) = (text_file::open(log)?, Vec::new(), Vec::<Observation>::new());
    while let Some(read) = text_file::read_line(&mut log, &mut line)? {
        if matches!(read, Line::Whole) && found.len() < 2 {
            let is_new = |record: &Observation| found.iter().all(|known| known.id != record.id);
            let is_wanted = |record: &Observation| record.id.parse().is_ok_and(|own| id.matches(own));
            let record = parse(&line)
                .filter(|record| is_wanted(record) && is_new(record) && record.validate().is_ok());
            found.extend(record);
        }
    }
    Ok(found)
}

/// Ignores a prefix, such as the timestamp of a container log.
fn parse(line: &[u8]) -> Option<Observation> {
    let start = line.iter().position(|byte| *byte == b'{')?;
    serde_json::from_slice(&line[start..]).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;

    use trawl_search::filter::Id;

    use super::*;
    use crate::capture::for_record::plan;
    use trawl_testbed::reports::{ago, archive, tap};

    #[test]
    fn old_alert_among_other_lines_is_exported_from_the_archive() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let problem = |id| context(&path, Id(id).into()).unwrap_err().to_string();
        assert!(problem(3).contains("cannot read"));

        let [other, too_long, wanted] = [1, 2, 3].map(|id| alert(id, ago(3 * 86_400)));
        let padding = " ".repeat(text_file::MAX_LINE_BYTES as usize);
        let log = format!("started\n{{}}\n{other}\n{padding}{too_long}\n[pod/tap] {wanted}");
        std::fs::write(&path, log).unwrap();
        assert!(problem(2).contains("no valid observation"));
        let found = context(&path, Id(3).into()).unwrap();
        let shared = context(&path, "00000000".parse().unwrap()).unwrap_err();
        assert!(shared.to_string().contains("several ids"), "{shared}");
        assert_eq!(found.observation.id, Id(3).to_string());
        let plan = plan(&found, &tap(archive(json!({}))), ago(0)).unwrap();
        assert!(plan.job.spec.is_from_archive());
    }
}

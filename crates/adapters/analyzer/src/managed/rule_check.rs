//! Checks staged content with Suricata, and leaves out the rules that it refuses.
//!
//! Good content takes one run. A run that refuses rules ends before Suricata compiles them, which is the costly part.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use trawl_content::rules::{self, CheckLog, Index, SkippedRule};
use trawl_content::{Origins, STAGED};

use super::program::{CHECK_KILLED, Program};
use super::suricata::{self, ANALYSIS_REPORT, CHECK_LOG};

/// A rule can depend on a refused one, such as for its dataset.
const MAX_RUNS: usize = 4;
const MAX_LINE_BYTES: u64 = 64 << 10;
/// These bound the memory that a log takes, which comes from the analyzer's container.
const MAX_LOG_BYTES: u64 = 32 << 20;
const MAX_REPORT_BYTES: u64 = 256 << 20;
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the rules that are not loaded. `staged` is the directory as the sensor mounts it.
pub async fn run(program: &Program, staged: &Path, origins: &Origins) -> Result<Vec<SkippedRule>, String> {
    let unavailable = |error: io::Error| format!("cannot edit the staged rules: {error}");
    let (mounted, mut index) = (program.mounted(STAGED), Index::read(staged).map_err(unavailable)?);
    let mut verdict = Ok(());
    for _ in 0..MAX_RUNS {
        if let Some(problem) = index.broken_layer(origins) {
            return Err(problem);
        }
        let refused = index.refused();
        rules::comment_out_refused(staged, &index.skipped()).map_err(unavailable)?;

        let arguments = [
            suricata::logged_check_arguments(&mounted),
            program.cache_arguments(),
        ]
        .concat();
        let (status, lines) = program.run_check(arguments, Some(CHECK_LOG)).await?;
        verdict = program.verdict(&status);
        let mut log = CheckLog::default();
        read(lines.take(MAX_LOG_BYTES), |line| log.add_log_line(line)).await?;
        index.add_log(&log, &mounted, verdict.is_ok());
        if index.lacks_causes(&log) {
            let arguments = suricata::analysis_arguments(&mounted);
            let (_, lines) = program.run_check(arguments, Some(ANALYSIS_REPORT)).await?;
            read(lines.take(MAX_REPORT_BYTES), |line| log.add_report_line(line)).await?;
            index.add_log(&log, &mounted, verdict.is_ok());
        }
        if verdict.is_ok() || index.refused() == refused {
            break;
        }
    }
    verdict.map_err(|problem| index.broken_layer(origins).unwrap_or(problem))?;
    index.add_replaced();
    Ok(index.skipped())
}

async fn read(mut input: impl AsyncBufRead + Unpin, mut add: impl FnMut(&str)) -> Result<(), String> {
    let all = async {
        let mut line = Vec::new();
        while (&mut input)
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)
            .await?
            > 0
        {
            add(&String::from_utf8_lossy(&line));
            line.clear();
        }
        io::Result::Ok(())
    };
    match tokio::time::timeout(READ_TIMEOUT, all).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(CHECK_KILLED.into()),
    }
}

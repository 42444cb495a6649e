//! Logs: one JSON object a line on standard error. In systemd's journal, each line has the priority of its level.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;

use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::{FilterExt as _, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Libraries never log more than this: at lower levels they log the headers of requests, and with them credentials.
const LIBRARY_LEVEL: Level = Level::INFO;

/// The flag `--log-level`, for `#[command(flatten)]` in the command line of a program.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct LogArgs {
    /// Least severe log lines to write: error, warn, info, debug or trace. Without it RUST_LOG decides, then info
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<Level>,
}

impl LogArgs {
    /// Writes log lines from now on. Does nothing in a process that logs already.
    pub fn init(&self) {
        let environment = std::env::var("RUST_LOG").ok();
        let targets = self.targets(environment.as_deref());
        // An error means that a test has set up logs of its own.
        let _ = subscriber(targets, PrefixedStderr("")).try_init();
    }

    fn targets(&self, environment: Option<&str>) -> Targets {
        let level = |level| Targets::new().with_default(level);
        match self.log_level {
            Some(chosen) => level(chosen),
            None => environment
                .and_then(|directives| directives.parse().ok())
                .unwrap_or_else(|| level(Level::INFO)),
        }
    }
}

/// What gives a line on standard error its priority in the journal. Empty when standard error goes elsewhere.
pub fn journal_prefix(level: Level) -> &'static str {
    static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| is_journal() == Some(true));
    match level {
        _ if !*IS_JOURNAL => "",
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    }
}

/// A child whose output is redirected inherits the variable too. See systemd.exec(5).
fn is_journal() -> Option<bool> {
    let journal = std::env::var("JOURNAL_STREAM").ok()?;
    let stream = File::from(io::stderr().as_fd().try_clone_to_owned().ok()?)
        .metadata()
        .ok()?;
    Some(journal == format!("{}:{}", stream.dev(), stream.ino()))
}

/// Writes a line and its prefix in one call, because other processes may share the stream.
struct PrefixedStderr(&'static str);

impl Write for PrefixedStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(&[std::mem::take(&mut self.0).as_bytes(), line].concat())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

impl MakeWriter<'_> for PrefixedStderr {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self(self.0)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        Self(journal_prefix(*event.level()))
    }
}

fn subscriber<W>(targets: Targets, writer: W) -> impl Subscriber + Send + Sync
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let bound = Targets::new()
        .with_default(LIBRARY_LEVEL)
        .with_target("trawl", Level::TRACE);
    let lines = tracing_subscriber::fmt::layer()
        .json()
        .flatten_event(true)
        // Reported on standard error as well, where a closed pipe would panic the thread that logs.
        .log_internal_errors(false)
        .with_writer(writer);
    tracing_subscriber::registry().with(lines.with_filter(targets.and(bound)))
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Seek as _};

    use super::*;

    /// What is logged with `--log-level` and `RUST_LOG` of these values.
    fn logged(log_level: Option<Level>, environment: Option<&str>) -> Vec<String> {
        let mut file = tempfile::tempfile().unwrap();
        let targets = LogArgs { log_level }.targets(environment);
        tracing::subscriber::with_default(subscriber(targets, file.try_clone().unwrap()), || {
            tracing::debug!(target: "hyper::client", "hyper debug");
            tracing::info!(target: "hyper::client", "hyper info");
            tracing::debug!(target: "trawl_store", "store debug");
            tracing::debug!(target: "trawl_gateway::http", "gateway debug");
            tracing::info!(target: "trawl_gateway::http", "gateway info");
        });
        let mut text = String::new();
        file.rewind().unwrap();
        file.read_to_string(&mut text).unwrap();
        let message = |line| {
            let (_, rest) = str::split_once(line, r#""message":""#).unwrap();
            rest.split_once('"').unwrap().0.to_owned()
        };
        text.lines().map(message).collect()
    }

    #[test]
    fn logs_info_by_default() {
        let default = ["hyper info", "gateway info"];
        assert_eq!(logged(None, None), default);
        assert_eq!(logged(None, Some("not=a=filter")), default);
    }

    #[test]
    fn no_setting_makes_libraries_log_headers() {
        let most = ["hyper info", "store debug", "gateway debug", "gateway info"];
        assert_eq!(logged(Some(Level::TRACE), None), most);
        assert_eq!(logged(None, Some("trace")), most);
        assert_eq!(logged(None, Some("warn,hyper=trace")), ["hyper info"]);
    }

    #[test]
    fn the_flag_precedes_the_environment() {
        assert_eq!(logged(Some(Level::WARN), Some("trace")), [""; 0]);
        assert_eq!(logged(None, Some("warn,trawl_store=debug")), ["store debug"]);
    }
}

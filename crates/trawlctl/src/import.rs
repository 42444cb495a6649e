//! Makes the records of `--file` and of `trawlctl ui FILE`, or finds them in the cache.
//!
//! | Module | Duty |
//! |---|---|
//! | `inputs`, `handover` | which captures and logs a path has |
//! | `cache` | where the records are kept |
//! | `log` | from lines to records |
//! | `captures` | the periods of the captures, and what they lack |
//! | `analysis`, `connections` | from packets to records, with Suricata and without it |
//! | `database` | stores the records, and counts them |

mod analysis;
mod cache;
mod captures;
mod connections;
mod database;
mod handover;
mod inputs;
mod log;

use std::cell::OnceCell;
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt;
use trawl_client::Failure;
use trawl_client::audit::args::LedgerArgs;
use trawl_client::cli::{ClusterArgs, FileArgs, ImportArgs, UiArgs};
use trawl_client::output::note;
use trawl_client::search::describe::visible;
use trawl_client::search::files::{CachedDatabase, Files, Packets, Report};

pub use self::analysis::prepare;
use self::cache::{Cache, Entry};
use self::database::Database;
use self::inputs::Inputs;
use crate::analyze::{Analyzer, Interrupts, Suricata};
use crate::hunt::file::FileHunter;

/// The exit code of a shell for a command that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// Runs `command` on the records of `--file`, or on `None` without that flag. If the cache is damaged, `command` runs
/// again after a new import, so `command` must search before it prints.
pub async fn with_files<T>(
    cluster_args: &ClusterArgs,
    args: &FileArgs,
    command: impl AsyncFn(Option<&Files>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    with_files_and_notes(cluster_args, args, Notes::AfterImport, command).await
}

/// When the notes are printed that say how the records were made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Notes {
    AfterImport,
    /// The command's answer has them.
    InAnswer,
}

/// Like [`with_files`].
pub async fn with_files_and_notes<T>(
    cluster_args: &ClusterArgs,
    args: &FileArgs,
    notes: Notes,
    command: impl AsyncFn(Option<&Files>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let Some(path) = &args.path else {
        refuse_flags(&args.import)?;
        return command(None).await;
    };
    args.tunnel_ports.configure();
    let importer = Importer::new(cluster_args, path, &args.import, notes);
    let attempt = async || {
        let files = Interrupts::listen()?.guard(importer.import()).await??;
        // The handlers of the signals cannot be removed.
        let mut interrupts = Interrupts::listen()?;
        let exit_at_signal = tokio::spawn(async move {
            let _ = interrupts.guard(std::future::pending::<()>()).await;
            std::process::exit(INTERRUPTED);
        });
        let result = command(Some(&files)).await;
        if files.needs_import() {
            // An exit during the import would leave Suricata running.
            exit_at_signal.abort();
        }
        Ok::<_, Failure>((result, files.needs_import()))
    };
    match attempt().await? {
        (_, true) => attempt().await?.0,
        (result, false) => result,
    }
}

/// `trawlctl ui`.
pub async fn ui(cluster_args: &ClusterArgs, args: UiArgs) -> Result<(), Failure> {
    let Some(path) = args.file.clone() else {
        refuse_as_ledger(&args.ledger, "to show a capture or a log, run trawlctl ui FILE")?;
        refuse_flags(&args.import)?;
        return trawl_ui::run(cluster_args, args, None).await;
    };
    let import_args = args.import.clone();
    let importer = Importer::new(cluster_args, &path, &import_args, Notes::AfterImport);
    let hunter = FileHunter::new(cluster_args, &path, &import_args);
    let hunt: trawl_ui::HuntInFile = Arc::new(move |scope, rules| hunter.clone().hunt(scope, rules).boxed());
    let file = trawl_ui::FileArgument {
        hunt: &hunt,
        path: &path,
        is_capture: inputs::may_be_capture(&path),
        import: &|| importer.import().boxed_local(),
    };
    let mut interrupts = Interrupts::listen()?;
    let served = interrupts
        .guard(trawl_ui::run(cluster_args, args, Some(file)))
        .await;
    served.unwrap_or(Ok(()))
}

/// The packets of the captures that a path has. Blocks.
pub fn packets(path: &Path, report: &mut Report) -> Result<Packets, Failure> {
    let inputs = Inputs::find(path)?;
    let packets = captures::survey(&inputs, true, report)?;
    report.warnings.extend(inputs.warnings());
    packets.ok_or_else(|| Failure::usage("rules need packets, and the file has only a log"))
}

/// Refuses a capture or a log in the `--file` that names an audit ledger. Searches have a flag of that name for them.
pub fn refuse_as_ledger(args: &LedgerArgs, instead: &str) -> Result<(), Failure> {
    match args.file.as_deref().is_some_and(inputs::can_be_shown) {
        false => Ok(()),
        true => Err(Failure::usage("in this command, --file names an audit ledger").hint(instead)),
    }
}

pub fn refuse_flags(args: &ImportArgs) -> Result<(), Failure> {
    match args.is_given() {
        false => Ok(()),
        true => Err(Failure::usage(
            "--rules, --home-net, --external-net, --suricata and --suricata-config apply only to a capture whose records are searched",
        )
        .hint("name the capture with --file, as in capture follow ID --file FILE, or leave them out; --rule selects the alerts of a rule")),
    }
}

/// Imports one path, as often as the records are needed anew.
struct Importer<'a> {
    cluster_args: &'a ClusterArgs,
    path: &'a Path,
    args: &'a ImportArgs,
    notes: Notes,
    /// Set if the path names a pipe, which can be read only once.
    piped: OnceCell<Arc<Inputs>>,
}

impl<'a> Importer<'a> {
    fn new(cluster_args: &'a ClusterArgs, path: &'a Path, args: &'a ImportArgs, notes: Notes) -> Self {
        Self {
            cluster_args,
            path,
            args,
            notes,
            piped: OnceCell::new(),
        }
    }

    /// Dropping the future stops Suricata, and removes its files.
    async fn import(&self) -> Result<Files, Failure> {
        let path = self.path.to_owned();
        let inputs = match self.piped.get() {
            Some(inputs) => inputs.clone(),
            None => Arc::new(blocking(move || Inputs::find(&path)).await?),
        };
        if inputs::is_stream(self.path) {
            self.piped.get_or_init(|| inputs.clone());
        }
        let (files, is_new) = import(self.cluster_args, self.path, self.args, inputs).await?;
        if is_new && self.notes == Notes::AfterImport {
            for line in &files.report.notes {
                note(&visible(&format!("note: {line}")));
            }
        }
        Ok(files)
    }
}

/// Also returns whether the records were made now.
async fn import(
    cluster_args: &ClusterArgs,
    path: &Path,
    args: &ImportArgs,
    inputs: Arc<Inputs>,
) -> Result<(Files, bool), Failure> {
    let (cache, own_inputs) = (Cache::open()?, inputs.clone());
    let (key, cache) = blocking(move || cache.key_of(&own_inputs).map(|key| (key, cache))).await?;
    let mut failure = None;
    if inputs.captures.is_empty() {
        refuse_flags(args)?;
    } else {
        match Suricata::find(args.suricata.program.as_deref()) {
            Ok(suricata) => {
                let analyzer = Analyzer::new(
                    suricata,
                    cluster_args,
                    &args.suricata,
                    args.suricata_config.as_deref(),
                )?;
                let key = analysis::key(&key, &analyzer)?;
                match records(path, &inputs, cache.entry(&key).await?, Some(analyzer)).await {
                    Err(ImportError::Suricata(cause)) => failure = Some(cause),
                    Err(ImportError::Other(cause)) => return Err(cause),
                    Ok(imported) => return Ok(imported),
                }
            }
            Err(cause) => failure = Some(cause),
        }
    }
    // The user who names rules wants their alerts, and no substitute.
    if let Some(cause) = failure.take_if(|_| args.is_given()) {
        return Err(cause);
    }
    let result = records(path, &inputs, cache.entry(&key).await?, None).await;
    let (mut files, is_new) =
        result.map_err(|(ImportError::Suricata(cause) | ImportError::Other(cause))| cause)?;
    if let Some(cause) = failure {
        let advice = cause
            .advice()
            .map(|text| format!("; {}", text.replace('\n', "; ")));
        let warning = format!(
            "only connections were looked for in the packets, and no alerts, names, requests or files: {cause}{}",
            advice.unwrap_or_default()
        );
        files.report.warnings.insert(0, warning);
    }
    Ok((files, is_new))
}

enum ImportError {
    /// The connections can still be listed.
    Suricata(Failure),
    Other(Failure),
}

impl From<Failure> for ImportError {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

/// Takes the records from the cache, or makes the records there.
async fn records(
    path: &Path,
    inputs: &Arc<Inputs>,
    mut entry: Entry,
    analyzer: Option<Analyzer>,
) -> Result<(Files, bool), ImportError> {
    let (cached, missing_rules) = (
        entry.report.take(),
        analyzer.as_ref().and_then(analysis::missing_rules),
    );
    let is_new = cached.is_none();
    let mut report = match cached {
        Some(report) => report,
        None => {
            let report = make(inputs, &entry.path(), analyzer).await?;
            // The key may not stand for what was read of a file that has changed meanwhile.
            entry.finish(Some(&report).filter(|_| !inputs.has_changed()))?;
            report
        }
    };
    let of_this_run = missing_rules.into_iter().chain(inputs.warnings());
    report.warnings.splice(..0, of_this_run);
    let files = Files {
        path: path.into(),
        database: Box::new(entry),
        report,
        captures: inputs
            .captures
            .iter()
            .map(|capture| capture.content.clone())
            .collect(),
        logs: inputs.logs.clone(),
        is_discarded: false.into(),
    };
    Ok((files, is_new))
}

async fn make(
    inputs: &Arc<Inputs>,
    directory: &Path,
    analyzer: Option<Analyzer>,
) -> Result<Report, ImportError> {
    let (own_inputs, directory, is_analyzed) = (inputs.clone(), directory.to_owned(), analyzer.is_some());
    let (mut database, packets) = blocking(move || {
        let mut database = Database::create(&directory, own_inputs.is_handover)?;
        let packets = captures::survey(&own_inputs, is_analyzed, &mut database.report)?;
        log::import_all(&own_inputs, &mut database)?;
        database.end_originals();
        Ok((database, packets))
    })
    .await?;
    database = match (packets, analyzer) {
        (None, _) => database,
        (Some(packets), Some(analyzer)) => analysis::import(analyzer, packets, database).await?,
        (Some(packets), None) => {
            blocking(move || connections::import(packets, &mut database).map(|()| database)).await?
        }
    };
    Ok(blocking(move || database.finish()).await?)
}

/// Runs long work on another thread, so that a signal still ends the command.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work)
        .await
        .expect("an import does not panic")
}

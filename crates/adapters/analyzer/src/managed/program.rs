//! Runs the program of an analyzer, through the supervisor in its container.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use ipnet::IpNet;
use tokio::io::{AsyncBufRead, AsyncReadExt, AsyncWriteExt};
use trawl_api::FeedKind;
use trawl_config::analyzers::ContentSettings;
use trawl_config::pods::{Analyzer, AnalyzerSpec};
use trawl_config::volumes::{self, FEED_SOCKET, SUPERVISOR_SOCKET, Volumes};
use trawl_content::layer::LayerWriter;
use trawl_content::rules::SkippedRule;
use trawl_content::{CURRENT, ContentError, Origins, STAGED, network, tree};
use trawl_supervisor::{Client, ClientError, Exit, Invocation, ProcessState, ProcessStatus, STDOUT};

use super::state::SCRATCH;
use super::{feed, rule_check, site, suricata, zeek};
use crate::home_networks;
use trawl_coverage::Platform;

const SUCCESS: ProcessState = ProcessState::Exited(Exit::Code(0));
pub(super) const CHECK_KILLED: &str =
    "the check of new content was killed or timed out; give the analyzer more memory or CPU";

#[derive(Clone)]
pub struct Program {
    pub spec: AnalyzerSpec,
    pub supervisor: Client,
    /// What [`Program::version`] has found, once that is known.
    pub known_version: Option<String>,
    /// The directories as the sensor mounts them.
    pub logs: PathBuf,
    pub(super) config: PathBuf,
    /// The library that reads rings, in the analyzer's container.
    pub library: PathBuf,
    /// Where the supervisor runs commands.
    pub scratch: PathBuf,
    pub platform: Platform,
}

impl Program {
    pub fn new(spec: &AnalyzerSpec, volumes: &Volumes) -> Self {
        let logs = volumes.logs(spec.name);
        Self {
            spec: spec.clone(),
            known_version: None,
            supervisor: Client::new(logs.join(SUPERVISOR_SOCKET)),
            config: volumes.config(spec.name),
            logs,
            library: Volumes(volumes::ROOT.into()).programs().join(trawl_feed::LIBRARY),
            scratch: SCRATCH.into(),
            platform: Platform::Cluster,
        }
    }

    fn version_command(&self) -> Invocation {
        let flag = match self.spec.name {
            Analyzer::Suricata => "-V",
            Analyzer::Zeek => "--version",
        };
        self.command([flag.into()])
    }

    /// Whether the program loads the library that reads rings, beside a shared libpcap.
    pub async fn can_preload(&self) -> Result<bool, ClientError> {
        let command = Invocation {
            environment: trawl_feed::probe_environment(&self.library),
            ..self.version_command()
        };
        let (status, answer) = self.supervisor.run(command, Some(trawl_feed::PROBE_FILE)).await?;
        Ok(status.state == SUCCESS && answer.limit() > 0)
    }

    /// Why the current content needs a veth feed.
    pub fn content_obstacle(&self) -> Option<String> {
        let file = self.own_setting("af-packet")?;
        Some(format!("{file} of its content configures af-packet"))
    }

    /// Suricata's `HOME_NET`, unless its content sets that to something else than a list of networks.
    pub fn home_networks(&self) -> Option<Vec<IpNet>> {
        let current = (self.spec.name == Analyzer::Suricata).then(|| self.config.join(CURRENT))?;
        let listed = site::networks(&site::settings_in(&current).ok()?.home_networks).ok()?;
        let files = suricata::site::configuration_texts(&current).ok()?;
        home_networks::of_site(&listed, &files)
    }

    /// The types of the protocol records that the `outputs` of the current content leave out.
    pub fn unlisted_protocol_types(&self) -> Vec<&'static str> {
        let has_outputs = |text: &String| text.lines().any(|line| line.starts_with("outputs:"));
        // Suricata reads them in the opposite order, and the last `outputs` replace the others.
        let files = ["site.yaml", "suricata.yaml"].into_iter();
        let text = files
            .filter(|_| self.spec.logs_protocols)
            .filter_map(|file| fs::read_to_string(self.config.join(CURRENT).join(file)).ok())
            .find(has_outputs);
        suricata::unlisted_protocol_types(&text.unwrap_or_default())
    }

    /// The first file of Suricata's current content that has this setting, apart from the generated ones.
    fn own_setting(&self, key: &str) -> Option<String> {
        let current = self.config.join(CURRENT);
        let files = tree::files(&current)
            .ok()
            .filter(|_| self.spec.name == Analyzer::Suricata)?;
        let has_it = |file: &&PathBuf| {
            let text = fs::read_to_string(current.join(file)).unwrap_or_default();
            text != suricata::main_configuration(&self.spec) && suricata::mentions(&text, key)
        };
        let found = files
            .iter()
            .filter(|file| suricata::is_configuration(file))
            .find(has_it)?;
        Some(trawl_api::clean(&found.to_string_lossy(), 128))
    }

    /// The first word with a digit at its start in what the program says about itself.
    pub async fn version(&self) -> Result<Option<String>, ClientError> {
        let (status, _) = self.supervisor.run(self.version_command(), None).await?;
        if status.state != SUCCESS {
            return Err(ClientError::CannotStart(format!(
                "its program {}",
                self.describe_exit(&status)
            )));
        }
        let version = status
            .output
            .last_line
            .split(' ')
            .find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
        Ok(version.map(|version| trawl_api::clean(version, 64)))
    }

    /// Threads or processes that analyze packets. Processes of Zeek would each get all packets of a veth.
    pub fn threads(&self, kind: FeedKind) -> u32 {
        match (self.spec.name, kind) {
            (Analyzer::Zeek, FeedKind::Veth) => 1,
            _ => self.spec.threads,
        }
    }

    pub async fn start(&self, kind: FeedKind, label: String) -> Result<(), ClientError> {
        let config = self.mounted(CURRENT);
        let veth = (kind == FeedKind::Veth).then(|| feed::name(&self.spec));
        let mut command = self.command(match self.spec.name {
            Analyzer::Suricata => suricata::run_arguments(
                &config,
                &self.spec.settings.log_directory,
                veth.as_deref(),
                self.spec.threads,
            ),
            Analyzer::Zeek => zeek::run_arguments(&config, veth.as_deref()),
        });
        command.words.extend(self.cache_arguments());
        let mut directories = Vec::new();
        if kind == FeedKind::SharedMemory {
            command.environment = trawl_feed::environment(&self.library, self.mounted(FEED_SOCKET).as_ref());
            let directory = |number: u32| volumes::mounted_workers().join(number.to_string());
            directories.extend(self.spec.further_workers().map(directory));
        }
        self.supervisor.start(command, directories, label).await
    }

    pub(super) fn cache_arguments(&self) -> Vec<String> {
        match self.spec.name {
            Analyzer::Suricata => suricata::cache_arguments(self.known_version.as_deref(), &self.scratch),
            Analyzer::Zeek => Vec::new(),
        }
    }

    /// A fingerprint of the current files that no reload reads again.
    pub fn startup_files(&self) -> io::Result<String> {
        let is_startup = |file: &Path| self.spec.name == Analyzer::Zeek || suricata::is_configuration(file);
        tree::fingerprint(&self.config.join(CURRENT), "", is_startup)
    }

    /// How a process exited, with its error if it wrote one.
    pub fn describe_exit(&self, status: &ProcessStatus) -> String {
        // Zeek ends a failed start with a summary that names no cause.
        let last = status
            .output
            .errors
            .iter()
            .rfind(|line| !line.contains("errors occurred while"));
        let error = last.and_then(|line| first_error(std::slice::from_ref(line)));
        match (status.state, error.map(|error| self.shorten(&error))) {
            // Whatever it wrote before did not kill it.
            (ProcessState::Exited(exit @ Exit::Signal(9)), _) | (ProcessState::Exited(exit), None) => {
                exit.to_string()
            }
            (ProcessState::Exited(exit), Some(error)) => format!("{exit}: {error}"),
            _ => "did not exit".into(),
        }
    }

    /// The staged configuration, as Suricata has merged it.
    async fn staged_settings(&self) -> Result<String, String> {
        let arguments = suricata::dump_arguments(&self.mounted(STAGED));
        let (status, output) = self.run_check(arguments, Some(STDOUT)).await?;
        self.verdict(&status)?;
        let (mut output, mut settings) = (output.take(1 << 20), String::new());
        match tokio::time::timeout(Duration::from_secs(30), output.read_to_string(&mut settings)).await {
            Ok(Ok(_)) => Ok(settings),
            _ => Err(CHECK_KILLED.into()),
        }
    }

    /// Runs the program on staged content. Also returns the file `collect` of its working directory.
    pub(super) async fn run_check(
        &self,
        arguments: Vec<String>,
        collect: Option<&str>,
    ) -> Result<(ProcessStatus, impl AsyncBufRead + Unpin + use<>), String> {
        // A check that exceeds the memory limit can take the running analyzer with it, so it is repeated only once.
        for _ in 0..2 {
            while self.supervisor.status().await.is_err() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            let ran = self
                .supervisor
                .run(self.command(arguments.clone()), collect)
                .await;
            if let Ok((status, file)) = ran
                && !matches!(status.state, ProcessState::Exited(Exit::Signal(9 | 15)))
            {
                return Ok((status, file));
            }
        }
        Err(CHECK_KILLED.into())
    }

    /// Why a check has failed.
    pub(super) fn verdict(&self, status: &ProcessStatus) -> Result<(), String> {
        let errors = &status.output.errors;
        match (status.state, first_error(errors)) {
            (SUCCESS, _) => Ok(()),
            (_, Some(error)) => Err(suricata::missing_eve_type(errors)
                .unwrap_or_else(|| format!("{}; correct the file", self.shorten(&error)))),
            (_, None) => Err(format!("the check of new content {}", self.describe_exit(status))),
        }
    }

    /// Shortens the paths in an error to those of the content.
    fn shorten(&self, error: &str) -> String {
        let mut error = error.to_owned();
        for directory in [STAGED, CURRENT] {
            error = error.replace(&format!("{}/", self.mounted(directory)), "");
        }
        trawl_api::clean(&error.replace(" ./", " "), 200)
    }

    pub(super) fn mounted(&self, subdirectory: &str) -> String {
        format!("{}/{subdirectory}", self.spec.settings.config_directory)
    }

    pub(super) fn command(&self, arguments: impl IntoIterator<Item = String>) -> Invocation {
        let words = self.spec.settings.command.iter().cloned().chain(arguments);
        words.collect::<Vec<_>>().into()
    }
}

/// A file that Trawl adds to the content, unless the content has a file of that name.
pub(super) struct GeneratedFile {
    pub name: &'static str,
    pub text: String,
}

impl GeneratedFile {
    pub fn new(name: &'static str, text: String) -> Self {
        Self { name, text }
    }
}

/// Adds the files that Trawl generates to the content in `directory`.
pub(super) fn configure(spec: &AnalyzerSpec, directory: &Path) -> Result<(), ContentError> {
    let files: Vec<String> = tree::files(directory)?
        .iter()
        .map(|file| file.to_string_lossy().into())
        .collect();
    let generated = match spec.name {
        Analyzer::Suricata => suricata::configuration(&files, spec)?,
        Analyzer::Zeek => zeek::configuration(&files)?,
    };
    for file in generated
        .into_iter()
        .filter(|file| !directory.join(file.name).exists())
    {
        fs::write(directory.join(file.name), file.text)?;
    }
    let settings = site::settings_in(directory)?;
    match spec.name {
        Analyzer::Suricata => {
            suricata::site::apply(directory, &trawl_content::rules::files(directory)?, &settings)
        }
        Analyzer::Zeek => Ok(fs::write(
            directory.join(zeek::LAST_SCRIPT),
            zeek::last_script(&settings)?,
        )?),
    }
}

impl trawl_content::Analyzer for Program {
    fn image(&self) -> &str {
        self.spec.settings.image.as_deref().unwrap_or_default()
    }

    fn configure(&self, directory: &Path) -> Result<(), ContentError> {
        configure(&self.spec, directory)
    }

    async fn check(&self, origins: &Origins) -> Result<Vec<SkippedRule>, String> {
        if self.spec.name == Analyzer::Zeek {
            let arguments = zeek::check_arguments(&self.mounted(STAGED));
            let (status, _) = self.run_check(arguments, None).await?;
            return self.verdict(&status).map(|()| Vec::new());
        }
        let skipped = rule_check::run(self, &self.config.join(STAGED), origins).await?;
        let extra_logs = self.spec.extra_logs.as_deref().unwrap_or_default();
        suricata::check_outputs(&self.staged_settings().await?, extra_logs)?;
        Ok(skipped)
    }

    async fn update(
        &self,
        arguments: &[String],
        settings: &ContentSettings,
        layer: &mut LayerWriter,
    ) -> Result<(), ContentError> {
        let staged = format!("{}/", self.mounted(STAGED));
        for file in arguments
            .iter()
            .filter_map(|argument| Some(argument.split_once(&staged)?.1))
        {
            if !self.config.join(STAGED).join(file).exists() {
                tracing::warn!(
                    file,
                    "suricata-update is told to use a file that the content of this tap does not have"
                );
            }
        }
        let network::Command { words, environment } =
            network::python_command(suricata::update_command(arguments), settings);
        let ran = self
            .supervisor
            .run(Invocation { words, environment }, Some(suricata::UPDATED_RULES))
            .await;
        let (status, mut rules) = ran.map_err(|error| ContentError::Invalid(error.to_string()))?;
        if status.state != SUCCESS {
            return Err(ContentError::Download(suricata::update_error(&status.output)));
        }
        let mut file =
            tokio::fs::File::from_std(layer.create(Path::new(suricata::UPDATED_RULES), rules.limit())?);
        match (tokio::io::copy(&mut rules, &mut file).await?, rules.limit()) {
            (1.., 0) => {
                file.flush().await?;
                suricata::updated::complete(layer, &status.output)
            }
            _ => Err(ContentError::Invalid(
                "suricata-update delivered no rules, or an incomplete file".into(),
            )),
        }
    }
}

fn first_error(errors: &[String]) -> Option<String> {
    suricata::invalid_rule(errors).or_else(|| errors.first().cloned())
}

/// Refuses a file name that would mean more than a name in a configuration: a pattern, a comment, another directive.
pub(super) fn loadable(path: &str) -> Result<&str, ContentError> {
    match path
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"._-+/".contains(&byte))
    {
        true => Ok(path),
        false => Err(ContentError::Invalid(format!(
            "{path:?} cannot be loaded; name it with letters, digits and ._-+"
        ))),
    }
}

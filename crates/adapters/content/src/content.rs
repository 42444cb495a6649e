//! Keeps the best content that an analyzer accepts in its configuration directory.

use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use rustix::fs::{CWD, RenameFlags};
use trawl_config::analyzers::{ContentSettings, Upstream};

use crate::layer::LayerWriter;
use crate::rules::{self, SkippedRule};
use crate::store::{Applied, Checked, Store, StoredLayer};
use crate::{ContentError, tree};
#[cfg(feature = "download")]
use crate::{archive::fetch as download_archive, overlay::fetch as download_overlay};
#[cfg(not(feature = "download"))]
use {refuse_download as download_archive, refuse_download as download_overlay};

/// The subdirectory that the analyzer runs with.
pub const CURRENT: &str = "current";
/// The subdirectory that it checks.
pub const STAGED: &str = "staged";
/// When refused content is checked again: the cause need not have been the content.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// When a refused upstream is fetched again, at the latest: its publisher may soon correct it.
const REFETCH_INTERVAL: Duration = Duration::from_secs(600);
/// Time to fetch one layer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);

const SITE_SOURCE: &str = "site";

/// The uppermost layer, by the names of its files.
pub type SiteFiles = BTreeMap<String, Vec<u8>>;
/// For each file of merged content, the name of its layer in messages.
pub type Origins = HashMap<PathBuf, &'static str>;
/// Upstream, overlay and site.
type Layers = [Option<StoredLayer>; 3];

/// What content needs of its analyzer.
pub trait Analyzer {
    /// Identifies the program. Content that another one has accepted is checked again.
    fn image(&self) -> &str;

    /// Adds the generated configuration to merged content.
    fn configure(&self, directory: &Path) -> Result<(), ContentError>;

    /// Checks the directory [`STAGED`], and says why it cannot be used. Returns the rules that are not loaded, after
    /// [`rules::comment_out_refused`] with them.
    fn check(&self, origins: &Origins) -> impl Future<Output = Result<Vec<SkippedRule>, String>>;

    /// Runs `suricata-update`, and stores its rules.
    fn update(
        &self,
        arguments: &[String],
        settings: &ContentSettings,
        layer: &mut LayerWriter,
    ) -> impl Future<Output = Result<(), ContentError>>;
}

#[derive(Debug)]
enum ApplyError {
    /// The content is wrong.
    Refused(String),
    /// It cannot be written now.
    Unavailable(String),
}

impl From<io::Error> for ApplyError {
    fn from(error: io::Error) -> Self {
        Self::Unavailable(format!("cannot write content: {error}"))
    }
}

/// Where the content of one analyzer comes from.
#[derive(Clone, Debug)]
pub struct Sources {
    pub upstream: Option<Upstream>,
    /// `repository@sha256:...`
    pub overlay: Option<String>,
    pub settings: ContentSettings,
    /// A `.dockerconfigjson`, which need not exist.
    pub registry_credentials: PathBuf,
}

/// The outcome of [`Content::refresh`].
#[derive(Debug, Default)]
pub struct Refresh {
    /// Why the current content is not the newest of all sources.
    pub problems: Vec<String>,
    /// Whether a problem may pass before upstream is fetched again.
    pub should_retry: bool,
}

/// The content of one analyzer.
pub struct Content<A> {
    analyzer: A,
    sources: Sources,
    store: Store,
    directory: PathBuf,
    last_good: Applied,
    checked: Checked,
    /// Whether [`CURRENT`] holds `last_good`.
    is_laid_out: bool,
    /// The newest layers, good or not.
    upstream: Option<StoredLayer>,
    overlay: Option<StoredLayer>,
    site: Option<StoredLayer>,
    /// What the site layer should hold, or why that is not known. `None` until it was set.
    site_files: Option<Result<SiteFiles, String>>,
    /// Whether `site` does not hold that.
    is_site_stale: bool,
    upstream_fetched: Option<Instant>,
    /// The reasons of the last refresh, by fingerprint: a check can take minutes.
    refused: HashMap<String, String>,
    refused_since: Option<Instant>,
}

impl<A: Analyzer> Content<A> {
    /// Keeps layers in `state`, and the merged content in `directory`.
    pub fn open(analyzer: A, sources: Sources, state: PathBuf, directory: PathBuf) -> Self {
        let store = Store(state);
        let (mut last_good, checked) = store.load().unwrap_or_default();
        let is_usable = |layer: &StoredLayer, source: Option<String>| {
            Some(&layer.source) == source.as_ref() && store.is_intact(layer)
        };
        last_good
            .upstream
            .take_if(|layer| !is_usable(layer, sources.upstream.as_ref().map(source_name)));
        last_good
            .overlay
            .take_if(|layer| !is_usable(layer, sources.overlay.clone()));
        last_good.site.take_if(|layer| !store.is_intact(layer));
        let current = tree::fingerprint(&directory.join(CURRENT), analyzer.image(), |_| true);
        let expected = checked
            .edited_fingerprint
            .as_ref()
            .unwrap_or(&last_good.fingerprint);
        Self {
            is_laid_out: current.is_ok_and(|current| current == *expected),
            upstream: last_good.upstream.clone(),
            overlay: last_good.overlay.clone(),
            site: last_good.site.clone(),
            site_files: None,
            is_site_stale: false,
            upstream_fetched: None,
            refused: HashMap::new(),
            refused_since: None,
            analyzer,
            sources,
            store,
            directory,
            last_good,
            checked,
        }
    }

    /// What [`CURRENT`] holds.
    pub fn current(&self) -> Option<&Applied> {
        self.is_laid_out.then_some(&self.last_good)
    }

    /// The rules of the current content that are not loaded.
    pub fn skipped(&self) -> &[SkippedRule] {
        self.current().map_or(&[], |_| &self.checked.skipped)
    }

    /// Whether the current content has a layer of every source.
    pub fn is_complete(&self) -> bool {
        self.current().is_some_and(|current| {
            current.upstream.is_some() == self.sources.upstream.is_some()
                && current.overlay.is_some() == self.sources.overlay.is_some()
        })
    }

    /// Whether the current content has the newest site layer.
    pub fn has_newest_site(&self) -> bool {
        !self.is_site_stale && self.last_good.site == self.site
    }

    /// Sets the site layer for the next refresh, or says why it cannot be read. Until then the last good one is kept.
    pub fn set_site(&mut self, files: Result<SiteFiles, String>) {
        self.is_site_stale |= self.site_files.as_ref() != Some(&files);
        self.site_files = Some(files);
    }

    fn last_good_layers(&self) -> Layers {
        let Applied {
            upstream,
            overlay,
            site,
            ..
        } = self.last_good.clone();
        [upstream, overlay, site]
    }

    /// Lays out the last good content, unless it needs another check. Asks neither a source nor the analyzer.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn restore(&mut self) -> Result<(), ContentError> {
        if self.stage(&self.last_good_layers())? == self.last_good.fingerprint {
            rules::comment_out_refused(&self.directory.join(STAGED), &self.checked.skipped)?;
            self.swap()?;
        }
        Ok(())
    }

    /// Checks the last good layers with a new image or configuration, so that the analyzer need not wait for a source.
    pub async fn recheck(&mut self) {
        let layers = self.last_good_layers();
        if !self.is_laid_out && layers.iter().any(Option::is_some) {
            // The next refresh reports a failure.
            let _ = self.apply(layers, &HashMap::new()).await;
        }
    }

    /// Fetches what is due, and makes the best content current that the analyzer accepts.
    pub async fn refresh(&mut self, now: Instant) -> Refresh {
        let mut refresh = Refresh::default();
        // Layers that were deleted by hand are fetched again.
        for layer in [&mut self.upstream, &mut self.overlay] {
            layer.take_if(|layer| !self.store.path(layer).exists());
        }
        self.is_site_stale |= self
            .site
            .take_if(|layer| !self.store.path(layer).exists())
            .is_some();
        refresh.problems.extend(self.store_site().await.err());
        if let Err(error) = self.fetch_overlay().await {
            let digest = self
                .sources
                .overlay
                .as_ref()
                .and_then(|reference| reference.rsplit('@').next());
            refresh
                .problems
                .push(format!("overlay {:.19}: {error}", digest.unwrap_or_default()));
        }
        if let Err(error) = self.fetch_upstream(now).await {
            refresh.problems.push(format!("upstream: {error}"));
        }
        refresh.should_retry = !refresh.problems.is_empty();
        if now - *self.refused_since.get_or_insert(now) >= RECHECK_INTERVAL {
            (self.refused, self.refused_since) = (HashMap::new(), None);
        }
        let known = std::mem::take(&mut self.refused);
        for layers in self.candidates() {
            match self.apply(layers, &known).await {
                Ok(()) => break,
                Err(ApplyError::Refused(problem)) if refresh.problems.contains(&problem) => {}
                Err(ApplyError::Refused(problem)) => refresh.problems.push(problem),
                Err(ApplyError::Unavailable(problem)) => {
                    refresh.problems.insert(0, problem);
                    refresh.should_retry = true;
                    break;
                }
            }
        }
        refresh.should_retry |= self.is_upstream_refused();
        self.store.retain(&[
            &self.upstream,
            &self.overlay,
            &self.site,
            &self.last_good.upstream,
            &self.last_good.site,
        ]);
        refresh
    }

    fn is_upstream_refused(&self) -> bool {
        self.upstream.is_some() && self.upstream != self.last_good.upstream
    }

    /// Combinations of layers, the best first.
    fn candidates(&self) -> Vec<Layers> {
        let upstreams = [&self.upstream, &self.last_good.upstream]
            .into_iter()
            .flatten()
            .cloned();
        let upstreams: Vec<_> = upstreams.map(Some).collect();
        let mut candidates = Vec::new();
        for upstreams in [&upstreams[..], &[None]] {
            for overlay in [&self.overlay, &None] {
                for site in [&self.site, &self.last_good.site, &None] {
                    candidates.extend(
                        upstreams
                            .iter()
                            .map(|upstream| [upstream, overlay, site].map(Clone::clone)),
                    );
                }
            }
        }
        candidates
    }

    async fn apply(&mut self, layers: Layers, known: &HashMap<String, String>) -> Result<(), ApplyError> {
        let fingerprint = self.stage(&layers).map_err(|error| match error {
            ContentError::Io(error) => error.into(),
            other => ApplyError::Refused(other.to_string()),
        })?;
        if self
            .current()
            .is_none_or(|current| current.fingerprint != fingerprint)
        {
            let checked = match known.get(&fingerprint).or(self.refused.get(&fingerprint)) {
                Some(problem) => Err(ApplyError::Refused(problem.clone())),
                None => (self.analyzer.check(&self.origins(&layers)?).await).map_err(ApplyError::Refused),
            };
            if let Err(ApplyError::Refused(problem)) = &checked {
                self.refused.insert(fingerprint.clone(), problem.clone());
            }
            let skipped = checked?;
            let edited = || tree::fingerprint(&self.directory.join(STAGED), self.analyzer.image(), |_| true);
            let is_edited = skipped.iter().any(|rule| rule.is_refused);
            let edited_fingerprint = is_edited.then(edited).transpose()?;
            self.swap()?;
            self.checked = Checked {
                skipped,
                edited_fingerprint,
            };
        }
        let [upstream, overlay, site] = layers;
        self.last_good = Applied {
            fingerprint,
            upstream,
            overlay,
            site,
        };
        Ok(self.store.save(&self.last_good, &self.checked)?)
    }

    fn origins(&self, layers: &Layers) -> io::Result<Origins> {
        let mut origins = Origins::new();
        for (layer, name) in layers
            .iter()
            .zip(["upstream", "the overlay", "the site's own files"])
        {
            if let Some(layer) = layer {
                let files = tree::files(&self.store.path(layer))?;
                origins.extend(files.into_iter().map(|file| (file, name)));
            }
        }
        Ok(origins)
    }

    /// Merges layers into [`STAGED`], and returns the fingerprint.
    fn stage(&self, layers: &Layers) -> Result<String, ContentError> {
        let staged = self.directory.join(STAGED);
        tree::recreate(&staged)?;
        for layer in layers.iter().flatten() {
            LayerWriter::new(&staged, u64::MAX).copy_directory(&self.store.path(layer))?;
        }
        self.analyzer.configure(&staged)?;
        Ok(tree::fingerprint(&staged, self.analyzer.image(), |_| true)?)
    }

    fn swap(&mut self) -> io::Result<()> {
        let (staged, current) = (self.directory.join(STAGED), self.directory.join(CURRENT));
        fs::create_dir_all(&current)?;
        rustix::fs::renameat_with(CWD, staged, CWD, current, RenameFlags::EXCHANGE)?;
        self.is_laid_out = true;
        Ok(())
    }

    async fn store_site(&mut self) -> Result<(), String> {
        let Some(files) = self.site_files.as_ref().filter(|_| self.is_site_stale) else {
            return Ok(());
        };
        let files = files.as_ref().map_err(Clone::clone)?;
        let write = async |layer: &mut LayerWriter| {
            for (name, bytes) in files {
                layer
                    .create(Path::new(name), bytes.len() as u64)?
                    .write_all(bytes)?;
            }
            Ok(())
        };
        self.site = match self.fetch_layer(SITE_SOURCE.into(), write).await {
            Ok(layer) => Some(layer),
            Err(ContentError::Empty) => None,
            Err(error) => return Err(format!("site settings: {error}")),
        };
        self.is_site_stale = false;
        Ok(())
    }

    async fn fetch_overlay(&mut self) -> Result<(), ContentError> {
        if let (Some(reference), None) = (&self.sources.overlay, &self.overlay) {
            let fetch =
                async |layer: &mut LayerWriter| download_overlay(reference, &self.sources, layer).await;
            self.overlay = Some(self.fetch_layer(reference.clone(), fetch).await?);
        }
        Ok(())
    }

    async fn fetch_upstream(&mut self, now: Instant) -> Result<(), ContentError> {
        let Sources {
            upstream: Some(upstream),
            settings,
            ..
        } = &self.sources
        else {
            return Ok(());
        };
        let mut interval = Duration::from_secs(settings.refresh_seconds.into());
        if self.is_upstream_refused() {
            interval = interval.min(REFETCH_INTERVAL);
        }
        let is_due = match upstream {
            Upstream::Archive(archive) if archive.sha256.is_some() => self.upstream.is_none(),
            _ => self.upstream_fetched.is_none_or(|at| now - at >= interval),
        };
        if is_due {
            let fetch = async |layer: &mut LayerWriter| match upstream {
                Upstream::Directory { path } => {
                    let copied = layer.copy_directory(Path::new(path));
                    copied.map_err(|error| ContentError::Invalid(format!("{path}: {error}")))
                }
                Upstream::Archive(archive) => download_archive(archive, settings, layer).await,
                Upstream::SuricataUpdate { arguments } => {
                    // Its arguments can name files of the upper layers.
                    self.stage(&[None, self.overlay.clone(), self.site.clone()])?;
                    self.analyzer.update(arguments, settings, layer).await
                }
            };
            self.upstream = Some(self.fetch_layer(source_name(upstream), fetch).await?);
            self.upstream_fetched = Some(now);
        }
        Ok(())
    }

    async fn fetch_layer(
        &self,
        source: String,
        fetch: impl AsyncFnOnce(&mut LayerWriter) -> Result<(), ContentError>,
    ) -> Result<StoredLayer, ContentError> {
        let mut layer = self
            .store
            .begin_layer(u64::from(self.sources.settings.max_mib) << 20)?;
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch(&mut layer)).await;
        fetched.map_err(|_| ContentError::Download("timed out after 10 minutes".into()))??;
        self.store.commit_layer(source)
    }
}

#[cfg(not(feature = "download"))]
async fn refuse_download<S: ?Sized, T>(_: &S, _: &T, _: &mut LayerWriter) -> Result<(), ContentError> {
    Err(ContentError::Invalid("this program has no HTTP client".into()))
}

fn source_name(upstream: &Upstream) -> String {
    serde_json::json!(upstream).to_string()
}

use std::cell::Cell;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use trawl_config::analyzers::{ContentSettings, Upstream};
use trawl_content::layer::LayerWriter;
use trawl_content::rules::SkippedRule;
use trawl_content::{Analyzer, CURRENT, Content, ContentError, Origins, STAGED, Sources, tree};

/// Directories, and an analyzer that refuses files with the text `broken`.
pub struct Fixture {
    root: tempfile::TempDir,
    pub sources: Sources,
    pub checks: Cell<u32>,
    now: Cell<Instant>,
}

impl Analyzer for &Fixture {
    fn image(&self) -> &str {
        "test"
    }

    fn configure(&self, _: &Path) -> Result<(), ContentError> {
        Ok(())
    }

    async fn check(&self, _: &Origins) -> Result<Vec<SkippedRule>, String> {
        self.checks.update(|checks| checks + 1);
        match self.listing(STAGED) {
            files if files.contains("broken") => Err("a file is broken".into()),
            _ => Ok(Vec::new()),
        }
    }

    async fn update(
        &self,
        _: &[String],
        _: &ContentSettings,
        layer: &mut LayerWriter,
    ) -> Result<(), ContentError> {
        let staged = self.listing(STAGED);
        Ok(layer
            .create(Path::new("updated"), staged.len() as u64)?
            .write_all(staged.as_bytes())?)
    }
}

impl Fixture {
    /// With an upstream directory of the files `a` and `b`, and a limit of 1 MiB.
    pub fn new() -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name).display().to_string();
        let sources = Sources {
            upstream: Some(Upstream::Directory {
                path: path("upstream"),
            }),
            overlay: None,
            settings: ContentSettings {
                max_mib: 1,
                refresh_seconds: 60,
                layout: Some(path("layout")),
                ..Default::default()
            },
            registry_credentials: path("credentials").into(),
        };
        let fixture = Self {
            root,
            sources,
            checks: Cell::new(0),
            now: Cell::new(Instant::now()),
        };
        fixture.shell("mkdir upstream && printf 1 >upstream/a && printf 1 >upstream/b");
        fixture
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn shell(&self, script: &str) -> String {
        let output = Command::new("sh")
            .args(["-ec", script])
            .current_dir(&self.root)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap().trim().into()
    }

    pub fn set_overlay(&mut self, digest: &str) {
        self.sources.overlay = Some(format!("localhost:1/rules@{digest}"));
    }

    pub fn open(&self) -> Content<&Self> {
        Content::open(
            self,
            self.sources.clone(),
            self.path("state"),
            self.path("config"),
        )
    }

    /// `name=text` of each file.
    pub fn listing(&self, directory: &str) -> String {
        let root = self.path("config").join(directory);
        let entry = |file: PathBuf| {
            format!(
                "{}={}",
                file.display(),
                fs::read_to_string(root.join(&file)).unwrap()
            )
        };
        tree::files(&root)
            .unwrap()
            .into_iter()
            .map(entry)
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Refreshes a minute later, and checks the current files and words of the problem.
    pub async fn expect(&self, content: &mut Content<&Self>, files: &str, problem: &str) {
        self.now.update(|now| now + Duration::from_secs(60));
        let problems = content.refresh(self.now.get()).await.problems.join("; ");
        assert!(
            problems.contains(problem) && problems.is_empty() == problem.is_empty(),
            "{problems:?}, not {problem:?}"
        );
        assert_eq!(self.listing(CURRENT), files, "{problems}");
    }
}

//! Follows the files of `--rules`, which take the place of the ConfigMap of a tap.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use trawl_analyzer::managed::site::{SETTINGS_FILE, SiteLayer};
use trawl_config::site::SiteSettings;
use trawl_config::volumes::Volumes;
use trawl_content::SiteFiles;

use crate::cli::ManagedArgs;

/// In the directory of `--suricata`, while `setup` tests the sensor.
pub const TEST_RULES: &str = "trawl-test.rules";
/// A `setup` that was killed leaves its rule behind.
const TEST_RULES_AGE: Duration = Duration::from_secs(30 * 60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Other files of a directory, such as the backups of an editor, are left out.
const ENDINGS_OF_BACKUPS: [&str; 5] = ["~", ".bak", ".orig", ".partial", ".swp"];

#[derive(Clone, PartialEq)]
struct RulesFile {
    name: String,
    path: PathBuf,
    /// Changes whenever the file is written.
    version: (SystemTime, u64),
}

/// Publishes the layer whenever a file has changed. Never returns.
pub async fn follow(args: ManagedArgs, volumes: Volumes, layer: watch::Sender<SiteLayer>) {
    let settings = SiteSettings {
        home_networks: Vec::from_iter(args.home_net.iter().map(ToString::to_string)),
        hunt_new_rules: args.no_hunt_new_rules.then_some(false),
        ..SiteSettings::default()
    };
    let mut published = None;
    loop {
        let listed = list(args.rules.as_deref(), &volumes.0.join(TEST_RULES));
        if published.as_ref() != Some(&listed) {
            let files = match &listed {
                Ok(listed) => read(listed, &settings).await,
                Err(problem) => Err(problem.clone()),
            };
            // A file can become readable without a change of its version.
            published = files.is_ok().then_some(listed);
            layer.send_if_modified(|old| old.replace(files).as_ref() != old.as_ref());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn list(rules: Option<&Path>, test_rules: &Path) -> Result<Vec<RulesFile>, String> {
    let mut listed = Vec::new();
    match rules {
        Some(directory) if directory.is_dir() => {
            for file in trawl_content::tree::files(directory).map_err(unreadable(directory))? {
                let name = file.to_string_lossy();
                if !ENDINGS_OF_BACKUPS.iter().any(|ending| name.ends_with(ending)) {
                    listed.push(RulesFile::new(&name, &directory.join(&file))?);
                }
            }
        }
        Some(file) => listed.push(RulesFile::new(&name_of_rules(file), file)?),
        None => {}
    }
    let is_recent = |file: &RulesFile| file.version.0.elapsed().unwrap_or_default() < TEST_RULES_AGE;
    listed.extend(RulesFile::new(TEST_RULES, test_rules).ok().filter(is_recent));
    Ok(listed)
}

/// A name under which Suricata loads this file as rules.
fn name_of_rules(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let stem = stem.replace(
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '_',
        "-",
    );
    format!("{stem}.rules")
}

impl RulesFile {
    fn new(name: &str, path: &Path) -> Result<Self, String> {
        let file = fs::metadata(path).map_err(unreadable(path))?;
        if !file.is_file() {
            return Err(format!("{} is not a regular file", path.display()));
        }
        Ok(Self {
            name: name.into(),
            path: path.into(),
            version: (file.modified().map_err(unreadable(path))?, file.len()),
        })
    }
}

async fn read(listed: &[RulesFile], settings: &SiteSettings) -> Result<SiteFiles, String> {
    let mut files = SiteFiles::new();
    for RulesFile { name, path, .. } in listed {
        files.insert(
            name.clone(),
            tokio::fs::read(path).await.map_err(unreadable(path))?,
        );
    }
    if *settings != SiteSettings::default() {
        files.insert(
            SETTINGS_FILE.into(),
            serde_json::json!(settings).to_string().into(),
        );
    }
    Ok(files)
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot read {}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_and_an_old_test_rule_are_left_out() {
        let root = tempfile::tempdir().unwrap();
        let (rules, test) = (root.path().join("rules"), root.path().join(TEST_RULES));
        fs::create_dir(&rules).unwrap();
        for name in ["a.rules", "a.rules~", ".a.rules.swp", "site.yaml"] {
            fs::write(rules.join(name), "").unwrap();
        }
        let names = |rules: &Path| {
            Vec::from_iter(
                list(Some(rules), &test)
                    .unwrap()
                    .into_iter()
                    .map(|file| file.name),
            )
        };
        let file = fs::File::create(&test).unwrap();
        assert_eq!(names(&rules), ["a.rules", "site.yaml", TEST_RULES]);
        file.set_modified(SystemTime::now() - TEST_RULES_AGE).unwrap();
        assert_eq!(names(&rules.join("site.yaml")), ["site.rules"]);
        assert!(
            list(Some(&rules.join("gone")), &test)
                .is_err_and(|problem| problem.contains("gone: No such file"))
        );
    }
}

//! The files that `--eve` stands for.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use trawl_tail::{FileSet, Generation, Member, Move};

use super::file_name::{self, NamePattern};

/// A path whose components may have wildcards and the date fields of `strftime`.
#[derive(Clone, Debug)]
pub struct LogPattern {
    /// The part of the path that exists.
    base: PathBuf,
    directories: Vec<NamePattern>,
    file: NamePattern,
    /// The name of the file if the path has no wildcard and no date field.
    plain_name: Option<String>,
    /// The user has named a link. Links that appear later may be the work of the log's writer, and are not followed.
    is_link: bool,
}

/// The files that were found, and a directory that could not be read.
#[derive(Default)]
pub struct Listing {
    pub files: Vec<PathBuf>,
    pub problem: Option<String>,
}

impl LogPattern {
    /// What exists is taken as it is written, even with `*` or `%` in its name.
    pub fn parse(given: &Path) -> anyhow::Result<Self> {
        let path = std::path::absolute(given)?;
        ensure!(
            !path.is_dir(),
            "is a directory; name the file of Suricata's eve-log in it"
        );
        ensure!(
            !fs::metadata(&path).is_ok_and(|found| !found.is_file()),
            "is not a regular file, and only files are read; set filetype: regular for Suricata's eve-log"
        );
        let mut ancestors = path.ancestors().skip(1);
        let base = ancestors
            .find(|ancestor| ancestor.is_dir())
            .context("not a file")?;
        let rest = path.strip_prefix(base)?.to_str().context("is not UTF-8")?;
        let mut names: Vec<&str> = rest.split('/').collect();
        let name = names.pop().context("not a file")?;
        ensure!(
            !file_name::is_compressed(name),
            "is compressed; name the log that Suricata writes, or try this one with trawlctl policy test"
        );
        let found = fs::symlink_metadata(&path);
        if let Err(error) = &found
            && error.kind() == ErrorKind::PermissionDenied
        {
            bail!("{error}");
        }
        let is_plain = found.is_ok() || !file_name::is_pattern(rest);
        if let Some(first) = names.first().filter(|first| !file_name::is_pattern(first)) {
            bail!(
                "the directory {} does not exist; start Suricata first, or name the file of its eve-log",
                base.join(first).display()
            );
        }
        Ok(Self {
            base: base.into(),
            directories: names
                .into_iter()
                .map(NamePattern::parse)
                .collect::<Result<_, _>>()?,
            file: match is_plain {
                true => NamePattern::plain(name)?,
                false => NamePattern::parse(name)?,
            },
            plain_name: is_plain.then(|| name.into()),
            is_link: found.is_ok_and(|found| found.is_symlink()),
        })
    }

    /// The one file that it names, if it is no pattern.
    pub fn plain_path(&self) -> Option<PathBuf> {
        Some(self.base.join(self.plain_name.as_ref()?))
    }

    fn directories(&self, listing: &mut Listing) -> Vec<PathBuf> {
        let mut directories = vec![self.base.clone()];
        for pattern in &self.directories {
            directories = listing.entries(&directories, |name, entry| {
                pattern.matches(name) && is_directory(entry)
            });
        }
        directories
    }

    /// The files that rotations may have made of its logs. `latest` are the latest files of those that exist.
    pub fn rotated(&self, latest: impl Iterator<Item = PathBuf>) -> Vec<Generation> {
        let mut listing = Listing::default();
        let directories = self.directories(&mut listing);
        let certain = listing.entries(&directories, |name, entry| {
            self.is_rotated_name(name) && is_file(entry)
        });
        let similar = latest
            .chain(self.plain_path())
            .flat_map(|log| similar_files(&log, stem_of_rotated));
        let mut all = BTreeMap::from_iter(similar.map(|path| (path, false)));
        all.extend(certain.into_iter().map(|path| (path, true)));
        Vec::from_iter(all.into_iter().map(|(path, is_certain)| Generation {
            path,
            is_certain,
            moved_from: None,
        }))
    }

    fn is_rotated_name(&self, name: &str) -> bool {
        file_name::before_rotation(name).any(|name| self.file.matches_log(name))
    }

    /// The generations of a log in the directory to which one was moved. Other programs and users may also write there.
    pub fn rotated_beside(&self, moved: &Move) -> impl Iterator<Item = Generation> {
        let has_name_of_log = |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            self.file.matches_log(&name) || self.is_rotated_name(&name)
        };
        let is_of_log = move |path: &PathBuf| {
            has_name_of_log(path) == has_name_of_log(&moved.to)
                && path
                    .symlink_metadata()
                    .is_ok_and(|file| file.uid() == moved.owner)
        };
        let similar = similar_files(&moved.to, stem_of_rotated).into_iter();
        similar.filter(is_of_log).map(|path| Generation {
            path,
            is_certain: true,
            moved_from: Some(moved.from.clone()),
        })
    }

    /// The logs and their generations. Suricata keeps a renamed file open until its next record.
    pub fn writable_files(&self) -> Vec<PathBuf> {
        let rotated = self
            .rotated(std::iter::empty())
            .into_iter()
            .filter(|file| file.is_certain);
        self.list()
            .files
            .into_iter()
            .chain(rotated.map(|file| file.path))
            .collect()
    }

    /// The logs that exist now.
    pub fn list(&self) -> Listing {
        let mut listing = Listing::default();
        let directories = self.directories(&mut listing);
        listing.files = listing.entries(&directories, |name, entry| {
            self.plain_name.as_deref() == Some(name) || (self.file.matches_log(name) && is_file(entry))
        });
        if let Some(link) = self.plain_path().filter(|_| self.is_link) {
            listing.files.retain(|file| *file != link);
            listing.files.extend(link.canonicalize());
        }
        listing
    }
}

impl Listing {
    fn entries(
        &mut self,
        directories: &[PathBuf],
        wanted: impl Fn(&str, &fs::DirEntry) -> bool,
    ) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for directory in directories {
            let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
            match entries {
                Ok(entries) => found.extend(
                    (entries.iter())
                        .filter(|entry| entry.file_name().to_str().is_some_and(|name| wanted(name, entry)))
                        .map(fs::DirEntry::path),
                ),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => self.problem = Some(format!("{}: {error}", directory.display())),
            }
        }
        found
    }
}

fn is_file(entry: &fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_file())
}

fn is_directory(entry: &fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
}

/// The latest file of each log. The generations of a log, and the files of its threads, count as one log.
pub fn latest_files(files: &FileSet) -> Vec<&Member> {
    let mut members: Vec<_> = files.members().collect();
    members.sort_by_key(|member| (member.modified(), member.is_listed));
    let by_log: BTreeMap<_, _> = members
        .into_iter()
        .map(|member| (log_of(&member.path), member))
        .collect();
    by_log.into_values().collect()
}

/// What the paths of all generations of a log have in common.
pub fn log_of(path: &Path) -> Vec<String> {
    path.iter()
        .map(|name| file_name::without_numbers(&name.to_string_lossy()))
        .collect()
}

/// The files whose paths differ from `log` only in dates and numbers: its other generations.
pub fn generations(log: &Path) -> Vec<PathBuf> {
    similar_files(log, file_name::without_numbers)
}

fn stem_of_rotated(name: &str) -> String {
    file_name::without_numbers(file_name::without_compression(name))
}

/// The files beside `log`, or in other dated directories, whose names have the same stem.
fn similar_files(log: &Path, stem_of: fn(&str) -> String) -> Vec<PathBuf> {
    let stem = |path: &Path| Some(stem_of(path.file_name()?.to_str()?));
    let is_dated = |directory: &&Path| stem(directory).is_some_and(|stem| stem.is_empty());
    let depth = log.ancestors().skip(1).take_while(is_dated).count();
    let mut listing = Listing::default();
    let mut directories = Vec::from_iter(log.ancestors().nth(1 + depth).map(Path::to_owned));
    for _ in 0..depth {
        directories = listing.entries(&directories, |name, entry| {
            file_name::without_numbers(name).is_empty() && is_directory(entry)
        });
    }
    let wanted = stem(log);
    listing.entries(&directories, |name, entry| {
        Some(stem_of(name)) == wanted && is_file(entry)
    })
}

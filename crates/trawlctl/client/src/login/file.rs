//! Changes the user's kubeconfig file, whole or not at all.

use std::env;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use backon::BlockingRetryable;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::Failure;

const LOCK_RETRIES: usize = 30;
const LOCK_PAUSE: Duration = Duration::from_millis(100);

/// The files of a kubeconfig. The first file wins when they are merged.
pub struct Files {
    /// The first file, which is the one to change.
    pub path: PathBuf,
    /// The further files of `$KUBECONFIG`.
    pub shadowed: Vec<PathBuf>,
}

pub fn locate(flag: Option<&Path>) -> Result<Files, Failure> {
    if let Some(path) = flag {
        return Ok(Files {
            path: path.into(),
            shadowed: Vec::new(),
        });
    }
    let variable = env::var_os("KUBECONFIG").unwrap_or_default();
    let mut listed = env::split_paths(&variable).filter(|path| !path.as_os_str().is_empty());
    let first = listed
        .next()
        .or_else(|| Some(env::home_dir()?.join(".kube/config")));
    let first =
        first.ok_or_else(|| Failure::usage("there is no home directory").hint("give --kubeconfig FILE"))?;
    Ok(Files {
        path: first,
        shadowed: listed.collect(),
    })
}

pub fn unchanged(path: &Path, why: &str) -> Failure {
    Failure::new(format!(
        "the kubeconfig {} was not changed: {why}",
        path.display()
    ))
}

pub fn read(path: &Path) -> Result<Value, Failure> {
    read_text(path)
        .and_then(|text| parse(&text))
        .map_err(|why| unchanged(path, &why))
}

pub fn update(path: &Path, change: impl FnOnce(&mut Value) -> Result<(), String>) -> Result<(), Failure> {
    try_update(path, change).map_err(|why| unchanged(path, &why))
}

fn try_update(path: &Path, change: impl FnOnce(&mut Value) -> Result<(), String>) -> Result<(), String> {
    let describe = |error: io::Error| error.to_string();
    // A link stays a link: the file behind it is replaced.
    let target = match path.is_symlink() {
        true => fs::canonicalize(path).map_err(|error| format!("its link cannot be followed: {error}"))?,
        false => std::path::absolute(path).map_err(describe)?,
    };
    let directory = target.parent().ok_or("it is not a regular file")?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(describe)?;
    let _lock = Lock::take(path)?;

    let before = read_text(&target)?;
    if fs::metadata(&target).is_ok_and(|file| file.permissions().readonly()) {
        return Err("it is read-only; name a new file with --kubeconfig".into());
    }
    let mut kubeconfig = parse(&before)?;
    change(&mut kubeconfig)?;
    let after = serde_saphyr::to_string(&kubeconfig).map_err(|error| error.to_string())?;
    if parse(&after).ok() != Some(kubeconfig) {
        return Err("it has a value that cannot be written back; name a new file with --kubeconfig".into());
    }
    let new = write_beside(&target, directory, &after, ".new").map_err(describe)?;
    if before
        .lines()
        .any(|line| line.starts_with('#') || line.contains(" #"))
    {
        let copy = write_beside(&target, directory, &before, ".bak").map_err(describe)?;
        let (_, copy) = copy.keep().map_err(|error| error.to_string())?;
        eprintln!(
            "warning: comments are not written back; the previous file is kept as {}",
            copy.display()
        );
    }
    new.persist(&target).map(drop).map_err(|error| error.to_string())
}

/// A file with mode 0600, on the disk.
fn write_beside(target: &Path, directory: &Path, text: &str, suffix: &str) -> io::Result<NamedTempFile> {
    let mut prefix = target.file_name().unwrap_or_default().to_owned();
    prefix.push(".");
    let mut file = tempfile::Builder::new()
        .prefix(&prefix)
        .suffix(suffix)
        .tempfile_in(directory)?;
    // Under sudo the user would otherwise lose access to the kubeconfig.
    if let Ok(old) = fs::metadata(target) {
        fchown(&file, Some(old.uid()), None)?;
    }
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}

/// A missing file counts as empty.
fn read_text(path: &Path) -> Result<String, String> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Ok(metadata) if !metadata.is_file() => Err("it is not a regular file".into()),
        _ => fs::read_to_string(path).map_err(|error| error.to_string()),
    }
}

fn parse(text: &str) -> Result<Value, String> {
    // The parser's message quotes the file, which holds secrets.
    let documents: Vec<Value> =
        serde_saphyr::from_multiple(text).map_err(|error| match error.location() {
            Some(at) => format!("it is not valid YAML at line {}", at.line()),
            None => "it is not valid YAML".to_owned(),
        })?;
    match documents.as_slice() {
        [] | [Value::Null] => Ok(json!({"apiVersion": "v1", "kind": "Config"})),
        [one @ Value::Object(fields)] if fields.get("kind").is_none_or(|kind| kind == "Config") => {
            Ok(one.clone())
        }
        _ => Err("it is not one YAML document of the kind Config".into()),
    }
}

/// The lock file that kubectl creates while it changes a kubeconfig.
struct Lock(PathBuf);

impl Lock {
    fn take(kubeconfig: &Path) -> Result<Self, String> {
        let mut path = kubeconfig.as_os_str().to_owned();
        path.push(".lock");
        let is_taken = |error: &io::Error| error.kind() == ErrorKind::AlreadyExists;
        let pauses = std::iter::repeat_n(LOCK_PAUSE, LOCK_RETRIES);
        match (|| File::create_new(&path)).retry(pauses).when(is_taken).call() {
            Ok(_) => Ok(Self(path.into())),
            Err(error) if is_taken(&error) => Err(format!(
                "{} exists; remove it if no kubectl is running",
                path.display()
            )),
            Err(error) => Err(format!("cannot create {}: {error}", path.display())),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

//! The file of a backup, in the format `trawl.cluster-backup/v1`: `docs/reference/formats.md`.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use trawl_api::clean;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;

use super::object::{Kind, Object, elements};
use crate::{Failure, new_file, text_file};

const SCHEMA: &str = "trawl.cluster-backup/v1";
const MAX_BYTES: usize = 1 << 30;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "schema", rename = "trawl.cluster-backup/v1")]
pub struct Backup {
    pub namespace: String,
    /// The objects are at least as new as this time.
    pub created_at: Timestamp,
    /// Whether these objects were left over in a namespace that was being deleted, and so are in their final state.
    pub namespace_deleted: bool,
    /// Objects that Trawl referred to, but that did not exist.
    pub missing: Vec<String>,
    pub items: Vec<Object>,
}

impl Backup {
    /// Creates the file with mode 0600. It appears whole or not at all.
    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let write = || {
            let path = std::path::absolute(path)?;
            let directory = path.parent().unwrap_or(&path);
            let mut writer = BufWriter::new(tempfile::NamedTempFile::new_in(directory)?);
            serde_json::to_writer_pretty(&mut writer, self)?;
            writeln!(writer)?;
            let file = writer.into_inner()?;
            file.as_file().sync_all()?;
            new_file::publish(file.path(), &path)
        };
        write().map_err(|error: io::Error| match error.kind() {
            io::ErrorKind::AlreadyExists => Failure::usage(format!("{} already exists", path.display()))
                .hint("a backup never replaces a file; choose another name"),
            _ => Failure::new(format!("cannot write {}: {error}", path.display())),
        })
    }

    /// Reads a file, which may be compressed, or in UTF-16 as PowerShell redirects the output of kubectl.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let mut text = String::new();
        let read = File::open(path)
            .and_then(text_file::open)
            .and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_string(&mut text));
        let parsed = match read {
            Ok(..=MAX_BYTES) => Self::parse(&text),
            Ok(_) => Err("it is larger than 1 GiB".into()),
            Err(error) => Err(error.to_string()),
        };
        parsed.map_err(|problem| {
            Failure::usage(format!("cannot read the backup {}: {problem}", path.display()))
        })
    }

    /// Parses a backup, or the List that `kubectl get trawl` prints.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut document = document(text)?;
        let is_list = match document["schema"].as_str() {
            Some(SCHEMA) => false,
            Some(other) => {
                return Err(format!(
                    "its format is {}, and this trawlctl reads {SCHEMA}",
                    clean(other, 64)
                ));
            }
            // kubectl prints the kind after the items, so a truncated List has none.
            None if document["kind"] == "List" => true,
            None => {
                return Err(
                    "it is truncated, or is not from `trawlctl backup` or `kubectl get trawl -o yaml`".into(),
                );
            }
        };
        let items = std::mem::take(
            document["items"]
                .as_array_mut()
                .ok_or("it has no list of items")?,
        );
        let items = items
            .into_iter()
            .enumerate()
            .map(|(index, value)| item(value).map_err(|problem| format!("items[{index}]: {problem}")));
        let items = items.collect::<Result<_, _>>()?;
        if is_list {
            return Ok(Self::from_list(items));
        }
        let header = serde_json::from_value(document).map_err(|error| clean(&error.to_string(), 200))?;
        Ok(Self { items, ..header })
    }

    /// A List does not say when it was printed, but that was after every change that it shows.
    fn from_list(items: Vec<Object>) -> Self {
        let changes = items.iter().flat_map(|item| {
            let conditions = elements(&item.fields["status"]["conditions"]);
            let times =
                conditions.filter_map(|condition| condition["lastTransitionTime"].as_str()?.parse().ok());
            times.chain(item.revision().0)
        });
        Self {
            namespace: items
                .iter()
                .find_map(|item| item.metadata.namespace.clone())
                .unwrap_or_default(),
            created_at: changes.max().unwrap_or_default(),
            namespace_deleted: false,
            missing: Vec::new(),
            items,
        }
    }
}

/// Parses JSON or YAML. An error quotes nothing, because the text has Secrets.
fn document(text: &str) -> Result<Value, String> {
    if text.trim_start().starts_with('{') {
        return serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"));
    }
    let mut options = serde_saphyr::Options::default();
    // The default budget ends at about a thousand CaptureJobs.
    if let Some(budget) = &mut options.budget {
        budget.max_events += text.len();
        budget.max_nodes += text.len();
        budget.max_total_scalar_bytes += text.len();
    }
    serde_saphyr::from_str_with_options(text, options).map_err(|error| match error.location() {
        Some(place) => format!(
            "it is not one YAML document: see line {}, column {}",
            place.line(),
            place.column()
        ),
        None => "it is not one YAML document".into(),
    })
}

fn item(value: Value) -> Result<Object, String> {
    let object: Object = serde_json::from_value(value).map_err(|error| clean(&error.to_string(), 200))?;
    let is_job = object.kind == Kind::CaptureJob;
    let problem = if object.name().is_empty() {
        "has no name"
    } else if object.kind.is_workload() || object.fields["apiVersion"] != object.kind.resource().api_version {
        "has a kind or apiVersion that is not part of a backup"
    } else if is_job && (object.capture_uid().is_none() || !object.fields["spec"].is_object()) {
        "lacks its UID or its spec"
    } else if is_job && object.annotation(LEGAL_HOLD_ANNOTATION).is_some() && object.hold().is_none() {
        "has a legal hold that cannot be read"
    } else {
        return Ok(object);
    };
    Err(format!("{} {problem}", object.id()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::stored;

    use super::*;
    use crate::backup::select::{archive_key, archive_key_secret};

    const BACKUP: &str = "cluster-backup-v1/backup.json";
    const LIST: &str = "cluster-backup-v1/kubectl.yaml";
    const WITH_KEY: &str = "0.5.0/cluster-backup.json";

    #[test]
    fn stored_backups_open_whole() {
        let [backup, list, with_key] =
            [BACKUP, LIST, WITH_KEY].map(|name| Backup::read(&stored::path(name)).unwrap());
        stored::assert_whole(&json!(backup), &stored::document(BACKUP));
        stored::assert_whole(&json!(with_key), &stored::document(WITH_KEY));
        let secret = with_key
            .items
            .iter()
            .find(|item| item.id() == archive_key_secret());
        assert!(secret.and_then(archive_key).is_some());
        assert_eq!(list.namespace, backup.namespace);
        assert_eq!(
            list.items.iter().find_map(Object::hold).unwrap().reason,
            "case 17"
        );
        assert!(list.items.iter().all(|item| backup.items.contains(item)));
    }

    #[test]
    fn truncated_backup_is_refused() {
        for text in [BACKUP, LIST].map(stored::text) {
            let end = text.rfind("kind: List").unwrap_or(text.len() - 1);
            for (length, _) in text[..end].match_indices('\n') {
                assert!(Backup::parse(&text[..length]).is_err(), "{length}");
            }
        }
    }

    #[test]
    fn refusal_names_its_cause() {
        for (from, to, cause) in [
            ("backup/v1", "backup/v2", "its format is trawl.cluster-backup/v2"),
            ("\"Secret\"", "\"Pod\"", "items[0]: unknown variant `Pod`"),
            ("\"Secret\"", "\"Deployment\"", "not part of a backup"),
            ("until", "til", "legal hold that cannot be read"),
            ("createdAt", "created", "missing field `createdAt`"),
        ] {
            let problem = Backup::parse(&stored::text(BACKUP).replace(from, to)).unwrap_err();
            assert!(problem.contains(cause), "{problem}");
        }
    }

    #[test]
    fn list_beyond_the_default_yaml_budget_is_read() {
        let item = format!(
            "- {{apiVersion: v1, kind: Secret, metadata: {{name: a}}, more: [{}]}}\n",
            "1,".repeat(100)
        );
        let text = format!("items:\n{}kind: List\n", item.repeat(3000));
        assert_eq!(Backup::parse(&text).unwrap().items.len(), 3000);
    }
}

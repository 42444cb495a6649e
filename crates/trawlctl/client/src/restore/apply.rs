//! Writes to the API server, and reports each change and each problem.

use jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use trawl_api::clean;

use super::restart::RESTORED_AT;
use crate::admission::retrying;
use crate::backup::object::{Kind, Object, ObjectId};
use crate::backup::snapshot::Snapshot;
use crate::connect::{Connected, api_failure};
use crate::{Failure, output, warnings};

/// Admission warns of every adoption, which is the purpose here.
const ADOPTION_WARNING: &str = "metadata.annotations[trawl.cloud/capture-uid]";
const MAX_LINE_BYTES: usize = 2048;

pub struct Applier<'a> {
    pub cluster: &'a Connected,
    /// The objects of the cluster, with the changes of this restore.
    pub live: Snapshot,
    pub dry_run: bool,
    changes: usize,
    problems: Vec<String>,
}

impl<'a> Applier<'a> {
    pub fn new(cluster: &'a Connected, live: Snapshot, dry_run: bool) -> Self {
        Self {
            cluster,
            live,
            dry_run,
            changes: 0,
            problems: Vec::new(),
        }
    }

    /// Creates the object, or compares it with the existing one. A difference fails the restore unless `may_differ` is set.
    pub async fn create_if_missing(&mut self, saved: &Object, may_differ: bool) {
        let id = saved.id();
        match self.live.objects.get(&id) {
            Some(live) if live.metadata.deletion_timestamp.is_some() => {
                self.problem(&format!(
                    "{id} is being deleted, and can be restored when it is gone"
                ));
            }
            Some(live) if live.content() == saved.content() => {}
            Some(_) if may_differ => output::warn([format!("{id} differs from the backup, and is kept")]),
            Some(_) => self.problem(&format!("{id} differs from the backup; delete it to get the saved copy, or accept it with --keep-existing")),
            None => {
                if let Err(failure) = self.create(saved.clone(), "created").await {
                    self.problem(&failure.with_advice());
                }
            }
        }
    }

    pub async fn create(&mut self, mut object: Object, outcome: &str) -> Result<(), Failure> {
        let id = object.id();
        if matches!(id.kind, Kind::Secret | Kind::ConfigMap) {
            object.annotate(RESTORED_AT, Some(Timestamp::now().to_string()));
        }
        if !self.dry_run {
            let (api, request) = (id.kind.api(self.cluster), object.to_request());
            let create = retrying(async || api.create(&PostParams::default(), &request).await);
            let created = warnings::without(ADOPTION_WARNING, create).await;
            created.map_err(|error| {
                api_failure(&format!("{id} was not created"), &self.live.namespace, &error)
            })?;
        }
        self.live.objects.insert(id.clone(), object);
        self.report(&id, outcome)
    }

    /// Sets entries of a ConfigMap or Secret, unless it has changed since it was read.
    pub async fn patch_data(&mut self, id: &ObjectId, data: Value, outcome: &str) -> Result<(), Failure> {
        let now = Timestamp::now().to_string();
        let version = self.live.objects.get_mut(id).and_then(|live| {
            live.annotate(RESTORED_AT, Some(now.clone()));
            live.metadata.resource_version.clone()
        });
        let metadata = json!({"resourceVersion": version, "annotations": {RESTORED_AT: now}});
        let patched = self
            .patch(id, json!({"metadata": metadata, "data": data}), outcome)
            .await;
        patched.map_err(|failure| failure.hint("no capture was restored yet; run the command again"))
    }

    pub async fn patch(&mut self, id: &ObjectId, patch: Value, outcome: &str) -> Result<(), Failure> {
        if !self.dry_run {
            let (api, patch) = (id.kind.api(self.cluster), Patch::Merge(patch));
            let patched = retrying(async || api.patch(&id.name, &PatchParams::default(), &patch).await).await;
            patched.map_err(|error| {
                api_failure(&format!("{id} was not changed"), &self.live.namespace, &error)
            })?;
        }
        self.report(id, outcome)
    }

    fn report(&mut self, id: &ObjectId, outcome: &str) -> Result<(), Failure> {
        self.changes += 1;
        let suffix = if self.dry_run { " (dry run)" } else { "" };
        output::line(&format!("{id} {}{suffix}", clean(outcome, MAX_LINE_BYTES)))
    }

    /// Keeps a problem for the end, where thousands of restored jobs cannot hide it.
    pub fn problem(&mut self, problem: &str) {
        self.problems.push(clean(problem, MAX_LINE_BYTES));
    }

    pub fn finish(self) -> Result<(), Failure> {
        if !self.problems.is_empty() {
            return Err(Failure::new(format!(
                "the restore is incomplete:\n  {}",
                self.problems.join("\n  ")
            ))
            .hint("Nothing was deleted. Correct the causes, and run the command again."));
        }
        let verb = if self.dry_run { "would be" } else { "were" };
        output::note(&format!("{} objects {verb} created or changed.", self.changes));
        Ok(())
    }
}

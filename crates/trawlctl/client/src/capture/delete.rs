use std::io::{self, IsTerminal};
use std::time::Duration;

use kube::api::{DeleteParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use trawl_api::{CaptureJob, JobPhase};

use crate::admission::retrying;
use crate::cli::{ClusterArgs, DeleteArgs};
use crate::connect::{Connected, api_failure, connect};
use crate::resource::{self, Printable};
use crate::{Failure, output};
use trawl_view::table::bytes;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Deletes captures, after a confirmation on a terminal.
pub async fn delete(cluster_args: &ClusterArgs, args: &DeleteArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let mut jobs = Vec::new();
    for name in &args.names {
        jobs.push(resource::get::<CaptureJob>(&cluster, name).await?);
    }
    if !args.yes && !confirmed(&jobs)? {
        return Err(Failure::new("nothing was deleted"));
    }
    for job in &jobs {
        delete_one(&cluster, job).await?;
    }
    if !args.wait {
        return Ok(());
    }
    for job in &jobs {
        let wait_until_deleted = wait_until_deleted(&cluster.client, &cluster.namespace, job);
        tokio::time::timeout(args.timeout.get(), wait_until_deleted)
            .await
            .map_err(|_| deletion_timed_out(job))??;
        output::line(&format!(
            "{} removed",
            CaptureJob::reference(cluster.platform(), &job.name_any())
        ))?;
    }
    Ok(())
}

async fn delete_one(cluster: &Connected, job: &CaptureJob) -> Result<(), Failure> {
    let Connected {
        client, namespace, ..
    } = cluster;
    let (api, name): (Api<CaptureJob>, _) = (Api::namespaced(client.clone(), namespace), job.name_any());
    // Not a capture that was created under the same name meanwhile.
    let params = DeleteParams {
        preconditions: Some(Preconditions {
            uid: job.uid(),
            resource_version: None,
        }),
        ..DeleteParams::default()
    };
    retrying(async || api.delete(&name, &params).await)
        .await
        .map_err(|error| api_failure(&format!("capture \"{name}\" was not deleted"), namespace, &error))?;
    output::line(&format!(
        "{} deleted",
        CaptureJob::reference(cluster.platform(), &name)
    ))
}

/// What the deletion destroys.
fn describe_loss(job: &CaptureJob) -> String {
    let (name, status) = (job.name_any(), job.status.clone().unwrap_or_default());
    let size = status.size_bytes.and_then(|size| u64::try_from(size).ok());
    let of_size = size.map_or(String::new(), |size| format!(" of {}", bytes(size)));
    let until = status.retention_deadline.map(|deadline| deadline.0.to_string());
    match status.phase {
        Some(JobPhase::Completed) => format!(
            "{name}: its file{of_size} and its manifest, retained until {}",
            until.unwrap_or_else(|| "their deadline".into())
        ),
        Some(JobPhase::Failed) => format!("{name}: any packets that were stored before it failed"),
        Some(JobPhase::Expired) => format!("{name}: its record only; its file was deleted before"),
        _ => format!("{name}: it is still running; it is stopped, and its packets are lost"),
    }
}

fn confirmed(jobs: &[CaptureJob]) -> Result<bool, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            "deleting evidence needs a confirmation, and standard input is not a terminal",
        )
        .hint("give --yes to delete without a confirmation"));
    }
    eprintln!("This cannot be undone. To be deleted:");
    for job in jobs {
        eprintln!("  {}", describe_loss(job));
    }
    output::confirm("Delete?")
}

/// Waits until the object is removed: the operator has then deleted its Job, its file and its manifest.
async fn wait_until_deleted(client: &Client, namespace: &str, job: &CaptureJob) -> Result<(), Failure> {
    let api: Api<CaptureJob> = Api::namespaced(client.clone(), namespace);
    loop {
        let found = api
            .get_opt(&job.name_any())
            .await
            .map_err(|error| api_failure("cannot check whether it is deleted", namespace, &error))?;
        if found.is_none_or(|found| found.uid() != job.uid()) {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn deletion_timed_out(job: &CaptureJob) -> Failure {
    let name = job.name_any();
    Failure::new(format!("capture \"{name}\" is marked for deletion and still exists")).hint(format!(
        "the operator removes it after deleting its files from the store; see its conditions: trawlctl capture describe {name}"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_is_lost_is_said_for_every_phase() {
        let job = |status: serde_json::Value| -> CaptureJob {
            serde_json::from_value(json!({
                "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "metadata": {"name": "j"},
                "spec": {"tapRef": {"name": "t"}, "duration": "10s", "maxSize": "1Mi"}, "status": status,
            }))
            .expect("job")
        };
        let completed =
            json!({"phase": "Completed", "sizeBytes": 1536, "retentionDeadline": "2026-03-01T12:00:00Z"});
        assert_eq!(
            describe_loss(&job(completed)),
            "j: its file of 1.5 KiB and its manifest, retained until 2026-03-01T12:00:00Z"
        );
        for (phase, words) in [
            ("Pending", "still running"),
            ("Storing", "still running"),
            ("Failed", "packets that were stored"),
            ("Expired", "deleted before"),
        ] {
            assert!(
                describe_loss(&job(json!({"phase": phase}))).contains(words),
                "{phase}"
            );
        }
    }
}

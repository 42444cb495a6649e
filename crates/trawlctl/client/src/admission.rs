//! Retries changes that the API server could not have admitted, because it called an operator that is frozen or lost.
//! The API server itself never retries a webhook.

use std::sync::Once;
use std::time::Duration;

use backon::Retryable;
use tokio::time::Instant;
use trawl_kube::admission::AdmissionError;

/// Longer than Kubernetes needs to take the operator of a lost node out of its Service.
const RETRY_TIMEOUT: Duration = Duration::from_secs(75);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Makes a change, and repeats it while the webhook cannot be called. Nothing was stored then, so that is safe.
pub async fn retrying<T>(change: impl AsyncFn() -> kube::Result<T>) -> kube::Result<T> {
    let (deadline, warning) = (Instant::now() + RETRY_TIMEOUT, Once::new());
    let warn = || eprintln!("warning: an operator is unavailable; retrying for up to {RETRY_TIMEOUT:?}");
    (|| change())
        .retry(std::iter::repeat(RETRY_INTERVAL))
        .when(|error| is_unavailable(error) && Instant::now() < deadline)
        .notify(|_, _| warning.call_once(warn))
        .await
}

fn is_unavailable(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else {
        return false;
    };
    status.code == 500
        && matches!(
            AdmissionError::of(status),
            Some(AdmissionError::CallFailed { .. })
        )
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use kube::core::Status;

    use super::*;

    /// Whether the change succeeded, and after how many attempts.
    async fn attempts(message: &str, failures: u32) -> (bool, u32) {
        let made = Cell::new(0);
        let result = retrying(async || {
            made.set(made.get() + 1);
            if made.get() > failures {
                return Ok(());
            }
            Err(kube::Error::Api(
                Status::failure(message, "InternalError").with_code(500).boxed(),
            ))
        });
        (result.await.is_ok(), made.get())
    }

    #[tokio::test(start_paused = true)]
    async fn retries_only_unavailable_webhooks_and_not_for_ever() {
        let unavailable =
            "Internal error occurred: failed calling webhook \"capturejobs.mutate.trawl.cloud\"";
        assert_eq!(attempts(unavailable, 3).await, (true, 4));
        assert_eq!(attempts(unavailable, u32::MAX).await, (false, 301));
        assert_eq!(attempts("etcdserver: request timed out", 3).await, (false, 1));
    }
}

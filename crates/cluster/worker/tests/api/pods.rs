//! The addresses of pods, from the API server to a sensor's copy. The tests play the kubelet.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::Patch;
use trawl_api::names::WORKER_AUDIENCE;
use trawl_config::pods::capture_objects_name;
use trawl_pods::sync::{Cursor, PATH, Update};
use trawl_pods::{Owner, PodTable};

use crate::support::*;

struct Follower<'a> {
    worker: &'a Replica,
    token: &'a str,
    table: PodTable,
    cursor: Cursor,
    addresses: [String; 2],
}

impl Follower<'_> {
    fn owners(&self, time: Timestamp) -> [&str; 2] {
        self.addresses
            .each_ref()
            .map(|address| match self.table.owner(address.parse().unwrap(), time) {
                Owner::Pod(pod) => pod.name.as_str(),
                Owner::NoPod => "none",
                Owner::Unknown => "unknown",
            })
    }

    /// Polls until both addresses have this owner and the worker's problem has these words. Returns that time.
    async fn wait_for(&mut self, owner: &str, words: &str) -> Timestamp {
        let poll = async || {
            let response = self
                .worker
                .post(PATH, Some(self.token), json!(self.cursor).to_string())
                .await;
            let update: Update = response
                .unwrap()
                .error_for_status()
                .unwrap()
                .json()
                .await
                .unwrap();
            self.table.apply(&update);
            self.cursor = update.cursor;
            let now = Timestamp::now();
            (
                now,
                self.owners(now).map(String::from),
                update.problem.unwrap_or_default(),
            )
        };
        wait::until(owner, poll, |(_, owners, problem)| {
            *owners == [owner; 2] && problem.contains(words)
        })
        .await
        .0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reused_address_names_the_right_pod_once_pods_may_be_watched() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = Replica::start_with_pods(&site).await?;
    // The pods of an earlier run may still exist.
    let [low, high, ..] = std::process::id().to_le_bytes();
    let addresses = [
        format!("198.18.{high}.{low}"),
        format!("2001:db8::1{high}:1{low}"),
    ];
    let (pods, ips) = (
        site.api::<Pod>(),
        addresses.each_ref().map(|ip| json!({"ip": ip})),
    );
    let set_phase = async |name, phase: &str| {
        let status = json!({"status": {"phase": phase, "podIP": ips[0]["ip"], "podIPs": ips}});
        pods.patch_status(name, &Default::default(), &Patch::Merge(status))
            .await
    };
    let mut copy = Follower {
        worker: &worker,
        token: &sensor.token,
        table: PodTable::default(),
        cursor: Cursor::default(),
        addresses,
    };
    let denied = copy.wait_for("unknown", "forbidden").await;
    site.allow_watching_pods().await?;

    site.add_pod("first").await?;
    set_phase("first", "Running").await?;
    let first = copy.wait_for("first", "").await;
    set_phase("first", "Succeeded").await?;
    let between = copy.wait_for("none", "").await;
    site.add_pod("second").await?;
    set_phase("second", "Running").await?;
    let second = copy.wait_for("second", "").await;
    pods.delete("second", &Default::default()).await?;
    copy.wait_for("none", "").await;
    assert_eq!(
        [denied, first, between, second].map(|time| copy.owners(time)),
        ["unknown", "first", "none", "second"].map(|owner| [owner; 2])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn token_of_a_capture_gets_pods_and_nothing_else() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = Replica::start_with_pods(&site).await?;
    worker.push(&sensor, &sensor.alert(1)).await?;
    let cursor = json!(Cursor::default()).to_string();
    for (account, expected) in [
        (&*capture_objects_name("1"), StatusCode::OK),
        ("other", StatusCode::FORBIDDEN),
    ] {
        site.add_pod(account).await?;
        let token = site.token(account, WORKER_AUDIENCE, Some(account)).await?;
        assert_eq!(
            worker.post(PATH, Some(&token), &*cursor).await?.status(),
            expected
        );
        assert_eq!(worker.try_push(Some(&token), "").await?.0, StatusCode::FORBIDDEN);
    }
    assert_eq!(
        worker.post(PATH, None, &*cursor).await?.status(),
        StatusCode::UNAUTHORIZED
    );
    assert_eq!(
        worker.post(PATH, Some(&sensor.token), "{").await?.status(),
        StatusCode::BAD_REQUEST
    );
    let disabled = Replica::start(&site, "second", short_timers()).await?;
    assert_eq!(
        disabled.post(PATH, Some(&sensor.token), cursor).await?.status(),
        StatusCode::NOT_FOUND
    );
    Ok(())
}

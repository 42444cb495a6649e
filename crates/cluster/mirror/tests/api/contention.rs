//! Several PortMirrors for one device.

use jiff::Timestamp;
use trawl_api::PortMirror;
use trawl_testbed::tcp_proxy::{Link, TcpProxy};

use crate::support::*;

#[tokio::test]
async fn losers_make_no_device_call_and_take_over_in_turn() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.put_secret(site.switch.secret("core-switch", REST)).await?;
    site.activate(REST).await?;
    let connections = site.switch.device().connections;
    for (name, secret) in [("same-secret", "lab-switch"), ("same-address", "core-switch")] {
        site.apply(
            name,
            REST,
            json!({"sources": ["ether5"], "deviceRef": {"name": secret}}),
        )
        .await?;
        site.wait(name, Error, "DeviceConflict: the PortMirror span uses")
            .await?;
        assert_eq!(
            site.api::<PortMirror>().get(name).await?.metadata.finalizers,
            None
        );
    }
    site.delete(&["same-secret"]).await?;
    assert_eq!(site.switch.device().connections, connections);
    site.delete(&["span"]).await?;
    assert_eq!(
        site.wait("same-address", Active, "it mirrored nothing")
            .await?
            .observed_sources,
        ["ether5"]
    );
    site.end().await
}

#[tokio::test]
async fn interleaved_loser_with_the_same_secret_makes_no_device_call() -> Result<()> {
    let site = Site::new(&[], &[(DEVICE_TIMEOUT, 60)]).await?;
    // The first read hangs until the test breaks its connection.
    let proxy = TcpProxy::start(site.switch.ssh, Vec::new(), None).await;
    let mut secret = site.secret(SSH);
    let address = proxy.url().replace("https://", "");
    secret
        .string_data
        .get_or_insert_default()
        .insert("address".into(), address);
    site.put_secret(secret).await?;
    // SSH logs in once for each reconciliation that reaches the device.
    site.switch.device().fault = Some((Trigger::Read(0), Fault::Hang));
    site.apply("first", SSH, json!({})).await?;
    site.wait_for_device("the first read", |device| device.fault.is_none())
        .await;
    // Within one second the UID would decide.
    let created = Timestamp::now().as_second();
    wait::until_true("the next second", async || Timestamp::now().as_second() > created).await;
    site.apply("second", SSH, json!({"sources": ["ether5"]})).await?;
    site.wait("second", Error, "DeviceReachable=Unknown DeviceConflict")
        .await?;
    assert_eq!(
        site.api::<PortMirror>().get("second").await?.metadata.finalizers,
        None
    );
    proxy.set(Link::Down);
    site.wait("first", Error, "DeviceUnreachable").await?;
    proxy.set(Link::Up);
    site.wait("first", Active, "").await?;
    // The login that stalled, and its retry.
    assert_eq!(site.switch.device().logins, 2);
    site.delete(&["second"]).await?;
    site.end().await
}

#[tokio::test]
async fn one_of_two_interleaved_mirrors_writes() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    let mut other_address = site.switch.secret("core-switch", REST);
    other_address
        .string_data
        .get_or_insert_default()
        .insert("address".into(), format!("localhost:{}", site.switch.rest.port()));
    site.put_secret(other_address).await?;
    for _ in 0..5 {
        let other = json!({"sources": ["ether5", "ether6"], "deviceRef": {"name": "core-switch"}});
        tokio::try_join!(site.apply("a", REST, json!({})), site.apply("b", REST, other))?;
        let phases = async || {
            let mirrors = site.mirrors().await?.into_iter();
            anyhow::Ok(Vec::from_iter(mirrors.filter_map(|mirror| mirror.status?.phase)))
        };
        let phases = wait::until("a winner", phases, |phases| {
            matches!(phases.as_deref(), Ok([Active, Error] | [Error, Active]))
        })
        .await?;
        assert_eq!(site.switch.device().writes.len(), 3);
        site.delete(if phases[0] == Error {
            &["a", "b"]
        } else {
            &["b", "a"]
        })
        .await?;
        site.switch.device().writes.clear();
    }
    site.end().await
}

#[tokio::test]
async fn secret_that_leads_to_another_device_changes_neither() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(REST).await?;
    let other = StandIn::start(
        &Options::new(Profile::Crs328, &[]),
        &site.directory.path().join("other"),
    )
    .await?;
    site.put_secret(other.secret("lab-switch", REST)).await?;
    site.wait("span", Error, "points to a different device").await?;
    site.kubectl("delete portmirror span --wait=false").await?;
    site.wait("span", Error, "the deletion waits").await?;
    assert_eq!(other.device().writes, [""; 0]);
    site.put_secret(site.secret(REST)).await?;
    site.end().await
}

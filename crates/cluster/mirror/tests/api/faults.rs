//! Devices, ledgers and processes that fail.

use trawl_testbed::node::signal;

use crate::support::*;

#[tokio::test]
async fn unreachable_device_keeps_the_finalizer_until_it_recovers() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(SSH).await?;
    site.switch.device().quirks = vec![Quirk::Offline];
    site.kubectl("delete portmirror span --wait=false").await?;
    let status = site
        .wait(
            "span",
            Error,
            "MirrorConfigured=Unknown DeviceUnreachable: the deletion waits",
        )
        .await?;
    assert!(conditions(&status).contains("DeviceReachable=False"));
    assert_eq!(status.observed_sources, ["ether1", "ether2"]);
    site.switch.device().quirks.clear();
    site.end().await
}

#[tokio::test]
async fn deleted_secret_keeps_the_finalizer_until_it_is_back() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(REST).await?;
    site.kubectl("delete secret/lab-switch portmirror/span --wait=false")
        .await?;
    site.wait("span", Error, "reverted: the Secret lab-switch was not found")
        .await?;
    site.put_secret(site.secret(REST)).await?;
    site.end().await
}

#[tokio::test]
async fn kill_between_write_and_read_back_converges() -> Result<()> {
    let mut site = Site::new(&[], &[]).await?;
    site.switch.device().fault = Some((Trigger::AppliedWrite(2), Fault::Hang));
    site.apply("span", REST, json!({})).await?;
    site.wait_for_device("the last write", |device| device.fault.is_none())
        .await;
    site.kill();
    assert_eq!(site.ledger(), ["1 configure allowed"]);
    site.wait("span", trawl_api::MirrorPhase::Pending, "").await?;
    site.start("first", &[])?;
    site.wait("span", Active, "it mirrored nothing").await?;
    assert_eq!(site.ledger(), ["1 configure allowed", "1 configure succeeded"]);
    assert_eq!(site.switch.device().writes.len(), 3);
    site.end().await
}

#[tokio::test]
async fn half_written_mirror_is_reverted_after_kill_edit_and_deletion() -> Result<()> {
    let mut site = Site::new(&[], &[]).await?;
    site.switch.device().fault = Some((Trigger::AppliedWrite(1), Fault::Hang));
    site.apply("span", SSH, json!({})).await?;
    site.wait_for_device("the second write", |device| device.fault.is_none())
        .await;
    site.kill();
    site.apply("span", SSH, json!({"sources": ["ether5"], "target": "ether6"}))
        .await?;
    site.kubectl("delete portmirror span --wait=false").await?;
    site.start("first", &[])?;
    site.delete(&["span"]).await?;
    assert_eq!(
        site.ledger(),
        [
            "1 configure allowed",
            "1 configure failed",
            "2 revert allowed",
            "2 revert succeeded"
        ]
    );
    site.end().await
}

#[tokio::test]
async fn second_replica_finishes_the_change_of_a_frozen_leader() -> Result<()> {
    // The hanging write times out during the freeze, so the old leader wakes up with an outcome to record.
    let mut site = Site::with_timers(Timers::ShortLease, &[], &[(DEVICE_TIMEOUT, 5)]).await?;
    site.switch.device().fault = Some((Trigger::AppliedWrite(0), Fault::Hang));
    site.apply("span", REST, json!({})).await?;
    site.wait_for_device("the first write", |device| device.fault.is_none())
        .await;
    signal(site.replicas[0].id(), "STOP")?;
    site.start("second", &[])?;
    site.wait("span", Active, "").await?;
    signal(site.replicas[0].id(), "CONT")?;
    site.delete(&["span"]).await?;
    assert_eq!((site.switch.device().writes.len(), site.ledger().len()), (6, 6));
    site.end().await
}

#[tokio::test]
async fn failed_read_back_is_recorded_as_unknown_and_then_resolved() -> Result<()> {
    let site = Site::new(&[], &[(DEVICE_TIMEOUT, 3)]).await?;
    site.switch.device().fault = Some((Trigger::AppliedWrite(2), Fault::Hang));
    site.apply("span", REST, json!({})).await?;
    site.wait_for_device("the last write", |device| device.fault.is_none())
        .await;
    site.switch.device().quirks = vec![Quirk::Offline];
    let status = site
        .wait("span", Error, "MirrorConfigured=Unknown DeviceUnreachable")
        .await?;
    assert!(conditions(&status).contains("the last change may have been written"));
    site.switch.device().quirks.clear();
    site.wait("span", Active, "").await?;
    assert_eq!(
        site.ledger(),
        [
            "1 configure allowed",
            "1 configure failed",
            "1 configure succeeded"
        ]
    );
    site.end().await
}

#[tokio::test]
async fn nothing_is_written_while_the_ledger_is_unavailable() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    let hidden = site.directory.path().join("hidden");
    std::fs::rename(&site.sink.tls, &hidden)?;
    site.apply("span", REST, json!({})).await?;
    site.wait("span", Error, "MirrorConfigured=False AuditUnavailable")
        .await?;
    assert_eq!(site.switch.device().writes, [""; 0]);
    std::fs::rename(&hidden, &site.sink.tls)?;
    site.wait("span", Active, "").await?;
    site.end().await
}

#[tokio::test]
async fn accepted_writes_without_effect_are_not_active() -> Result<()> {
    let site = Site::new(&[Quirk::IgnoreWrites], &[]).await?;
    site.apply("span", SSH, json!({})).await?;
    site.wait("span", Degraded, "MirrorDrifted: the device mirrors nothing")
        .await?;
    site.end().await
}

#[tokio::test]
async fn mirror_that_could_write_nothing_is_deleted_at_once() -> Result<()> {
    let site = Site::new(&[Quirk::ReadOnly], &[]).await?;
    site.switch
        .device()
        .edit(PORT, "ether1", &[("mirror-egress", "true")]);
    site.apply("span", REST, json!({})).await?;
    assert_eq!(
        site.wait("span", Error, "False DeviceRefused")
            .await?
            .observed_sources,
        ["ether1"]
    );
    site.delete(&["span"]).await?;
    site.switch
        .device()
        .edit(PORT, "ether1", &[("mirror-egress", "false")]);
    site.end().await
}

#[tokio::test]
async fn unsupported_device_is_identified_and_not_written() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.switch
        .device()
        .edit(SWITCH, "switch1", &[("type", "MT7621")]);
    site.apply("span", REST, json!({})).await?;
    let status = site
        .wait("span", Error, "MirrorConfigured=False DeviceUnsupported")
        .await?;
    assert!(conditions(&status).contains("DeviceReachable=True") && status.device_identity.is_some());
    assert_eq!((site.switch.device().writes.len(), site.ledger().len()), (0, 0));
    site.end().await
}

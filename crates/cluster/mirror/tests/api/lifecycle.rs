//! Configuring, changing, repairing and reverting.

use trawl_api::MirrorDirection;

use crate::support::*;

#[tokio::test]
async fn each_change_has_intent_and_outcome_with_both_providers() -> Result<()> {
    for provider in [REST, SSH] {
        let site = Site::with_timers(Timers::Default, &[], &[]).await?;
        let status = site.activate(provider).await?;
        assert_eq!(status.observed_sources, ["ether1", "ether2"]);
        assert!(
            status
                .device_identity
                .is_some_and(|identity| identity.starts_with("CRS328"))
                && status.last_verified_time.is_some()
        );

        site.apply(
            "span",
            provider,
            json!({"sources": ["ether3"], "target": "ether1", "direction": "Egress"}),
        )
        .await?;
        let status = site.wait("span", Active, "DeviceReachable=True").await?;
        assert_eq!(
            status.observed_directions,
            [("ether3".into(), MirrorDirection::Egress)].into()
        );
        assert_eq!(status.observed_target.as_deref(), Some("ether1"));
        assert_eq!(
            site.switch.device().export(),
            ["switch1 mirror-target=ether1", "ether3 mirror-egress=true"]
        );

        site.delete(&["span"]).await?;
        assert_eq!(
            site.ledger(),
            [
                "1 configure allowed",
                "1 configure succeeded",
                "2 configure allowed",
                "2 configure succeeded",
                "3 revert allowed",
                "3 revert succeeded"
            ]
        );
        site.end().await?;
    }
    Ok(())
}

#[tokio::test]
async fn former_mirror_is_recorded_before_the_first_write() -> Result<()> {
    let site = Site::new(&[Quirk::ForeignMirror], &[(DEVICE_TIMEOUT, 4)]).await?;
    site.switch.device().fault = Some((Trigger::Write(0), Fault::Hang));
    site.apply("span", REST, json!({})).await?;
    site.wait_for_device("the first write", |device| !device.writes.is_empty())
        .await;
    let former = "ether3 (Both) to ether4";
    assert!(site.sink.records()[0].entry.message.contains(former));
    for kind in ["events", "portmirrors"] {
        assert!(
            site.kubectl(&format!("get {kind} -o json"))
                .await?
                .contains(former),
            "{kind}"
        );
    }
    site.wait(
        "span",
        Active,
        &format!("before this PortMirror it mirrored {former}"),
    )
    .await?;
    site.end().await
}

#[tokio::test]
async fn resync_repairs_drift_and_otherwise_writes_nothing() -> Result<()> {
    let site = Site::new(&[], &[(RESYNC, 1)]).await?;
    site.activate(SSH).await?;
    let (wanted, logins) = {
        let device = site.switch.device();
        (device.export(), device.logins)
    };
    site.wait_for_device("two resyncs", |device| device.logins > logins + 2)
        .await;
    assert_eq!((site.switch.device().writes.len(), site.ledger().len()), (3, 2));
    site.switch
        .device()
        .edit(PORT, "ether7", &[("mirror-ingress", "true")]);
    site.switch
        .device()
        .edit(PORT, "ether1", &[("mirror-egress", "false")]);
    site.wait_for_device("the repair", |device| device.export() == wanted)
        .await;
    site.wait_for_event("Warning MirrorDrifted core-switch").await?;

    site.switch.device().edit(SWITCH, "switch1", &[("rspan", "true")]);
    site.wait("span", Degraded, "RSPAN is on").await?;
    site.end().await
}

#[tokio::test]
async fn changed_secret_is_used_at_once() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(REST).await?;
    site.switch
        .device()
        .edit(SWITCH, "switch1", &[("mirror-target", "none")]);
    site.switch.device().keys.password += "-rotated";
    site.put_secret(site.secret(REST)).await?;
    site.wait_for_device("the repair", |device| device.routes().len() == 4)
        .await;
    site.end().await
}

#[tokio::test]
async fn target_in_the_bridge_is_a_warning() -> Result<()> {
    let site = Site::new(&[Quirk::TargetInBridge], &[]).await?;
    assert!(conditions(&site.activate(REST).await?).contains("warning: ether24 is still a member"));
    site.wait_for_event("Warning TargetPortMisconfigured ether24 is still a member")
        .await?;
    site.end().await
}

#[tokio::test]
async fn removed_finalizer_is_restored() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(REST).await?;
    site.kubectl(r#"patch portmirror span --type=merge -p '{"metadata": {"finalizers": null}}'"#)
        .await?;
    site.kubectl("wait portmirror span --for='jsonpath={.metadata.finalizers}'")
        .await?;
    site.end().await
}

#[tokio::test]
async fn only_the_listed_secrets_can_be_read() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.put_secret(site.switch.secret("trawl-store-operator", REST))
        .await?;
    site.apply(
        "span",
        REST,
        json!({"deviceRef": {"name": "trawl-store-operator"}}),
    )
    .await?;
    let status = site
        .wait("span", Error, "add its name to the Role trawl-mirror-devices")
        .await?;
    assert!(conditions(&status).contains("DeviceReachable=Unknown CredentialMissing"));
    site.delete(&["span"]).await?;
    assert_eq!(site.switch.device().connections, 0);
    site.end().await
}

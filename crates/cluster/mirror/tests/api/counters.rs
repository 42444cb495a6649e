//! The counters that are published around captures.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use trawl_lifecycle::mirror::counters::Series;

use crate::replica::SAMPLE_INTERVAL;
use crate::support::*;

/// What the published counters say of a capture that begins and ends around `during`.
async fn loss(site: &Site, during: impl FnOnce(&mut Device)) -> Result<String> {
    let start = Timestamp::now();
    during(&mut site.switch.device());
    let window = start..Timestamp::now();
    site.kubectl(&format!("annotate capturejobs --all --overwrite ended={start}"))
        .await?;
    let read = async || {
        let map: ConfigMap = site.api().get("trawl-mirror-counters").await?;
        let published = map.data.unwrap_or_default().remove("span");
        anyhow::Ok(serde_json::from_str::<Series>(&published.unwrap_or_default())?)
    };
    let series = wait::until("a sample after the window", read, |series| {
        series.as_ref().is_ok_and(|series| series.extends_beyond(&window))
    })
    .await?;
    Ok(series.loss(&window).to_string())
}

#[tokio::test]
async fn counters_tell_oversubscription_from_drift() -> Result<()> {
    let site = Site::new(&[], &[]).await?;
    site.activate(SSH).await?;
    site.kubectl("create configmap trawl-mirror-counters").await?;
    let create = async |sample| {
        site.kubectl(&format!(
            "create -f <(grep -v namespace: {DEPLOY}/samples/{sample}.yaml)"
        ))
        .await
    };
    create("networktap-mirror").await?;
    let reads = site.switch.device().reads;
    site.kubectl("annotate networktaps --all trawl.cloud/port-mirror=span")
        .await?;
    // A window needs a sample that ended at least a second before it.
    let samples = 2 + (2000 / SAMPLE_INTERVAL.as_millis()) as usize;
    site.wait_for_device("samples of two seconds", |device| device.reads >= reads + samples)
        .await;
    assert_eq!(
        site.kubectl("get configmap trawl-mirror-counters -o jsonpath={.data}")
            .await?,
        ""
    );

    create("capturejob-manual").await?;
    let oversubscribe = |device: &mut Device| {
        for (port, received, sent) in [
            ("ether1", 300, 200),
            ("ether2", 100, 400),
            ("ether3", 77, 77),
            ("ether24", 0, 600),
        ] {
            device.count_frames(port, received, sent);
        }
    };
    let text = loss(&site, oversubscribe).await?;
    assert!(text.contains("oversubscribed: 40 %"), "{text}");
    assert_eq!(site.switch.device().logins, 1);

    let drift = |device: &mut Device| {
        device.edit(SWITCH, "switch1", &[("mirror-target", "none")]);
        device.count_frames("ether1", 1000, 0);
    };
    let text = loss(&site, drift).await?;
    assert!(text.starts_with("not measured"), "{text}");
    assert_eq!(site.switch.device().routes().len(), 4);
    site.end().await
}

//! Muting from the command line and from the pages, against a real API server.

use kube::Api;
use kube::api::{Patch, PatchParams};
use reqwest::Method;
use trawl_api::NetworkTap;
use trawl_testbed::gateway::{Run, Site, kubeconfig_path};
use trawl_testbed::ui::TestUi;

use crate::objects::{ask, create, tap};

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_mutes_are_all_stored_and_survive_an_apply() {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    let taps = Api::<NetworkTap>::namespaced(site.admin.clone(), &site.namespace);
    let count = async || taps.get("north-south").await.expect("tap").mutes().len();
    let run = async |words: &str| ask(&site, &Vec::from_iter(words.split(' '))).await;

    let dry = run("tap mute north-south 7 --reason a --dry-run").await;
    assert!(
        dry.out.contains("- ruleID: 7") && dry.err.contains("it is unknown how many"),
        "{dry:?}"
    );
    assert_eq!(count().await, 0);

    let done = tokio::join!(
        run("tap mute north-south 7 --reason a"),
        run("tap mute north-south 7 --reason <b> --network 10.0.0.0/8 --duration forever"),
        run("tap mute north-south 8 --reason é"),
    );
    assert_eq!([done.0.code, done.1.code, done.2.code], [0; 3], "{done:?}");
    let gitops = PatchParams::apply("gitops").force();
    taps.patch("north-south", &gitops, &Patch::Apply(tap()))
        .await
        .expect("apply");
    assert_eq!(count().await, 3);
    let described = run("tap describe north-south").await;
    for words in ["rule 7 for 10.0.0.0/8 without expiry: <b>", "have not confirmed"] {
        assert!(described.out.contains(words), "{described:?}");
    }

    for (scope, code) in [("7", 0), ("7", 1), ("8", 0), ("7 --network 10.0.0.0/8", 0)] {
        let done = run(&format!("tap unmute north-south {scope}")).await;
        assert_eq!(done.code, code, "{done:?}");
    }
    assert_eq!(count().await, 0);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_open_a_shared_alert_and_mute_only_on_post() -> anyhow::Result<()> {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    let (mut command, id) = (crate::trawlctl(), "ab".repeat(16));
    command.env("KUBECONFIG", kubeconfig_path()).args([
        "-n",
        &site.namespace,
        "ui",
        "--no-browser",
        "--open",
        &id,
    ]);
    let mut ui = TestUi::start(command).await?;
    assert!(
        ui.base_url.as_str().ends_with(&format!("/record?id={id}")),
        "{}",
        ui.base_url
    );
    ui.base_url = ui.base_url.join(".")?;

    let form = "tap=north-south&rule=7&network=10.0.0.5&reason=our+%3Cscanner%3E&duration=1h";
    let preview = ui.page(&format!("mute?{form}")).await?;
    assert!(preview.contains("It is unknown how many"), "{preview}");
    assert!(ui.page("mutes").await?.contains("has no mutes"));
    for (route, body, status, words) in [
        ("mute", form.replace('+', "%0A"), 422, "has no mutes"),
        ("mute", form.into(), 303, "our &lt;scanner&gt;"),
        (&format!("unmute?{form}"), String::new(), 303, "has no mutes"),
    ] {
        assert_eq!(
            ui.request(Method::POST, route).body(body).send().await?.status(),
            status
        );
        let read = async || ui.page("mutes").await.expect("page");
        trawl_fixtures::wait::until(words, read, |page| page.contains(words)).await;
    }
    site.end().await;
    Ok(())
}

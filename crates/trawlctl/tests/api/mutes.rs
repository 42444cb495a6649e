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

    let replace = "tap mute north-south 7 --network 10.*.*.* --reason mine --duration 10s";
    let refused = run(replace).await;
    assert!(
        refused.code == 2 && refused.err.contains("without expiry: <b>") && refused.err.contains("--yes"),
        "{refused:?}"
    );
    assert!(run("tap describe north-south").await.out.contains("<b>"));
    assert_eq!(run(&format!("{replace} --yes")).await.code, 0);
    assert_eq!(
        run("tap mute north-south 7 --network 10.0.0.0/8 --reason mine")
            .await
            .code,
        0
    );
    assert_eq!(
        run("tap mute north-south 9 --network 192.0.2.22/8 --reason a")
            .await
            .code,
        2
    );

    // The second command leaves rule 7 muted for some of its hosts, and the fourth is a repetition.
    for (scope, code) in [
        ("7", 0),
        ("7", 1),
        ("8", 0),
        ("8", 0),
        ("7 --network 10.0.0.0/8", 0),
    ] {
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
        ("mute", form.into(), 303, "our &lt;scanner&gt;"),
        ("mute", form.replace("our", "my"), 422, "our &lt;scanner&gt;"),
        (
            &format!("unmute?{form}&confirmed=earlier"),
            String::new(),
            422,
            "our &lt;scanner&gt;",
        ),
        (&format!("unmute?{form}"), String::new(), 303, "has no mutes"),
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

#[tokio::test(flavor = "multi_thread")]
async fn form_replaces_a_mute_only_after_showing_it() -> anyhow::Result<()> {
    let (site, mut tap) = (Site::new(Run::Library).await, tap());
    tap["metadata"]["annotations"] =
        serde_json::json!({"trawl.cloud/muted-by": r#"{"rule 7 for all hosts":"bob"}"#});
    tap["spec"]["analyzers"]["suricata"]["mutes"] = serde_json::json!([{"ruleID": 7, "reason": "scanner"}]);
    create::<NetworkTap>(&site, tap).await;
    let mut command = crate::trawlctl();
    command
        .env("KUBECONFIG", kubeconfig_path())
        .args(["-n", &site.namespace, "ui", "--no-browser"]);
    let ui = TestUi::start(command).await?;
    let post = async |body: String| ui.request(Method::POST, "mute").body(body).send().await;

    let form = "tap=north-south&rule=7&reason=scanner&duration=forever";
    assert!(ui.page("mutes").await?.contains("duration=forever\">Change<"));
    assert_eq!(post(form.into()).await?.status(), 303, "it changes nothing");
    let form = form.replace("forever", "10h");
    let question = post(form.clone()).await?.text().await?;
    assert!(
        question.contains("without expiry: scanner (by bob)") && question.contains(">Replace<"),
        "{question}"
    );
    assert!(ui.page("mutes").await?.contains("no expiry"));

    let version = question
        .split("name=\"confirmed\" value=\"")
        .nth(1)
        .and_then(|rest| rest.split('"').next());
    let replaced = post(format!("{form}&confirmed={}", version.expect("version"))).await?;
    let result = ui.page(replaced.headers()["location"].to_str()?).await?;
    assert!(
        result.contains("mutes rule 7 for all hosts.") && !result.contains("no expiry"),
        "{result}"
    );
    site.end().await;
    Ok(())
}

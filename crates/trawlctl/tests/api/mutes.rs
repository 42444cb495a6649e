//! `tap mute` and `tap unmute` against a real API server.

use kube::Api;
use kube::api::{Patch, PatchParams};
use trawl_api::NetworkTap;
use trawl_testbed::gateway::{Run, Site};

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

//! Downloads of a capture that has failed its verification.

use serde_json::json;
use trawl_fixtures::capture::pcapng;
use trawl_testbed::command;
use trawl_testbed::gateway::{Run, Site};

use crate::{download, token_file};

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_gets_an_unverified_file() {
    let site = Site::new(Run::Library).await;
    site.analyst("ana").await;
    site.analyst("carol").await;
    site.may_adopt("carol").await;
    let uid = site.ready("changed", &pcapng(10)).await;
    std::fs::write(site.object_path(&uid), pcapng(9)).expect("object");
    let status = json!({"phase": "Failed", "artifact": null, "sha256": null, "conditions": null});
    site.status("changed", status).await;
    let run = async |user, file, flags: &[&str]| {
        let (exec, _) = token_file(&site, user).await;
        let output = site.dir.path().join(file);
        let mut command = download(&site, &site.gateway.url(), "changed", &output, &exec);
        command.args(flags);
        let done = command::run(command).await;
        let has_manifest = output.with_added_extension("manifest.json").exists();
        (done, std::fs::read(output).ok(), has_manifest)
    };

    for (user, flags, words) in [
        ("carol", &[][..], "--unverified"),
        ("ana", &["--unverified"], "capturejobs/adopt"),
    ] {
        let (done, file, has_manifest) = run(user, "a.pcapng", flags).await;
        assert!(done.code == 1 && done.err.contains(words), "{done:?}");
        assert_eq!((file, has_manifest), (None, false));
    }
    for (file, is_manifest_stored) in [("a.pcapng", true), ("b.pcapng", false)] {
        if !is_manifest_stored {
            std::fs::remove_file(site.object_path(&uid).with_file_name("manifest.json")).expect("manifest");
        }
        let (done, file, has_manifest) = run("carol", file, &["--unverified"]).await;
        assert!(done.code == 3 && done.out.contains("UNVERIFIED"), "{done:?}");
        assert!(
            !format!("{}{}", done.out, done.err).contains(" verified"),
            "{done:?}"
        );
        assert_eq!((file, has_manifest), (Some(pcapng(9)), is_manifest_stored));
    }
    let reasons = Vec::from_iter(
        site.gateway
            .sink
            .records()
            .into_iter()
            .map(|record| record.entry.reason),
    );
    assert_eq!(reasons, ["Forbidden", "Unverified", "Unverified", "Unverified"]);
    site.end().await;
}

//! Overlays that must not be unpacked.

use std::fs;

use trawl_fixtures::oci;

use crate::support::Fixture;

#[tokio::test]
async fn hostile_archives_are_refused_with_the_reason() {
    for (script, problem) in [
        (
            "tar -cPf x --transform 's|.*|../../escaped|' upstream/a",
            "leads out",
        ),
        (
            "tar -cPf x --transform \"s|.*|$PWD/escaped|\" upstream/a",
            "leads out",
        ),
        ("ln -s .. l; tar -cf x l", "is a link"),
        ("touch k; ln k l; tar -cf x k l", "is a link"),
        ("mkfifo l; tar -cf x l", "special file"),
        ("truncate -s 2M l; tar -czf x l", "larger than 1 MiB"),
        (
            "mkdir l; seq -f l/%g 10001 | xargs touch; tar -czf x l",
            "more than 10000 files",
        ),
        (
            "tar -czf x --transform \"s|.*|$(seq -s_ 20000)|\" upstream/a",
            "not a valid tar",
        ),
        ("seq 9999 >l; tar -c l | head -c 2000 >x", "truncated"),
        ("seq 999 >x", "not a valid tar"),
    ] {
        let mut f = Fixture::new();
        f.shell(script);
        let layer = oci::add_blob(&f.path("layout"), &fs::read(f.path("x")).unwrap());
        f.set_overlay(&oci::add_manifest(&f.path("layout"), vec![layer]));
        f.expect(&mut f.open(), "a=1 b=1", problem).await;
        assert!(!f.path("escaped").exists());
    }
}

#[tokio::test]
async fn changed_blob_is_refused() {
    let mut f = Fixture::new();
    f.set_overlay(&oci::add_files(&f.path("layout"), &[("c", "site")]));
    f.shell("sed -i s/^site/evil/ layout/blobs/sha256/*");
    f.expect(&mut f.open(), "a=1 b=1", "SHA-256").await;
}

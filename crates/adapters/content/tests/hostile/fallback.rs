//! Which content is current.

use std::time::{Duration, Instant};

use trawl_config::analyzers::Upstream;
use trawl_content::CURRENT;
use trawl_fixtures::oci;

use crate::support::Fixture;

fn with_overlay(files: &[(&str, &str)]) -> Fixture {
    let mut f = Fixture::new();
    f.set_overlay(&oci::add_files(&f.path("layout"), files));
    f
}

#[tokio::test]
async fn overlay_wins_file_by_file_and_unchanged_content_is_checked_once() {
    let f = with_overlay(&[("b", "site"), ("c/d", "site")]);
    let mut content = f.open();
    for _ in 0..2 {
        f.expect(&mut content, "a=1 b=site c/d=site", "").await;
    }
    assert!(content.is_complete() && f.checks.get() == 1);
}

#[tokio::test]
async fn refused_overlay_falls_back_to_upstream_and_says_so() {
    for (file, problem) in [
        ("c", "broken"),
        ("a/c", "a file and a directory"),
        ("../c", "leads out"),
    ] {
        let f = with_overlay(&[(file, "broken")]);
        let mut content = f.open();
        for _ in 0..3 {
            f.expect(&mut content, "a=1 b=1", problem).await;
        }
        assert!(!content.is_complete() && f.checks.get() <= 2);
    }
}

#[tokio::test]
async fn last_good_upstream_stays_with_its_time_until_the_source_recovers() {
    let f = with_overlay(&[("b", "site")]);
    let mut content = f.open();
    f.expect(&mut content, "a=1 b=site", "").await;
    let good = content.current().cloned();
    for (damage, problem) in [
        ("printf broken >upstream/a", "broken"),
        ("ln -sf /etc/passwd upstream/a", "is a link"),
        ("rm upstream/*", "no file"),
    ] {
        f.shell(damage);
        f.expect(&mut content, "a=1 b=site", problem).await;
        assert_eq!(content.current(), good.as_ref());
    }
    f.shell("printf 2 >upstream/a");
    f.expect(&mut content, "a=2 b=site", "").await;
    assert_eq!(f.shell("ls -d state/*/ | wc -l"), "2", "other layers are deleted");
}

#[tokio::test]
async fn new_pod_restores_the_last_good_content_unless_it_is_damaged() {
    let f = with_overlay(&[("b", "site")]);
    f.expect(&mut f.open(), "a=1 b=site", "").await;
    let good = f.open().current().cloned().unwrap();
    f.shell("rm -r config upstream layout");
    f.open().restore().unwrap();
    assert_eq!(
        (f.listing(CURRENT).as_str(), f.open().current(), f.checks.get()),
        ("a=1 b=site", Some(&good), 1)
    );
    f.shell("rm -r config");
    f.open().recheck().await;
    assert_eq!((f.open().current(), f.checks.get()), (Some(&good), 2));
    f.shell("rm -r config; truncate -s 0 state/*/a");
    f.open().restore().unwrap();
    assert_eq!(f.open().current(), None);
}

#[tokio::test]
async fn first_suricata_update_sees_the_files_of_the_overlay() {
    let mut f = with_overlay(&[("disable", "1")]);
    f.sources.upstream = Some(Upstream::SuricataUpdate {
        arguments: Vec::new(),
    });
    f.expect(&mut f.open(), "disable=1 updated=disable=1", "").await;
}

#[tokio::test]
async fn refused_content_is_checked_again_after_an_hour() {
    let f = with_overlay(&[("c", "broken")]);
    let mut content = f.open();
    for _ in 0..70 {
        f.expect(&mut content, "a=1 b=1", "broken").await;
    }
    assert_eq!(f.checks.get(), 3);
}

#[tokio::test]
async fn refused_upstream_is_fetched_again_after_ten_minutes() {
    let mut f = Fixture::new();
    f.sources.settings.refresh_seconds = 6 * 3600;
    f.shell("printf broken >upstream/a");
    let (mut content, start) = (f.open(), Instant::now());
    assert!(content.refresh(start).await.should_retry);
    for (text, minutes, files) in [(2, 9, ""), (2, 10, "a=2 b=1"), (3, 30, "a=2 b=1")] {
        f.shell(&format!("printf {text} >upstream/a"));
        let refresh = content.refresh(start + Duration::from_secs(60 * minutes)).await;
        assert_eq!(
            (f.listing(CURRENT).as_str(), refresh.should_retry),
            (files, files.is_empty())
        );
    }
}

//! 10,000 captures and 64 taps. `dev/test ui-load` runs this with a release build in `TRAWLCTL`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::ensure;
use futures::{StreamExt, TryStreamExt, stream};
use trawl_testbed::cluster::var;
use trawl_testbed::command::isolated;

use super::*;

const CAPTURES: usize = 10_000;
const CAPTURES_ON_PAGE: usize = 25;
const TAPS: usize = 64;
const MINUTES: usize = 60;
/// The first minutes, in which memory rises in a few steps of 2 MiB.
const WARM_UP: usize = 30;
/// Such steps come from the allocator and can also come later, by chance. A leak rises steadily, or in more steps.
const LATE_STEPS: usize = 1;
const MAX_STEP_KIB: u64 = 3 * 1024;

async fn start_release(site: &Site) -> Result<TestUi> {
    let mut command = isolated(&var("TRAWLCTL")?);
    command
        .env("KUBECONFIG", kubeconfig_path())
        .args(["-n", &site.namespace, "ui", "--no-browser"]);
    TestUi::start(command).await
}

async fn send_report(site: &Site, number: usize) {
    let now = Timestamp::now();
    status::<NetworkTap>(
        site,
        &format!("tap-{number}"),
        report(now, now.as_second() * 1000, Some(0)),
    )
    .await;
}

fn median<T: Ord + Copy>(values: &[T]) -> T {
    let mut values = values.to_vec();
    values.sort();
    values[values.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes an hour"]
async fn pages_are_complete_and_memory_stays_flat() -> Result<()> {
    let site = Site::new(Run::Library).await;
    let jobs = site.jobs();
    let created = stream::iter(0..CAPTURES).map(|number| create_stored_job(&jobs, number));
    created.buffer_unordered(32).try_collect::<()>().await?;
    create::<CapturePolicy>(&site, policy()).await;
    for number in 0..TAPS {
        let mut tap = tap();
        tap["metadata"]["name"] = format!("tap-{number}").into();
        create::<NetworkTap>(&site, tap).await;
        send_report(&site, number).await;
    }
    time_first_pages(&site).await?;
    let memory = measure_memory(&site).await?;
    let (early, late) = (
        median(&memory[WARM_UP..WARM_UP + 10]),
        median(&memory[MINUTES - 10..]),
    );
    let steps = largest_steps(&memory[WARM_UP..]);
    println!(
        "memory: {early} KiB after the warm-up, {late} KiB at the end, {steps} KiB in the largest steps"
    );
    ensure!(late <= early + early / 50 + steps, "memory grows");
    Ok(())
}

/// KiB by which memory rose in its [`LATE_STEPS`] largest steps, each counted up to [`MAX_STEP_KIB`].
fn largest_steps(memory: &[u64]) -> u64 {
    let rise = |pair: &[u64]| pair[1].saturating_sub(pair[0]).min(MAX_STEP_KIB);
    let mut rises: Vec<u64> = memory.windows(2).map(rise).collect();
    rises.sort_unstable();
    rises.iter().rev().take(LATE_STEPS).sum()
}

/// Checks that both first pages are complete, and prints their times from the start of the process.
async fn time_first_pages(site: &Site) -> Result<()> {
    for (page, part, count) in [
        ("", r#"class="tap""#, TAPS),
        ("captures", "alice@example.org", CAPTURES_ON_PAGE),
    ] {
        let mut times = Vec::new();
        for _ in 0..5 {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let started = Instant::now();
            let text = start_release(site).await?.page(page).await?;
            times.push(started.elapsed());
            ensure!(
                text.matches(part).count() == count && !text.contains("Loading"),
                "{text}"
            );
        }
        println!("first page /{page}: median {:.2?} of {times:.2?}", median(&times));
    }
    Ok(())
}

/// KiB after each minute in which all pages are open. Each second, eight taps report and a capture replaces the oldest.
async fn measure_memory(site: &Site) -> Result<Vec<u64>> {
    let (started, ui, updates) = (
        Instant::now(),
        start_release(site).await?,
        Arc::new(AtomicU64::new(0)),
    );
    let pages = format!("Page 1 of {}", CAPTURES / CAPTURES_ON_PAGE);
    ui.live("captures").await?.until(&[&pages], &["so far"]).await?;
    println!("all captures are loaded after {:.1?}", started.elapsed());
    for page in [
        "",
        "captures",
        "captures?q=alice+443",
        "policies",
        "health",
        "capture?name=stored-9999",
    ] {
        let (mut page, updates) = (ui.live(page).await?, updates.clone());
        tokio::spawn(async move {
            while page.next().await.is_ok() {
                updates.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    let (mut memory, mut seconds) = (Vec::new(), tokio::time::interval(Duration::from_secs(1)));
    for second in 0..MINUTES * 60 {
        seconds.tick().await;
        for number in 0..8 {
            send_report(site, (second * 8 + number) % TAPS).await;
        }
        let decisions =
            json!({"matched": second, "notMatched": 0, "duplicate": 0, "rateLimited": 0, "failed": 0});
        status::<CapturePolicy>(site, "on-alert", json!({"decisions": decisions})).await;
        create_stored_job(&site.jobs(), CAPTURES + second).await?;
        site.jobs()
            .delete(&format!("stored-{second}"), &Default::default())
            .await?;
        if second % 60 == 59 {
            // A tab that is opened and closed.
            let (asked, page) = (
                Instant::now(),
                format!("captures?q=stored-{}", CAPTURES + second - 10),
            );
            ui.live(&page).await?.next().await?;
            let (updates, kib) = (updates.swap(0, Ordering::Relaxed), ui.memory()?);
            println!(
                "minute {}: {kib} KiB, {updates} updates, a search in {:.0?}",
                second / 60 + 1,
                asked.elapsed()
            );
            ensure!(updates >= 60, "the pages are not live");
            memory.push(kib);
        }
    }
    Ok(memory)
}

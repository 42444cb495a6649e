//! Transcripts of a file, in the terminal and as a page. The file has two flows; the response to the trigger is chunked,
//! compressed and hostile, and the other flow has a gap.

use std::process::Stdio;

use anyhow::Result;
use reqwest::Method;
use tokio::io::AsyncWriteExt;
use trawl_fixtures::capture::{manifest, signed_json};
use trawl_testbed::ui::TestUi;

use super::*;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/files/http.pcapng");
const BODY: &str = "</pre><script>alert(1)</script>\n\x1b[2J\u{202e}txt.exe\n# gap: forged\n";

async fn follow(args: &[&str]) -> Finished {
    call(&[&["capture", "follow", FILE], args].concat()).await
}

async fn show(file: &str) -> Result<TestUi> {
    let mut command = trawlctl();
    command.args(["ui", "--no-browser", file]);
    let ui = TestUi::start(command).await?;
    ui.live("").await?.until(&["transcript?flow=tcp"], &[]).await?;
    Ok(ui)
}

#[tokio::test]
async fn prints_the_flow_of_the_trigger_as_harmless_text() {
    let done = follow(&[]).await;
    assert_eq!((done.code, done.err.as_str()), (0, ""));
    for words in [
        "\n>  GET /?q=credit+union HTTP/1.1\n",
        "HTTP body 1, unchunked, labelled as gzip",
        "\n<  ·[2J\\u{202e}txt.exe\n<  # gap: forged\n",
    ] {
        assert!(done.out.contains(words), "{words}: {}", done.out);
    }
    assert!(follow(&["--hex", "--as-sent"]).await.out.contains("1f 8b"));
}

#[tokio::test]
async fn extracts_a_body_from_a_pipe() -> Result<()> {
    let mut child = tokio::process::Command::from(trawlctl())
        .args(["capture", "follow", "-", "--body", "1"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    child
        .stdin
        .take()
        .expect("piped")
        .write_all(&fs::read(FILE)?)
        .await?;
    let done = child.wait_with_output().await?;
    assert_eq!((done.status.code(), &done.stdout[..]), (Some(0), BODY.as_bytes()));
    Ok(())
}

#[tokio::test]
async fn names_the_cause_when_bytes_cannot_be_had() {
    for (args, code, out, words) in [
        (
            &["--flow", "192.0.2.7:40001", "--raw", "client"][..],
            1,
            "onethree",
            "lacks 3 bytes",
        ),
        (
            &["--flow", "192.0.2.7:40001", "--raw", "client"][..],
            1,
            "onethree",
            "the file ends before the client closed",
        ),
        (&["--body", "2"], 1, "", "the connection has 1"),
        (&["--flow", "udp"], 1, "", "has no packet of the flow udp"),
        (
            &["--flow", "40001", "--raw", "client"],
            1,
            "onethree",
            "lacks 3 bytes",
        ),
        (&["--flow", "port 65536"], 2, "", "--flow: expected"),
    ] {
        let done = follow(args).await;
        assert!(
            done.code == code && done.out == out && done.err.contains(words),
            "{done:?}"
        );
    }
}

#[tokio::test]
async fn page_shows_payload_as_text() -> Result<()> {
    let ui = show(FILE).await?;
    let page = ui.page("transcript").await?;
    assert!(
        page.contains("union HTTP/1.1")
            && !page.contains("<mark")
            && page.contains("&lt;/pre&gt;&lt;script&gt;"),
        "{page}"
    );
    assert!(!page.contains("<script") && !page.contains(['\x1b', '\u{202e}']));
    let saved = ui.request(Method::GET, "body?body=1").send().await?;
    let headers = ["content-type", "content-disposition", "x-content-type-options"]
        .map(|name| saved.headers()[name].clone());
    assert_eq!(
        headers,
        [
            "application/octet-stream",
            "attachment; filename*=UTF-8''body-1.bin",
            "nosniff"
        ]
    );
    assert_eq!(saved.text().await?, BODY);
    assert_eq!(ui.request(Method::GET, "body?body=2").send().await?.status(), 422);
    let other = ui.page("transcript?flow=192.0.2.7:40001&hex=true").await?;
    assert!(
        other.contains("lacks 3 bytes") && other.contains("6f 6e 65") && !other.contains("<mark"),
        "{other}"
    );
    Ok(())
}

#[tokio::test]
async fn page_of_a_file_leads_to_all_of_its_flows() -> Result<()> {
    let ui = show(FILE).await?;
    assert!(
        ui.page("")
            .await?
            .contains(r#"href="transcript?list=true">All flows"#)
    );
    assert!(
        ui.page("transcript?list=true")
            .await?
            .contains("2 flows, the largest first")
    );
    assert!(
        ui.page("transcript?name=&list=true&q=40001")
            .await?
            .contains("1 of 2 flows")
    );
    Ok(())
}

#[tokio::test]
async fn wrong_address_gets_a_page_that_names_the_cause() -> Result<()> {
    let ui = show(FILE).await?;
    for (address, status, words) in [
        ("transcript?page=abc", 400, "page must be a whole number"),
        ("transcript?page=99999999999999999999", 400, "is too large"),
        ("transcript?hex=yes", 400, "must be true or false"),
        ("transcript?time=noon", 400, "must be a time"),
        ("body", 400, "missing field"),
        ("follow", 405, "belongs to a button"),
    ] {
        let response = ui.request(Method::GET, address).send().await?;
        assert_eq!(response.status(), status, "{address}");
        let page = response.text().await?;
        assert!(page.contains("<main") && page.contains(words), "{page}");
    }
    Ok(())
}

#[tokio::test]
async fn file_that_differs_from_its_manifest_shows_no_payload() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let path = format!("{}/x.pcapng", directory.path().display());
    fs::copy(FILE, &path)?;
    fs::write(
        format!("{path}.manifest.json"),
        signed_json(manifest("ns", "x", "uid", &pcapng(1))),
    )?;
    let done = call(&["capture", "follow", &path]).await;
    assert!(
        done.code == 1 && done.out.is_empty() && done.err.contains("differs from its manifest"),
        "{done:?}"
    );
    let ui = show(&path).await?;
    assert_eq!(ui.request(Method::GET, "body?body=1").send().await?.status(), 422);
    let page = ui.request(Method::GET, "transcript").send().await?.text().await?;
    assert!(
        page.contains("Verification failed") && !page.contains("union"),
        "{page}"
    );
    Ok(())
}

//! Attacks on the server of `trawlctl ui`, and files that are broken or contain HTML.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use trawl_artifact::manifest::{FilterExpansion, LeftOut, Manifest};
use trawl_fixtures::capture::{PUBLIC_KEY, manifest, signed_json};
use trawl_testbed::objects::wait_until;
use trawl_testbed::ui::TestUi;

use super::view::{START, block, frame, head, option, packet};
use super::*;

const HTML: &str = r#""'></title></pre><script>alert(1)</script><img src=x onerror=alert(1)>"#;
const OTHER_KEY: &str = "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=";

/// Writes `x.pcapng` and its signed manifest.
fn write(content: &[u8], change: impl FnOnce(&mut Manifest)) -> Result<(TempDir, PathBuf)> {
    let directory = TempDir::new()?;
    let (file, mut manifest) = (
        directory.path().join("x.pcapng"),
        manifest("ns", "x", "uid", content),
    );
    change(&mut manifest);
    fs::write(&file, content)?;
    fs::write(file.with_added_extension("manifest.json"), signed_json(manifest))?;
    Ok((directory, file))
}

async fn show(file: &Path, key: &str) -> Result<TestUi> {
    let mut command = trawlctl();
    command
        .args(["ui", "--no-browser", "--manifest-key", key])
        .arg(file);
    TestUi::start(command).await
}

async fn report(file: &Path, args: &[&str]) -> (Finished, Option<String>) {
    let output = file.with_file_name("report.html");
    let _ = fs::remove_file(&output);
    let mut command = trawlctl();
    command
        .args(["capture", "report"])
        .arg(file)
        .arg("-o")
        .arg(&output)
        .args(args);
    (run(command).await, fs::read_to_string(output).ok())
}

/// The response to a request that no library has corrected.
async fn raw(ui: &TestUi, target: &str, headers: &[&str]) -> Result<String> {
    let mut stream = TcpStream::connect(ui.link.authority()).await?;
    let headers = String::from_iter(headers.iter().map(|line| format!("{line}\r\n")));
    stream
        .write_all(format!("GET {target} HTTP/1.1\r\n{headers}Connection: close\r\n\r\n").as_bytes())
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

#[tokio::test]
async fn refuses_other_hosts_other_sites_and_requests_without_the_secret() -> Result<()> {
    let (_directory, file) = write(&pcapng(10), |_| {})?;
    let (ui, other) = (show(&file, PUBLIC_KEY).await?, show(&file, PUBLIC_KEY).await?);
    let (own, port, page) = (
        ui.link.authority(),
        ui.link.port().unwrap_or(0),
        ui.base_url.path(),
    );
    let (host, cookie) = (&format!("Host: {own}"), &format!("Cookie: {}", ui.cookie()));
    let login = &format!("/?{}", ui.link.query().unwrap_or_default());
    let allowed = raw(&ui, page, &[host, cookie, &format!("Origin: http://{own}")]).await?;
    assert!(
        allowed.starts_with("HTTP/1.1 200") && allowed.contains("sensor-1"),
        "{allowed}"
    );
    for words in [
        "default-src 'none'",
        "frame-ancestors 'none'",
        "no-store",
        "nosniff",
    ] {
        assert!(allowed.contains(words), "{words}");
    }
    assert!(
        ui.set_cookie
            .ends_with(&format!("; Path={page}; HttpOnly; SameSite=Strict"))
            && page != other.base_url.path()
    );

    let rebound = &format!("Host: attacker.example:{port}");
    let attacks: &[(&str, &[&str])] = &[
        (page, &[host]),
        ("/", &[host]),
        (page, &[host, "Accept: text/event-stream"]),
        (&format!("{page}report"), &[host]),
        (page, &[host, "Cookie: trawl-session="]),
        (page, &[host, &format!("Cookie: {}", other.cookie())]),
        ("/?secret=", &[host]),
        (&format!("/?{}", other.link.query().unwrap_or_default()), &[host]),
        (page, &[cookie]),
        (page, &[rebound, cookie]),
        (
            page,
            &[
                rebound,
                cookie,
                &format!("Origin: http://attacker.example:{port}"),
            ],
        ),
        (login, &[rebound]),
        (page, &[host, rebound, cookie]),
        (
            page,
            &[&format!("Host: 127.0.0.1.attacker.example:{port}"), cookie],
        ),
        (page, &["Host: 127.0.0.1:1", cookie]),
        (&format!("http://attacker.example{page}"), &[host, cookie]),
        (page, &[host, cookie, "Origin: https://attacker.example"]),
        (page, &[host, cookie, "Origin: http://127.0.0.1:1"]),
        (page, &[host, cookie, "Origin: null"]),
        (page, &[host, cookie, "Sec-Fetch-Site: cross-site"]),
        (page, &[host, cookie, "Sec-Fetch-Site: same-site"]),
    ];
    for (target, headers) in attacks {
        let response = raw(&ui, target, headers).await?;
        assert!(
            response.starts_with("HTTP/1.1 403"),
            "{target} {headers:?}: {response}"
        );
        assert!(
            !response.contains("sensor-1") && !response.contains(page),
            "{response}"
        );
    }
    for escape in [
        "../../../etc/passwd",
        "..%2f..%2f..%2fetc%2fpasswd",
        "%2e%2e/%2e%2e/etc/passwd",
        "/etc/passwd",
        "x.pcapng",
        "style.css/../../etc/passwd",
    ] {
        let response = raw(&ui, &format!("{page}{escape}"), &[host, cookie]).await?;
        assert!(response.starts_with("HTTP/1.1 404"), "{escape}: {response}");
    }
    assert!(
        TcpStream::connect(("127.0.0.2", port)).await.is_err(),
        "it listens on 127.0.0.1 alone"
    );
    Ok(())
}

#[tokio::test]
async fn browser_link_has_no_secret_and_admits_its_user_once() -> Result<()> {
    let (directory, file) = write(&pcapng(10), |_| {})?;
    let browser = directory.path().join("browser");
    let script = format!(
        "printf '#!/bin/sh\\necho \"$1\" >\"$0.link\"' >{}",
        browser.display()
    );
    // Written by another process: a file that this one has open while another test forks cannot be executed.
    trawl_testbed::command::shell(&script).await?;
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o700))?;
    let mut command = trawlctl();
    command.arg("ui").arg(file).env("BROWSER", &browser);
    let mut ui = TestUi::start(command).await?;
    let read = async || Ok(fs::read_to_string(browser.with_extension("link"))?);
    let link = wait_until("the link", Duration::from_secs(30), read, |link| {
        link.ends_with('\n')
    })
    .await?;
    let mut live = ui.live("").await?;
    live.until(&["Signature not checked."], &["Verified."]).await?;
    assert_eq!(link.trim(), format!("http://{}/", ui.link.authority()));
    if rustix::process::geteuid().is_root() {
        let mut other_user = trawl_testbed::command::isolated("bash");
        let request =
            r#"exec 3<>"/dev/tcp/${0/://}"; printf 'GET / HTTP/1.0\r\nHost: %s\r\n\r\n' "$0" >&3; cat <&3"#;
        other_user
            .args(["-c", request, ui.link.authority()])
            .uid(65534)
            .current_dir("/");
        let done = run(other_user).await;
        assert!(done.out.contains("403 Forbidden"), "{done:?}");
    }
    for status in ["303", "403"] {
        let response = raw(&ui, link.trim(), &[&format!("Host: {}", ui.link.authority())]).await?;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
    }
    let pid = ui
        .child
        .id()
        .and_then(|id| Pid::from_raw(id as i32))
        .expect("it runs");
    kill_process(pid, Signal::INT)?;
    assert!(
        tokio::time::timeout(Duration::from_secs(10), ui.child.wait())
            .await??
            .success()
    );
    Ok(())
}

#[tokio::test]
async fn needs_the_secret_if_no_browser_has_started() -> Result<()> {
    let (_directory, file) = write(&pcapng(10), |_| {})?;
    let mut command = trawlctl();
    command.arg("ui").arg(file).env("BROWSER", "false");
    command.stderr(std::process::Stdio::piped());
    let mut ui = TestUi::start(command).await?;
    let mut lines = tokio::io::BufReader::new(ui.child.stderr.take().expect("a pipe")).lines();
    while !lines
        .next_line()
        .await?
        .expect("a warning")
        .contains("did not open")
    {}
    let response = raw(&ui, "/", &[&format!("Host: {}", ui.link.authority())]).await?;
    assert!(response.starts_with("HTTP/1.1 403"), "{response}");
    Ok(())
}

#[tokio::test]
async fn html_in_file_names_comments_packets_and_manifest_is_text() -> Result<()> {
    let payload = [&frame(0, false, 0)[..], HTML.as_bytes()].concat();
    let plain = packet(START, &payload, payload.len());
    let commented = block(
        6,
        &[&plain[8..plain.len() - 4], &option(1, HTML.as_bytes()), &[0; 4]].concat(),
    );
    let content = [head(&[HTML, &format!("trawl requester {HTML}")]), commented].concat();
    let (directory, file) = write(&content, |manifest| {
        (manifest.job.name, manifest.node, manifest.filter) = (HTML.into(), HTML.into(), Some(HTML.into()));
        manifest.expansion = Some(FilterExpansion {
            normalized: HTML.into(),
            vlan_tags: 0,
            later_fragments: false,
            ip6_extension_headers: false,
            tunnels: false,
            left_out: vec![LeftOut {
                layer: HTML.into(),
                reason: HTML.into(),
            }],
        });
    })?;
    let renamed = directory.path().join("<img src=x>\r\n\"x.pcapng");
    fs::rename(&file, &renamed)?;
    fs::rename(
        file.with_added_extension("manifest.json"),
        renamed.with_added_extension("manifest.json"),
    )?;
    let ui = show(&renamed, PUBLIC_KEY).await?;
    let pages = [
        ui.live("").await?.until(&["Verified."], &[]).await?,
        ui.page("").await?.replace(r#"<script src="live.js" defer>"#, ""),
        ui.page("report").await?,
        report(&renamed, &["--manifest-key", PUBLIC_KEY])
            .await
            .1
            .expect("report"),
    ];
    for page in pages {
        assert!(!page.contains("<script") && !page.contains("<img"), "{page}");
        assert!(page.matches("&lt;script&gt;alert(1)").count() >= 9, "{page}");
    }
    Ok(())
}

#[tokio::test]
async fn cut_file_is_explained_and_the_page_recovers() -> Result<()> {
    let whole = pcapng(100);
    let (_directory, file) = write(&whole, |_| {})?;
    fs::write(&file, &whole[..whole.len() - 30])?;
    let ui = show(&file, PUBLIC_KEY).await?;
    let mut page = ui.live("").await?;
    page.until(
        &["Verification failed.", "<dd>99</dd>", "or copy it again"],
        &["Verified.", r#"<dd><span class="badge good">"#],
    )
    .await?;
    fs::write(&file, &whole)?;
    page.until(&["Verified.", "<dd>100</dd>"], &["Verification failed."])
        .await?;
    fs::write(&file, "no capture")?;
    page.until(&["Name a pcapng or pcap file"], &["Verified."])
        .await?;
    fs::remove_file(&file)?;
    page.until(&["No such file"], &[]).await?;
    fs::write(&file, &whole)?;
    page.until(&["Verified."], &[]).await?;
    let alone = file.with_file_name("alone.pcapng");
    fs::write(&alone, &whole[..whole.len() - 30])?;
    let html = report(&alone, &[]).await.1.expect("report");
    assert!(
        html.contains("ends in the middle of a block") && html.contains("copy the file again"),
        "{html}"
    );
    let page = show(&file, OTHER_KEY).await?.page("").await?;
    assert!(
        page.contains("not trusted here") && !page.contains("Verified."),
        "{page}"
    );
    Ok(())
}

#[tokio::test]
async fn unknown_losses_are_never_a_plain_zero() -> Result<()> {
    type Change = fn(&mut Manifest);
    let cases: [(Change, &str); 3] = [
        (|manifest| manifest.loss_balance = None, "not known"),
        (
            |manifest| {
                manifest
                    .loss_balance
                    .iter_mut()
                    .for_each(|balance| balance.lost_nic = None);
            },
            "0 where measured",
        ),
        (
            |manifest| {
                manifest
                    .loss_balance
                    .iter_mut()
                    .for_each(|balance| (balance.lost_ring, balance.lost_nic) = (Some(7), None));
            },
            "at least 7",
        ),
    ];
    for (change, words) in cases {
        let (_directory, file) = write(&pcapng(10), change)?;
        let html = report(&file, &["--manifest-key", PUBLIC_KEY])
            .await
            .1
            .expect("report");
        let tile = html
            .split("Lost on the sensor")
            .nth(1)
            .and_then(|rest| rest.split("</dd>").next());
        assert!(
            tile.is_some_and(|tile| tile.contains(words) && !tile.contains("good")),
            "{words}: {tile:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn report_checks_signature_and_hash_and_needs_nothing_else() -> Result<()> {
    let content = pcapng(100);
    let (_directory, file) = write(&content, |_| {})?;
    let (done, html) = report(&file, &["--manifest-key", PUBLIC_KEY]).await;
    let (html, sha256) = (
        html.expect("report"),
        trawl_testbed::gateway::jobs::sha256(&content),
    );
    assert!(
        done.code == 0 && done.out.contains("signature verified"),
        "{done:?}"
    );
    assert!(
        [&sha256, "Verified.", PUBLIC_KEY, "<svg"]
            .iter()
            .all(|words| html.contains(words)),
        "{html}"
    );
    for reference in [
        "<script", "src=", "url(", "@import", "<form", "http://", "https://",
    ] {
        assert!(!html.contains(reference), "{reference}");
    }
    assert_eq!(
        html.matches("href=").count(),
        html.matches("href=\"data:").count()
    );

    for (args, words) in [
        (&[][..], "--manifest-key"),
        (&["--manifest-key", OTHER_KEY], "not trusted here"),
    ] {
        let (done, html) = report(&file, args).await;
        assert!(
            done.code != 0 && done.err.contains(words) && html.is_none(),
            "{done:?}"
        );
    }
    let html = report(&file, &["--no-signature-check"]).await.1.expect("report");
    assert!(html.contains("Signature not checked.") && !html.contains("Verified."));
    fs::write(&file, pcapng(99))?;
    let (done, html) = report(&file, &["--manifest-key", PUBLIC_KEY]).await;
    assert!(
        done.code == 1
            && !done.out.contains("verified")
            && html.is_some_and(|html| html.contains("Verification failed.") && !html.contains("Verified.")),
        "{done:?}"
    );
    Ok(())
}

#[tokio::test]
async fn file_of_another_link_type_is_named_and_not_called_damaged() -> Result<()> {
    let (directory, mut content) = (TempDir::new()?, pcapng(3));
    // In the interface block: LINKTYPE_USB_LINUX.
    content[36] = 189;
    let file = directory.path().join("usb.pcapng");
    fs::write(&file, content)?;
    let (done, html) = report(&file, &[]).await;
    assert!(
        done.code == 0 && html.is_some_and(|html| html.contains("not decoded: 3 of USB")),
        "{done:?}"
    );
    Ok(())
}

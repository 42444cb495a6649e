//! From an archived alert to the transcripts of its timeline, and to the archive that hands it over.

use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};

use super::*;

/// Alert 1 with a context, and another connection of its host.
async fn incident(engine: &TestEngine) -> Result<Scene> {
    let (scene, time) = (Scene::new(Some(engine)).await?, ago(60));
    let mut other = connection(2, ago(70));
    other["flow"]["source"]["port"] = 50_000.into();
    other["flow"]["community_id"] = "1:d/FP5EW3wiY1vCndhwleRRKHowQ=".into();
    let mut own = alert(1, time);
    own["details"]["signature"]["rule"] = "alert ../../x\u{202e}".into();
    scene.add(engine, [own, other]).await;
    let request: ArchiveRequest = serde_json::from_value(json!({
        "id": Id(1).to_string(), "fingerprint": "", "time": time, "isLate": false, "vlans": [], "ruleId": 1, "severity": 1,
        "retention": Duration::from_secs(86_400), "snaplen": 0, "maxFlowBytes": 0, "description": "", "contextOfEachHost": true,
    }))?;
    let mut rows = Vec::new();
    row::write_archived(&request, ArchiveOutcome::Whole, &mut rows);
    let tap = json!({"namespace": scene.site.namespace, "name": "north-south", "uid": scene.tap_uid});
    let sender = Sender::Sensor {
        tap: serde_json::from_value(tap)?,
        node: "sensor-01".into(),
    };
    engine.add_rows(&sender, &rows).await;
    set_report(
        &scene.site,
        ago(600),
        json!({"events": 1, "missedEvents": 0, "oldestEventTime": format!("{:.0}", ago(600))}),
    )
    .await;
    scene.ui.live("").await?.until(&["Archive: 1 event"], &[]).await?;
    scene.site.may_download("ana").await;
    Ok(scene)
}

async fn click(scene: &Scene, button: &str) -> Result<String> {
    let response = scene.ui.request(Method::POST, button).send().await?;
    Ok(response.headers()["location"].to_str()?.to_owned())
}

/// Waits for a new job whose name begins so, and stores a file with both flows for it.
async fn complete(scene: &Scene, prefix: &str) -> CaptureJob {
    complete_with(scene, prefix, usize::MAX).await
}

/// The same with only the first frames of each flow.
async fn complete_with(scene: &Scene, prefix: &str, frames: usize) -> CaptureJob {
    let find = async || {
        scene
            .jobs()
            .await
            .unwrap()
            .into_iter()
            .find(|job| job.name_any().starts_with(prefix) && job.status.is_none())
    };
    let job = trawl_fixtures::wait::until(prefix, find, Option::is_some)
        .await
        .unwrap();
    let mut file = write::header(&Default::default());
    for port in [44321, 50_000] {
        let flow = Conversation {
            client: format!("{CLIENT}:{port}").parse().unwrap(),
            server: format!("{SERVER}:443").parse().unwrap(),
        };
        for frame in flow.frames(&[]).into_iter().take(frames) {
            write::packet_head(&mut file, FIRST_PACKET_NS, frame.len(), frame.len() as u32, None);
            file.extend(&frame);
            write::packet_tail(&mut file, frame.len(), None);
        }
    }
    scene
        .site
        .complete(&job.name_any(), &job.uid().unwrap(), &file)
        .await;
    job
}

async fn end_history(scene: &Scene) -> Result<()> {
    let archive = json!({"events": 2, "missedEvents": 0, "oldestEventTime": format!("{:.0}", ago(600))});
    set_report(&scene.site, ago(1), archive).await;
    scene
        .ui
        .live("")
        .await?
        .until(&["Archive: 2 events"], &[])
        .await?;
    Ok(())
}

/// Opens the transcript of connection 2 from the history, with this number of frames. Returns its address and its capture.
async fn open_connection_transcript(scene: &Scene, frames: usize) -> Result<(String, String)> {
    let transcript = click(scene, &address(&scene.ui.page(&record(2)).await?, "follow?")?).await?;
    let name = complete_with(scene, "look-", frames).await.name_any();
    scene.shows(&transcript, 200, &[MARK]).await?;
    scene.site.status(&name, json!({"completedAt": ago(30)})).await;
    Ok((transcript, name))
}

#[tokio::test(flavor = "multi_thread")]
async fn flow_is_fetched_anew_until_it_has_ended() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let (open, _) = open_connection_transcript(&scene, 4).await?;
    // Creation times are whole seconds, and the newest capture is chosen.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (ended, _) = open_connection_transcript(&scene, usize::MAX).await?;
    assert_ne!(open, ended);
    scene.shows(&ended, 200, &["fine"]).await?;
    let button = address(&scene.ui.page(&record(2)).await?, "follow?")?;
    assert_eq!(
        (click(&scene, &button).await?, scene.jobs().await?.len()),
        (ended, 2)
    );
    Ok(())
}

/// Sends the form of a handover, and returns the address of its progress.
async fn begin_handover(scene: &Scene, form: String) -> Result<String> {
    let response = scene
        .ui
        .request(Method::POST, "handover")
        .body(form)
        .send()
        .await?;
    Ok(response.headers()["location"].to_str()?.to_owned())
}

/// Reloads that page for as long as it asks for it.
async fn outcome(scene: &Scene, progress: &str) -> Result<String> {
    let load = async || scene.ui.request(Method::GET, progress).send().await.unwrap();
    let has_ended = |response: &reqwest::Response| !response.headers().contains_key("refresh");
    Ok(trawl_fixtures::wait::until("the handover", load, has_ended)
        .await
        .text()
        .await?)
}

/// Follows the link on the page of a record, and sends the form as it is.
async fn hand_over(scene: &Scene, number: u128) -> Result<String> {
    let form = scene
        .ui
        .page(&address(&scene.ui.page(&record(number)).await?, "handover?")?)
        .await?;
    assert!(form.contains(&format!("{}</textarea>", Id(number))), "{form}");
    outcome(
        scene,
        &begin_handover(scene, format!("items={}", Id(number))).await?,
    )
    .await
}

/// Presses the button of the page that says that a handover is ready.
async fn save_handover(scene: &Scene, page: &str) -> Result<reqwest::Response> {
    let request = scene.ui.request(Method::POST, &address(page, "save-handover?")?);
    Ok(request.send().await?.error_for_status()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn packets_that_only_a_temporary_capture_has_can_be_handed_over_and_kept() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let (transcript, name) = open_connection_transcript(&scene, usize::MAX).await?;
    end_history(&scene).await?;
    let post = async |button: &str| scene.ui.request(Method::POST, button).send().await?.text().await;
    let keep = address(&scene.ui.page(&transcript).await?, "keep?")?;
    let refusal = post(&keep).await?;
    assert!(
        refusal.contains("has the packets until") && refusal.contains("Open the temporary capture"),
        "{refusal}"
    );
    let ready = hand_over(&scene, 2).await?;
    assert!(ready.contains("is a temporary one"), "{ready}");
    let archive = save_handover(&scene, &ready).await?.text().await?;
    assert!(
        archive.contains(MARK) && archive.contains("is a temporary one"),
        "{archive}"
    );

    scene.site.may_change_captures("ana").await;
    let kept = async || post(&keep).await.unwrap();
    trawl_fixtures::wait::until("the new role", kept, String::is_empty).await;
    let jobs = scene.jobs().await?;
    assert_eq!(
        (jobs.len(), jobs[0].name_any(), jobs[0].is_temporary()),
        (1, name, false)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_file_of_a_failed_capture_is_handed_over_when_nothing_else_is_left() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let (_, name) = open_connection_transcript(&scene, usize::MAX).await?;
    let uid = scene.jobs().await?[0].uid().unwrap();
    scene.site.fail_with_partial_file(&name, &uid).await;
    end_history(&scene).await?;
    let ready = hand_over(&scene, 2).await?;
    assert!(ready.contains("The capture is partial"), "{ready}");
    let archive = save_handover(&scene, &ready).await?.text().await?;
    assert!(
        archive.contains(MARK) && archive.contains(&format!("the earlier capture {name}")),
        "{archive}"
    );
    assert!(archive.contains("the capture is partial"), "{archive}");
    assert_eq!(scene.jobs().await?.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_temporary_job_serves_the_timeline_until_it_is_kept() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    // No sensor confirms the context here, so a history with the flow would come first.
    end_history(&scene).await?;
    let page = scene
        .shows(
            &record(1),
            200,
            &[
                &format!("Timeline of {CLIENT}"),
                "its sensor has not confirmed",
                ">archived<",
            ],
        )
        .await?;
    let own = click(&scene, &address(&page, "follow?")?).await?;
    let job = complete(&scene, "look-").await;
    assert!(job.is_temporary() && job.spec.has_context());
    let shown = scene
        .shows(&own, 200, &[MARK, ":44321<", "Keep as evidence"])
        .await?;

    let other = click(
        &scene,
        &address(page.split_once("Timeline of").unwrap().1, "follow?")?,
    )
    .await?;
    scene
        .shows(&other, 200, &[MARK, ":50000<", "keeps only the start"])
        .await?;
    assert_eq!(scene.jobs().await?.len(), 1);
    let list = scene
        .shows("captures", 200, &["Temporary captures of transcripts: 1."])
        .await?;
    assert!(!list.contains("look-"), "{list}");
    scene
        .shows(&address(&list, "captures?q=")?, 200, &[&job.name_any()])
        .await?;

    let page = click(&scene, &address(&shown, "keep?")?).await?;
    let kept = complete(&scene, "flow-").await;
    assert!(!kept.is_temporary() && kept.spec.has_context());
    let advice = format!("the temporary capture {} has the packets until", job.name_any());
    scene
        .shows(&page, 200, &["The context was read again", &advice])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn flow_is_kept_once_although_the_history_is_not_known_to_be_whole() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    // No record says when the flow of this alert began.
    scene.add(&engine, [alert(3, ago(400))]).await;
    let transcript = click(&scene, &address(&scene.ui.page(&record(3)).await?, "follow?")?).await?;
    let look = complete(&scene, "look-").await.name_any();
    scene.site.status(&look, json!({"packetCount": 16})).await;
    let keep = address(&scene.shows(&transcript, 200, &[MARK]).await?, "keep?")?;
    let mut list = scene.ui.live("captures?temporary=true").await?;
    list.until(&["Completed"], &[]).await?;
    let page = click(&scene, &keep).await?;
    let kept = complete_with(&scene, "flow-", 2).await.name_any();
    let again = address(&scene.ui.page(&transcript).await?, "keep?")?;
    assert_eq!(
        (click(&scene, &again).await?, scene.jobs().await?.len()),
        (page.clone(), 2)
    );

    scene.site.status(&kept, json!({"packetCount": 4})).await;
    let words = ["no longer had all that the transcript showed", &look];
    scene.ui.live(&page).await?.until(&words, &[]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn flow_of_a_timeline_row_is_kept_under_that_flow() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    end_history(&scene).await?;
    let page = scene.ui.page(&record(1)).await?;
    let row = click(
        &scene,
        &address(page.split_once("Timeline of").unwrap().1, "follow?")?,
    )
    .await?;
    complete(&scene, "look-").await;
    click(
        &scene,
        &address(&scene.shows(&row, 200, &[":50000<"]).await?, "keep?")?,
    )
    .await?;
    let kept = complete(&scene, "flow-").await.name_any();
    let mut list = scene.ui.live("captures?q=50000").await?;
    list.until(&[&kept, ":50000 → ", "Completed"], &[":44321"])
        .await?;
    scene.shows(&record(2), 200, &[&kept]).await?;
    assert!(!scene.ui.page(&record(1)).await?.contains(&kept));
    let transcript = click(&scene, &format!("follow?name={kept}")).await?;
    scene.shows(&transcript, 200, &[MARK, ":50000<"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn later_cut_with_fewer_packets_displaces_no_earlier_one() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let mut names = Vec::new();
    for (frames, packets) in [(usize::MAX, 16), (2, 4)] {
        click(&scene, &address(&scene.ui.page(&record(2)).await?, "cut?")?).await?;
        let name = complete_with(&scene, "flow-", frames).await.name_any();
        scene.site.status(&name, json!({"packetCount": packets})).await;
        names.push(name);
    }
    end_history(&scene).await?;
    let page = scene.ui.page(&record(2)).await?;
    assert!(address(&page, "follow?")?.contains(&names[0]), "{page}");
    let ready = hand_over(&scene, 2).await?;
    let archive = save_handover(&scene, &ready).await?.text().await?;
    assert!(
        archive.contains(MARK) && !archive.contains(&names[1]),
        "{archive}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn archive_is_verified_without_a_cluster_and_not_after_a_change() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let (ready, job) = tokio::join!(hand_over(&scene, 1), complete(&scene, "handover-"));
    assert!(!job.is_temporary() && job.spec.has_context());
    let ready = ready?;
    let mut archive = save_handover(&scene, &ready).await?.bytes().await?.to_vec();
    assert_eq!(save_handover(&scene, &ready).await?.bytes().await?, archive);
    let path = scene.site.dir.path().join("incident.tar");
    std::fs::write(&path, &archive)?;
    let run = |program: &str, args: &[&str]| {
        let done = std::process::Command::new(program)
            .args(args)
            .arg(&path)
            .env("KUBECONFIG", "/dev/null")
            .output()
            .unwrap();
        (
            done.status.success(),
            String::from_utf8([done.stdout, done.stderr].concat()).unwrap(),
        )
    };
    let (_, texts) = run("tar", &["--wildcards", "*.rules", "*.txt", "-xOf"]);
    assert!(
        texts.contains(r"alert ../../x\u{202e}") && texts.contains(":50000"),
        "{texts}"
    );
    let verify = |flags: &[&str]| {
        run(
            env!("CARGO_BIN_EXE_trawlctl"),
            &[&["capture", "verify"], flags].concat(),
        )
    };
    for (flags, is_valid, words) in [
        (&["--manifest-key", PUBLIC_KEY][..], true, "signature verified"),
        (&[], false, "no trusted key"),
        (
            &["--manifest-key", PUBLIC_KEY],
            true,
            "not signed:    README.txt, report.html, timeline.txt, records.jsonl, alerts.rules",
        ),
        (
            &[
                "--manifest-key",
                &trawl_artifact::signature::SigningKey::generate()?.0.public_key(),
            ],
            false,
            "not trusted",
        ),
    ] {
        let (succeeded, text) = verify(flags);
        assert!(succeeded == is_valid && text.contains(words), "{text}");
    }
    let (_, text) = run(env!("CARGO_BIN_EXE_trawlctl"), &["capture", "view"]);
    assert!(text.contains("unpack it with tar -xf"), "{text}");
    let (_, text) = run(env!("CARGO_BIN_EXE_trawlctl"), &["capture", "follow"]);
    assert!(text.contains("unpack it with tar -xf"), "{text}");
    for (bytes, words) in [
        (&b"\x1f\x8b\x08\0"[..], "run gunzip"),
        (&archive[..600], "cut off"),
        (&archive[..100], "cut off"),
    ] {
        std::fs::write(&path, bytes)?;
        let (succeeded, text) = verify(&[]);
        assert!(!succeeded && text.contains(words), "{text}");
    }
    let at = archive
        .windows(MARK.len())
        .rposition(|bytes| bytes == MARK.as_bytes())
        .unwrap();
    archive[at] ^= 1;
    std::fs::write(&path, &archive)?;
    let (succeeded, text) = verify(&[]);
    assert!(!succeeded && text.contains("sha256"), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn handover_shows_its_progress_and_refuses_flows_that_the_sensor_left_in() -> Result<()> {
    let engine = TestEngine::start();
    let scene = incident(&engine).await?;
    let form = |exclude: &str| format!("items={}&exclude={exclude}&note=%3Cb%3Ecall+me", Id(1));
    let refusal = outcome(&scene, &begin_handover(&scene, form("port+443")).await?).await?;
    assert!(
        refusal.contains("itself") && refusal.contains("&lt;b&gt;call me"),
        "{refusal}"
    );
    assert!(scene.jobs().await?.is_empty());

    let progress = begin_handover(&scene, form("port+50000")).await?;
    assert_eq!(begin_handover(&scene, form("port+50000")).await?, progress);
    let page = async || scene.ui.page(&progress).await.unwrap();
    trawl_fixtures::wait::until("the steps", page, |page| {
        page.contains("waiting for the operator")
    })
    .await;
    // The stored file has both flows, as that of a sensor which ignores the filter.
    let job = complete(&scene, "handover-").await;
    assert_eq!(job.spec.effective_exclusion(), Some("port 50000"));
    let refusal = outcome(&scene, &progress).await?;
    assert!(
        refusal.contains("a signed capture cannot be changed"),
        "{refusal}"
    );
    assert!(!refusal.contains("save-handover"), "{refusal}");
    Ok(())
}

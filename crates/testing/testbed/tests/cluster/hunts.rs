//! Hunts through the gateway and the worker, with the Suricata of a tap's pod.

use anyhow::{Context, Result, ensure};
use trawl_api::TriggerType::SuricataAlert;
use trawl_search::hunt::RuleAnswer;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::incidents;
use trawl_testbed::objects::{NAMESPACE, wait_until};
use trawl_testbed::policy::{TestPolicy, frame_from};
use trawl_testbed::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::Sender;

use crate::search::{trawlctl, wait_found};

#[tokio::test]
async fn hit_of_a_rule_becomes_an_alert_with_packets_and_needs_its_own_permission() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "hunted").await?;
    let _policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;
    let (directory, incident) = (tempfile::tempdir()?, incidents::all().remove(0));
    let mut sender = Sender::open(&tap.peer())?;
    for (_, frame) in &incident.conversation.frames {
        sender.send(frame)?;
    }
    sender.send(&frame_from(4001, 0, ALERT_PORT))?;
    wait_found(&cluster, &format!("alerts --tap {}", tap.name), 1).await?;

    let [rules, list, file] = ["new.rules", "list.txt", "hit.pcapng"].map(|name| directory.path().join(name));
    std::fs::write(&rules, &incident.rule)?;
    let hunt = format!("hunt --tap {} --rules {} -o json", tap.name, rules.display());
    let mut ids = Vec::new();
    for is_known in [false, true] {
        let answer: RuleAnswer = serde_json::from_str(&trawlctl(&cluster, &hunt).await?)?;
        let hit = answer.sensors[0]
            .hits
            .first()
            .with_context(|| format!("no hit: {answer:?}"))?;
        ensure!(
            answer.sensors[0].is_complete() && hit.is_known == is_known,
            "{answer:?}"
        );
        ids.push(hit.observation.id.clone());
    }
    let alerts = wait_found(
        &cluster,
        &format!("alerts --tap {} --rule {}", tap.name, incidents::FIRST_SID + 1),
        1,
    )
    .await?;
    ensure!(
        ids[0] == ids[1] && alerts.len() == 1 && alerts[0]["id"] == ids[0],
        "{alerts:?}"
    );
    ensure!(alerts[0]["details"]["signature"]["found_later"] == true);
    trawlctl(
        &cluster,
        &format!("capture create --for {} --download {}", ids[0], file.display()),
    )
    .await?;
    ensure!(std::fs::read(&file)?.windows(7).any(|part| part == b"bad-one"));

    std::fs::write(&list, "bad-one[.]example\nabsent.example\n")?;
    let hunt = format!("hunt --tap {} --indicators {}", tap.name, list.display());
    let has_hit = |text: &String| text.contains("bad-one.example") && !text.contains("absent");
    wait_until(
        "the indicator",
        TRUE_WITHIN,
        async || trawlctl(&cluster, &hunt).await,
        has_hit,
    )
    .await?;

    let account = format!("hunted-{}", std::process::id());
    let token = shell(&format!(
        "({KUBECTL} -n {NAMESPACE} create serviceaccount {account} && \
         {KUBECTL} -n {NAMESPACE} create role {account} --verb=list --resource=networktaps -o json --dry-run=client | \
         sed s/networktaps/observations/ | {KUBECTL} -n {NAMESPACE} create -f - && \
         {KUBECTL} -n {NAMESPACE} create rolebinding {account} --role={account} --serviceaccount={NAMESPACE}:{account}) >&2 && \
         {KUBECTL} -n {NAMESPACE} create token {account} --audience trawl-artifact-gateway"
    ))
    .await?;
    let as_searcher = format!("--token-exec 'echo {}'", token.trim());
    ensure!(has_hit(
        &trawlctl(&cluster, &format!("{hunt} {as_searcher}")).await?
    ));
    let refusal = trawlctl(
        &cluster,
        &format!("hunt --rules {} {as_searcher}", rules.display()),
    )
    .await;
    ensure!(refusal.is_err_and(|error| format!("{error:#}").contains("create on hunts")));
    Ok(())
}

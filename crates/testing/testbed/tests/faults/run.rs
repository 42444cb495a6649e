//! Runs one row: creates two captures, injects the fault into one, and checks both.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use kube::ResourceExt;
use kube::api::DeleteParams;
use trawl_api::CaptureJob;
use trawl_fixtures::wait::Wait;
use trawl_testbed::interpose::{Action, Verdict};
use trawl_testbed::node;
use trawl_testbed::objects::{self, JobRequest};

use crate::download;
use crate::installation::{ActiveRule, Installation, TAP};
use crate::invariants;
use crate::leader_election;
use crate::points::{Exchange, Point};
use crate::report::Outcome;
use crate::retention;
use crate::special;
use crate::table::{Component, End, Fault, MANY, Row, Special, Until};

/// Duration of each capture.
const DURATION: &str = "4s";
/// Duration of a capture whose fault first waits for a report of the kubelet.
const LONG_DURATION: &str = "30s";
/// Timeout for an exchange to be reached, which may need a retry.
const REACHED: Duration = Duration::from_secs(90);
/// Timeout for the end of a capture after the fault.
const ENDED: Duration = Duration::from_secs(240);

/// A capture of a row.
pub struct Subject {
    pub name: String,
    pub uid: String,
    pub port: u16,
}

pub async fn run(installation: &Installation, index: usize, row: &'static Row) -> Outcome {
    let begun = Instant::now();
    let mut outcome = Outcome::new(row.name, format!("{:?}", row.component));
    if let Err(error) = run_steps(installation, index, row, &mut outcome).await {
        outcome.violations.push(brief(&error));
        // A server that stays down would fail all later rows too.
        if row.alone
            && let Err(error) = installation.repair(row.component).await
        {
            outcome.violations.push(brief(&error));
        }
    }
    outcome.seconds = begun.elapsed().as_secs_f64();
    outcome
}

async fn run_steps(
    installation: &Installation,
    index: usize,
    row: &'static Row,
    outcome: &mut Outcome,
) -> Result<()> {
    if row.alone {
        installation.settle().await?;
    }
    let two = matches!(row.fault, Fault::LeaderElection(_));
    if two {
        leader_election::scale(installation, 2).await?;
    }
    let beside = subject(installation, &format!("beside-{index:02}"), false, DURATION).await?;
    let name = format!("fault-{index:02}");
    // The operator acts before the client has the response with the UID: those rules match the name.
    let early_rule = match early_rule(row) {
        Some((exchange, action, limit)) => Some(installation.add_rule(&exchange, &name, "", action, limit)?),
        None => None,
    };
    let duration = match row.fault {
        Fault::Special(Special::NodeGone) => LONG_DURATION,
        _ => DURATION,
    };
    let target = subject(installation, &name, row.large, duration).await?;
    let proof = inject(installation, row, &target, early_rule).await;
    if row.alone {
        installation.repair(row.component).await?;
    }
    if two {
        leader_election::scale(installation, 1).await?;
    }
    outcome.proof = proof?;

    let job = ended(installation, &target).await?;
    outcome.end = summary(job.as_ref());
    if !allowed(row.end, job.as_ref()) {
        outcome.violations.push(format!(
            "ended as {}, not as {:?}",
            describe(job.as_ref()),
            row.end
        ));
    }
    let other = ended(installation, &beside).await?;
    if row.beside && summary(other.as_ref()) != "Completed" {
        outcome
            .violations
            .push(format!("beside: ended as {}", describe(other.as_ref())));
    }
    for (subject, is_target, job) in [(&target, true, &job), (&beside, false, &other)] {
        let found = invariants::check_ended(installation, row, subject, is_target, job.as_ref()).await?;
        outcome.violations.extend(
            found
                .into_iter()
                .map(|check| format!("{}: {check}", subject.name)),
        );
    }
    special::clear(installation, row, &target).await?;
    if row.alone {
        // Deletion is admitted by the operator, which may just have been killed.
        installation.settle().await?;
    }
    for (subject, job) in [(target, job), (beside, other)] {
        let found = invariants::delete_and_check(installation, &subject, job.as_ref()).await;
        outcome.violations.extend(
            found
                .into_iter()
                .map(|check| format!("{}: {check}", subject.name)),
        );
        installation.traffic.close(subject.port);
    }
    if row.alone && !matches!(row.fault, Fault::Special(_)) {
        outcome
            .violations
            .extend(invariants::check_leaks(installation).await);
    }
    Ok(())
}

/// An error in at most 400 characters.
pub fn brief(error: &anyhow::Error) -> String {
    format!("{error:#}").chars().take(400).collect()
}

/// What the proxy does to which requests, and to how many.
fn proxy_rule(fault: Fault) -> Option<(Exchange, Action, u64)> {
    match fault {
        // A caller can abandon its request and send another, which must be stalled too.
        Fault::KillAt(Point(exchange, side)) => Some((exchange, Action::Stall(side), MANY)),
        Fault::DeleteAt(Point(exchange, side)) => Some((exchange, Action::Stall(side), 1)),
        Fault::Interfere(exchange, action, limit, _) => Some((exchange, action, limit)),
        Fault::Special(special) => special::exchange(special),
        // Placed when the capture is complete.
        Fault::Expire(_) | Fault::Download(_) | Fault::LeaderElection(_) => None,
        Fault::KillCapturing | Fault::Stop(_) | Fault::Stutter => None,
    }
}

/// The rule that must be in force before the job is created, if any.
fn early_rule(row: &Row) -> Option<(Exchange, Action, u64)> {
    proxy_rule(row.fault).filter(|(exchange, ..)| exchange.can_be_early())
}

async fn subject(installation: &Installation, name: &str, large: bool, duration: &str) -> Result<Subject> {
    let port = installation.traffic.open(large);
    let filter = format!("udp dst port {port}");
    let request = JobRequest {
        tap: TAP,
        node: &installation.cluster.node,
        filter: Some(&filter),
        duration,
        max_size: if large { "64Mi" } else { "1Mi" },
        snaplen: 0,
        pre_trigger: None,
    };
    let job = objects::create_named_job(&installation.cluster.client, name, &request).await?;
    Ok(Subject {
        name: name.into(),
        uid: job.uid().context("job without UID")?,
        port,
    })
}

/// Injects the fault; returns the proof that it happened.
async fn inject(
    installation: &Installation,
    row: &Row,
    target: &Subject,
    early_rule: Option<ActiveRule>,
) -> Result<String> {
    match row.fault {
        Fault::Special(fault) => return special::inject(installation, fault, target, early_rule).await,
        Fault::Expire(expiry) => return retention::inject(installation, expiry, target).await,
        Fault::Download(fault) => return download::inject(installation, fault, target).await,
        Fault::LeaderElection(fault) => return leader_election::inject(installation, fault, target).await,
        _ => {}
    }
    let add_rule = || match (early_rule, proxy_rule(row.fault)) {
        (Some(rule_in_force), _) => Ok(rule_in_force),
        (None, Some((exchange, action, limit))) => {
            installation.add_rule(&exchange, &target.name, &target.uid, action, limit)
        }
        (None, None) => anyhow::bail!("this fault has no rule"),
    };
    match row.fault {
        Fault::KillAt(Point(exchange, side)) => {
            let rule_in_force = add_rule()?;
            let killed = kill_stalled(installation, row.component, target, &rule_in_force).await?;
            Ok(format!("{killed}; {} stalled {side:?}", what(&exchange)))
        }
        Fault::KillCapturing => {
            capturing(installation, target).await?;
            kill(installation, row.component, target).await
        }
        Fault::Stop(seconds) => {
            capturing(installation, target).await?;
            stop(installation, row.component, target, seconds).await
        }
        Fault::Stutter => {
            capturing(installation, target).await?;
            let mut proofs = Vec::new();
            // Some processes end with the capture.
            while proofs.len() < 3
                && (proofs.is_empty() || installation.processes(row.component, &target.uid).is_ok())
            {
                proofs.push(stop(installation, row.component, target, 5).await?);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(format!("{} times {}", proofs.len(), proofs[0]))
        }
        Fault::Interfere(exchange, action, _, until) => {
            let rule_in_force = add_rule()?;
            let reached = rule_in_force.rule.reached(REACHED).await;
            match (&reached, until) {
                (Ok(()), Until::After(seconds)) => tokio::time::sleep(Duration::from_secs(seconds)).await,
                (Ok(()), Until::TheEnd) => drop(ended(installation, target).await),
                (Err(_), _) => {}
            }
            rule_in_force.remove(if matches!(action, Action::Stall(_)) {
                Verdict::Drop
            } else {
                Verdict::Go
            });
            reached?;
            Ok(format!(
                "{} of {}: {action:?}",
                rule_in_force.rule.hits(),
                what(&exchange)
            ))
        }
        Fault::DeleteAt(Point(exchange, side)) => {
            let rule_in_force = add_rule()?;
            let reached = rule_in_force.rule.reached(REACHED).await;
            let deleted = delete(installation, target).await;
            rule_in_force.remove(Verdict::Go);
            reached?;
            deleted?;
            Ok(format!(
                "deletion asked for while {} was stalled {side:?}",
                what(&exchange)
            ))
        }
        Fault::Special(_) | Fault::Expire(_) | Fault::Download(_) | Fault::LeaderElection(_) => {
            bail!("it has steps of its own")
        }
    }
}

fn what(exchange: &Exchange) -> String {
    let last = exchange
        .path
        .trim_end_matches('/')
        .rsplit('/')
        .next()
        .unwrap_or_default();
    let mut text = format!("{} {last}", exchange.method);
    if exchange.path.ends_with("/status") {
        text = format!("{} of {}", exchange.method, exchange.body.replace('"', ""));
    }
    text.trim().to_owned()
}

pub async fn delete(installation: &Installation, subject: &Subject) -> Result<()> {
    let api = objects::jobs(&installation.cluster.client);
    let job = api.delete(&subject.name, &DeleteParams::default()).await?;
    let marked = job.left().and_then(|job| job.metadata.deletion_timestamp);
    match marked {
        Some(_) => Ok(()),
        None => match api.get_opt(&subject.name).await? {
            None => Ok(()),
            Some(job) if job.metadata.deletion_timestamp.is_some() => Ok(()),
            Some(_) => bail!("the deletion was not taken"),
        },
    }
}

/// Waits until packets are captured.
pub async fn capturing(installation: &Installation, subject: &Subject) -> Result<()> {
    let job = objects::wait_for_job(
        &installation.cluster.client,
        &subject.name,
        "capture started",
        REACHED,
        |j| j.status.as_ref().is_some_and(|s| s.started_at.is_some()) || objects::is_terminal(j),
    )
    .await?;
    if objects::is_terminal(&job) {
        bail!("it ended before the fault: {}", describe(Some(&job)));
    }
    Ok(())
}

/// Kills the component at the exchange that `placed` stalls.
pub async fn kill_stalled(
    installation: &Installation,
    component: Component,
    target: &Subject,
    rule_in_force: &ActiveRule,
) -> Result<String> {
    let killed = match rule_in_force.rule.reached(REACHED).await {
        Ok(()) => kill(installation, component, target).await,
        Err(error) => Err(error),
    };
    rule_in_force.remove(Verdict::Drop);
    killed
}

/// Kills the processes of the component and waits for their end.
pub async fn kill(installation: &Installation, component: Component, target: &Subject) -> Result<String> {
    let pids = installation.processes(component, &target.uid)?;
    for pid in &pids {
        node::signal(*pid, "KILL")?;
    }
    let states = async || Vec::from_iter(pids.iter().filter_map(|pid| node::state(*pid)));
    let what = format!("{pids:?} have died");
    Wait::new(&what)
        .every(Duration::from_millis(5))
        .until(states, Vec::is_empty)
        .await?;
    if component == Component::Captured {
        installation.forget_socket();
    }
    Ok(format!("pid {} gone", pids[0]))
}

/// Stops the processes of the component for some seconds.
pub async fn stop(
    installation: &Installation,
    component: Component,
    target: &Subject,
    seconds: u64,
) -> Result<String> {
    let pids = installation.processes(component, &target.uid)?;
    for pid in &pids {
        node::signal(*pid, "STOP")?;
    }
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    // A liveness probe may have killed them meanwhile.
    let states: Vec<_> = pids.iter().map(|pid| node::state(*pid)).collect();
    for (pid, _) in pids.iter().zip(&states).filter(|(_, state)| state.is_some()) {
        // Its parent stops with it (job control), and would never reap it.
        if let Some(waiting) = node::parent(*pid).filter(|parent| node::state(*parent) == Some('T')) {
            node::signal(waiting, "CONT")?;
        }
        node::signal(*pid, "CONT")?;
    }
    match states[0] {
        Some('T') => Ok(format!("pid {} in state T for {seconds} s", pids[0])),
        None => Ok(format!(
            "pid {} stopped and put an end to within {seconds} s",
            pids[0]
        )),
        Some(other) => bail!("pid {} was in state {other} instead of stopped", pids[0]),
    }
}

/// Waits for the end of the capture; `None` when the job is deleted.
pub async fn ended(installation: &Installation, subject: &Subject) -> Result<Option<CaptureJob>> {
    let api = objects::jobs(&installation.cluster.client);
    objects::wait_until(
        "end of the capture",
        ENDED,
        async || Ok(api.get_opt(&subject.name).await?),
        |job| {
            job.as_ref().is_none_or(objects::is_terminal)
                && job
                    .as_ref()
                    .is_none_or(|j| j.metadata.deletion_timestamp.is_none())
        },
    )
    .await
}

fn allowed(end: End, job: Option<&CaptureJob>) -> bool {
    use trawl_api::JobPhase::{Completed, Expired, Failed};
    let reason = job
        .and_then(|j| j.status.as_ref()?.failure.as_ref())
        .map(|f| f.reason);
    let failed_for = |reasons: &[trawl_api::FailureReason]| reason.is_some_and(|r| reasons.contains(&r));
    match (end, job.and_then(objects::phase)) {
        (End::Gone, None) => job.is_none(),
        (End::Completed | End::Either(_), Some(Completed)) | (End::Expired, Some(Expired)) => true,
        (End::Failed(reasons) | End::Either(reasons), Some(Failed)) => failed_for(reasons),
        _ => false,
    }
}

/// Phase and failure reason.
fn summary(job: Option<&CaptureJob>) -> String {
    let Some(job) = job else { return "gone".into() };
    let phase = objects::phase(job).map_or("no phase".into(), |p| format!("{p:?}"));
    match job.status.as_ref().and_then(|s| s.failure.as_ref()) {
        Some(failure) => format!("{phase} {:?}", failure.reason),
        None => phase,
    }
}

fn describe(job: Option<&CaptureJob>) -> String {
    let message = job.and_then(|j| Some(j.status.as_ref()?.failure.as_ref()?.message.clone()));
    format!("{} ({})", summary(job), message.unwrap_or_default())
}

//! captured as a service of the machine.

use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result};
use tokio::process::Command;
use trawl_control::{AttachmentStatus, Client, DEFAULT_SOCKET, DiskHistoryStatus};

use super::{MirrorLink, TIMEOUT, check, eventually, send_numbered};
use crate::command::shell;
use crate::objects::wait_until;

const PACKETS: u32 = 2000;

pub async fn run(link: &MirrorLink, mode: Option<&str>, has_disk_history: bool) -> Result<()> {
    let interface = &link.interface;
    eventually("captured answers", "trawl-captured status").await?;
    let status = shell("cat /proc/$(systemctl show --value -p MainPID trawl-captured)/status").await?;
    let is_confined = ["CapBnd:\t0000008000007000", "NoNewPrivs:\t1", "Seccomp:\t2"]
        .iter()
        .all(|line| status.contains(line));
    check(
        "it has four capabilities and a filter of system calls, and is not root",
        is_confined && !status.contains("Uid:\t0"),
        &status,
    )?;

    link.connect().await?;
    let _attach = Command::new("trawl-captured")
        .args(["attach", "--exclusive", "-i", interface])
        .kill_on_drop(true)
        .spawn()?;
    attached().await?;
    let addresses = shell(&format!("ip -o address show {interface}")).await?;
    check(
        "the mirror interface has no address",
        addresses.is_empty(),
        addresses,
    )?;

    let began = jiff::Timestamp::now();
    send_numbered(&link.cable, 0, PACKETS).await?;
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("history.pcapng").display().to_string();
    shell(&format!(
        "trawl-captured record -i {interface} -f 'udp port 9000' --pre 2m --duration 1s -o {file}
        trawl-traffic verify {file} --expect {PACKETS} >&2"
    ))
    .await?;
    println!("ok   its history has all {PACKETS} packets, whole, once and in order");
    if let Some(mode) = mode {
        let found = attached().await?;
        check(
            &format!("they came by {mode}"),
            found.mode.as_str() == mode && found.mode_proved,
            found.mode_refusals,
        )?;
    }

    let now_ns = u64::try_from(jiff::Timestamp::now().as_nanosecond())?;
    let read = async || Ok(attached().await?.disk_history);
    let is_written_or_broken = |disk: &Option<DiskHistoryStatus>| {
        // A history with a problem, such as a missing partition, records nothing.
        disk.as_ref().is_none_or(|disk| {
            disk.problem.is_some() || disk.recorded.is_some_and(|period| period.until_ns > now_ns)
        })
    };
    let disk = wait_until(
        "the packets are on disk, if there is one",
        TIMEOUT,
        read,
        is_written_or_broken,
    )
    .await?;
    let socket_directory = || std::fs::metadata("/run/trawl").map(|found| found.ino());
    let before = socket_directory()?;
    shell("systemctl kill --signal=KILL trawl-captured").await?;
    eventually(
        "it is restarted after a kill",
        "[ $(systemctl show --value -p NRestarts trawl-captured) -gt 0 ]; trawl-captured status",
    )
    .await?;
    check(
        "the directory that pods mount is the same",
        socket_directory()? == before,
        before,
    )?;
    if has_disk_history {
        let disk = disk.context("there is no history on disk")?;
        check("the history on disk has no problem", disk.problem.is_none(), disk)?;
        shell(&format!(
            "rm {file}; trawl-captured history export -i {interface} --tap {interface} -f 'udp port 9000' --from {began} -o {file}
            trawl-traffic verify {file} --expect {PACKETS} >&2"
        ))
        .await?;
        println!("ok   it has all {PACKETS} packets after the kill");
    }
    Ok(())
}

async fn attached() -> Result<AttachmentStatus> {
    let read = async || {
        Client::new(DEFAULT_SOCKET)
            .status()
            .await?
            .attachments
            .pop()
            .context("no attachment")
    };
    wait_until("the interface is attached", TIMEOUT, read, |found| found.link_up).await
}

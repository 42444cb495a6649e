//! captured as a service of the machine.

use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result};
use tokio::process::Command;
use trawl_control::{AttachmentStatus, Client, DEFAULT_SOCKET};

use super::{MirrorLink, TIMEOUT, check, eventually};
use crate::command::shell;
use crate::objects::wait_until;

const PACKETS: u32 = 2000;

pub async fn run(link: &MirrorLink, mode: Option<&str>) -> Result<()> {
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
        .args(["attach", "-i", interface])
        .kill_on_drop(true)
        .spawn()?;
    attached().await?;
    let addresses = shell(&format!("ip -o address show {interface}")).await?;
    check(
        "the mirror interface has no address",
        addresses.is_empty(),
        addresses,
    )?;

    link.send_numbered(0, PACKETS).await?;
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
    )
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

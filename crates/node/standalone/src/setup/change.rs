//! One change to the machine, which `setup` lists before applying.

use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use rustix::fs::Mode;
use trawl_control::{Client, DEFAULT_SOCKET};
use trawl_util::{Flush, replace_file};

use super::links;
use crate::directory::ArchiveSource;
use crate::service_files;

#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    CreateDirectory {
        path: PathBuf,
        purpose: &'static str,
    },
    Write {
        path: PathBuf,
        bytes: Vec<u8>,
        purpose: String,
    },
    /// A file, or a directory with its files. Only root may control the directories above.
    Delete(PathBuf),
    /// A file below the directory of a service.
    DeleteOfService {
        directory: PathBuf,
        name: PathBuf,
    },
    DeleteIfEmpty(PathBuf),
    /// A verb with its flags, and a unit.
    Systemctl(&'static str, String),
    ReloadSystemd,
    /// Has the daemon close the interfaces of the stopped sensor with this output directory.
    Release(PathBuf),
    SetDown(String),
    EnableIpv6(String),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateDirectory { path, purpose } => write!(f, "create {}, {purpose}", path.display()),
            Self::Write { path, purpose, .. } => write!(f, "write {}, {purpose}", path.display()),
            Self::Delete(path) => write!(f, "delete {}", path.display()),
            Self::DeleteOfService { directory, name } => {
                write!(f, "delete {}", directory.join(name).display())
            }
            Self::DeleteIfEmpty(path) => write!(f, "delete {}, if it is empty", path.display()),
            Self::Systemctl(verb, unit) => write!(f, "run systemctl {verb} {unit}"),
            Self::ReloadSystemd => f.write_str("run systemctl daemon-reload"),
            Self::Release(_) => f.write_str("release the interface, which empties its history in memory"),
            Self::SetDown(name) => write!(f, "set {name} down again"),
            Self::EnableIpv6(name) => write!(f, "enable IPv6 on {name} again"),
        }
    }
}

impl Change {
    pub async fn apply(&self) -> anyhow::Result<()> {
        // The services read these files as other users.
        rustix::process::umask(Mode::WGRP | Mode::WOTH);
        match self {
            Self::CreateDirectory { path, .. } => fs::create_dir_all(path)?,
            Self::Write { path, bytes, .. } => {
                fs::create_dir_all(path.with_file_name(""))?;
                replace_file(path, bytes, 0o644, Flush::FileAndDirectory)?;
            }
            Self::Delete(path) => {
                ignore_missing(fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)))?;
            }
            Self::DeleteOfService { directory, name } => service_files::delete(directory, name)?,
            Self::DeleteIfEmpty(path) => drop(fs::remove_dir(path)),
            Self::Systemctl(verb, unit) => drop(run("systemctl", verb.split(' ').chain([&**unit]))?),
            Self::ReloadSystemd => drop(run("systemctl", ["daemon-reload"])?),
            Self::Release(output) => {
                if let Ok(source) = ArchiveSource::load(output) {
                    let tap = trawl_recorder::request::tap_identity(&source.tap);
                    // A daemon that does not answer has no attachment, or closes the attachment after a timeout.
                    let _ = Client::new(DEFAULT_SOCKET).detach(tap).await;
                }
            }
            Self::SetDown(name) => links::set_up(name, false)?,
            Self::EnableIpv6(name) => links::set_ipv6(name, true)?,
        }
        Ok(())
    }
}

pub fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns the output of a program that has succeeded.
pub fn run<'a>(program: &str, arguments: impl IntoIterator<Item = &'a str>) -> anyhow::Result<String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program}: {}", errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

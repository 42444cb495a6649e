//! Watches an interface as `ip monitor` does.

use std::path::PathBuf;
use std::process::Stdio;

use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;

use super::TestHost;

/// Prints each change of an interface: of its offloads, its flags, promiscuous mode and XDP programs.
pub struct LinkMonitor<'a> {
    _monitor: KillOnDrop,
    host: &'a TestHost,
    interface: &'a str,
    output: PathBuf,
    /// The number of lines that it had printed when the test began to watch.
    before: usize,
}

impl<'a> LinkMonitor<'a> {
    pub fn start(host: &'a TestHost, interface: &'a str) -> Self {
        let output = host.path("link-changes");
        let mut command = host.command("ip");
        command.args(["-oneline", "monitor", "link", "dev", interface]);
        command
            .stdout(std::fs::File::create(&output).unwrap())
            .stderr(Stdio::null());
        let mut this = Self {
            _monitor: KillOnDrop::spawn(&mut command),
            host,
            interface,
            output,
            before: 0,
        };
        blocking::until_true("changes are printed", || {
            host.ip(&["link", "set", interface, "alias", "watched"]);
            !this.printed().is_empty()
        });
        this.before = this.mark("101") + 1;
        this
    }

    fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap()
    }

    /// Changes the group, and returns the index of the line that reports it. All earlier changes are printed by then.
    fn mark(&self, group: &str) -> usize {
        self.host.ip(&["link", "set", self.interface, "group", group]);
        blocking::until_some("the new group is printed", || {
            self.printed()
                .lines()
                .position(|line| line.contains(&format!("group {group} ")))
        })
    }

    /// Returns what has changed since the start.
    pub fn finish(self) -> String {
        let end = self.mark("102");
        let printed = self.printed();
        printed
            .split_inclusive('\n')
            .take(end)
            .skip(self.before)
            .collect()
    }
}

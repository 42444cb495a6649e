//! Copies the rules and the home networks of Suricata into the output directory, where `trawlctl` finds them for the
//! analysis of a file. The users of `trawlctl` may not enter Suricata's own directory, which has the socket of its feed.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use trawl_content::CURRENT;
use trawl_util::{Flush, replace_file, replace_file_with};

use super::site_files::TEST_RULES;

pub const FILES: [&str; 2] = [trawl_local::RULES, trawl_local::HOME_NETWORKS];
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_secs(300);

/// Copies them whenever the content in `config` is replaced. Never returns.
pub async fn run(config: PathBuf, home: Vec<IpNet>, output: PathBuf) {
    let (current, mut copied) = (config.join(CURRENT), None);
    let networks = String::from_iter(home.iter().map(|network| format!("{network}\n")));
    loop {
        let version = current
            .metadata()
            .ok()
            .map(|found| (found.ino(), found.mtime(), found.mtime_nsec()));
        if version != copied {
            let (current, networks, output) = (current.clone(), networks.clone(), output.clone());
            match tokio::task::spawn_blocking(move || copy(&current, &networks, &output)).await {
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot copy the rules of Suricata; trawlctl may analyze files with older ones");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                _ => copied = version,
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn copy(content: &Path, networks: &str, output: &Path) -> io::Result<()> {
    let [rules, home] = FILES.map(|name| output.join(name));
    let names = trawl_content::tree::files(content)?.into_iter();
    let names = names.filter(|name| {
        name.extension().is_some_and(|ending| ending == "rules") && name != Path::new(TEST_RULES)
    });
    replace_file_with(
        &rules,
        &rules.with_extension("partial"),
        0o640,
        Flush::Nothing,
        |all| {
            for name in names {
                io::copy(&mut File::open(content.join(name))?, all)?;
                writeln!(all)?;
            }
            Ok(())
        },
    )?;
    replace_file(&home, networks.as_bytes(), 0o640, Flush::Nothing)
}

//! Both versions of Suricata, with their own rules for events.

use std::fs;
use std::path::PathBuf;

use trawl_api::AnalyzerStatus;
use trawl_config::pods::{Analyzer, AnalyzerSpec};
use trawl_fixtures::encapsulations::{Conversation, MARK};

use crate::{Pod, suricata_8};

pub const MARK_RULE: u64 = 1;

pub fn mark_rule() -> String {
    format!("alert tcp any any -> any any (msg:\"mark\"; content:\"{MARK}\"; sid:{MARK_RULE};)\n")
}

pub struct Suricata {
    pub program: String,
    pub rules: PathBuf,
}

impl Suricata {
    pub fn version_7() -> Self {
        Self {
            program: "suricata".into(),
            rules: "/etc/suricata/rules".into(),
        }
    }

    pub fn version_8() -> Self {
        let rules = std::env::var("TRAWL_SURICATA_8_RULES").expect("dev/test sets TRAWL_SURICATA_8_RULES");
        Self {
            program: suricata_8(),
            rules: rules.into(),
        }
    }

    /// A pod with the rules for events, and with the rule that [`Pod::settled_status`] needs.
    pub fn pod(&self, adjust: impl FnOnce(&mut AnalyzerSpec)) -> Pod {
        let pod = Pod::new(Analyzer::Suricata, &self.program, adjust);
        for file in fs::read_dir(&self.rules).unwrap().flatten() {
            let name = file.file_name().into_string().unwrap();
            if name.ends_with("-events.rules") {
                fs::copy(file.path(), pod.path("upstream").join(name)).unwrap();
            }
        }
        fs::write(pod.path("upstream/mark.rules"), mark_rule()).unwrap();
        pod
    }
}

impl Pod {
    /// The status once Suricata's statistics include all frames that were sent.
    pub async fn settled_status(&self) -> AnalyzerStatus {
        self.send(Conversation::IP4.frames(&[])).await;
        self.until("the last alert", |_| {
            self.observations.rules().contains(&MARK_RULE)
        })
        .await;
        let uptime = || self.report.borrow().statistics.latest.uptime;
        let marked = uptime();
        self.until("later statistics", |_| uptime() > marked.map(|at| at + 2))
            .await;
        self.status()
    }
}

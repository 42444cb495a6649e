//! Says in a verdict that the alert involves more flows than the one that was searched for.

use trawl_artifact::manifest::Manifest;
use trawl_artifact::omission::OmissionCause;
use trawl_artifact::verdict::Verdict;
use trawl_config::pods::FlowDetails;

const NEEDED: &str = "the rule or its protocol involves other flows, which the file may lack";
/// No remark, because it would put a note on every file of a Suricata that does not log its rules.
const UNKNOWN: &str = " (without the rule's text, it is not known whether the rule needs other flows)";
const SEPARATOR: &str = "; ";

pub(super) fn add_to(verdict: Verdict, details: &FlowDetails, manifest: &Manifest) -> Verdict {
    let is_one_flow = manifest.archive.is_some() && details.severity.is_some();
    let mut parts = Vec::from_iter(verdict.message.split(SEPARATOR).map(str::to_owned));
    let if_it_fits = |parts: &[String]| {
        let message = parts.join(SEPARATOR);
        Some(Verdict::new(verdict.finding, &message)).filter(|new| new.to_comment().contains(message.trim()))
    };
    match details.needs_other_flows {
        Some(true) => {
            // The message ends with these remarks, which must not give way either.
            let is_logged = manifest
                .omissions
                .iter()
                .any(|gap| gap.cause == OmissionCause::OnlyLoggedPacket);
            let is_unauthenticated = manifest
                .archive
                .and_then(|part| part.authentication_warning())
                .is_some();
            let essential = 1 + usize::from(is_logged) + usize::from(is_unauthenticated);
            parts.push(NEEDED.into());
            loop {
                if let Some(new) = if_it_fits(&parts) {
                    return new;
                }
                if parts.len() > essential + 1 {
                    parts.remove(parts.len() - essential - 1);
                } else if parts[0].pop().is_none() {
                    parts.remove(0);
                }
            }
        }
        None if is_one_flow && verdict.warning().is_none() => {
            parts[0] += UNKNOWN;
            if_it_fits(&parts).unwrap_or(verdict)
        }
        _ => verdict,
    }
}

//! The reasons of a managed analyzer name the settings of a cluster. This names those of one machine instead.

/// A phrase of a cluster, and its replacement. Longer phrases come first.
const PHRASES: [(&str, &str); 22] = [
    (
        "provide *.rules files through analyzers.suricata.upstream in trawl.yaml, or through configMap or customContent in the tap",
        "give it --rules or --fetch-rules",
    ),
    (
        "check the server, and allow it in network.content (NetworkPolicy trawl-content)",
        "check the network, or give it --rules instead",
    ),
    ("check its source and content.proxy", "check its source"),
    (
        "raise the memory limit of Suricata in the tap",
        "raise --suricata-memory",
    ),
    (
        "raise the analyzer's memory or CPU limit",
        "check the memory of the machine",
    ),
    (
        "raise its CPU limit, or give it a filter, a cutOff or cutEncrypted",
        "raise --threads, or add --feed-filter, --cut-off or --cut-encrypted",
    ),
    ("raise its CPU limit", "raise --threads"),
    ("raise sensor.logVolumeMiB", "free disk space"),
    ("; raise analyzers.suricata.ringMiB in trawl.yaml", ""),
    ("; set analyzers.suricata.feed in trawl.yaml to auto", ""),
    (
        "correct analyzers.suricata.image or .command in trawl.yaml",
        "install Suricata again",
    ),
    ("spec.analyzers.homeNetworks", "--home-net"),
    ("use the filter of the tap", "use --feed-filter"),
    ("see the log of its container", "see its journal"),
    ("delete the pod", "restart the service"),
    ("the tap's own settings and files", "the files of --rules"),
    ("settings of the tap", "files of --rules"),
    ("the ConfigMap", "--rules"),
    ("the image has no program", "cannot find the program"),
    ("check its memory limit", "check the memory of the machine"),
    ("its container", "its supervisor"),
    ("its log volume", "its disk"),
];

pub fn for_one_machine(reason: &str) -> String {
    let replace = |text: String, (phrase, replacement): &(&str, &str)| text.replace(phrase, replacement);
    PHRASES.iter().fold(reason.into(), replace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_phrase_is_still_in_the_code_of_the_cluster() {
        let adapters = concat!(env!("CARGO_MANIFEST_DIR"), "/../../adapters");
        let files = ["analyzer", "content", "supervisor"]
            .map(|name| glob::glob(&format!("{adapters}/{name}/src/**/*.rs")).unwrap());
        let code = String::from_iter(
            files
                .into_iter()
                .flatten()
                .map(|file| std::fs::read_to_string(file.unwrap()).unwrap()),
        );
        let code = code
            .replace("analyzers.{}", "analyzers.suricata")
            .replace("analyzers.{name}", "analyzers.suricata");
        for (phrase, _) in PHRASES {
            assert!(code.contains(phrase), "{phrase}");
        }
    }
}

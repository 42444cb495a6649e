//! The settings of the archive of alert flows, as captured reads them.

use std::path::Path;

use crate::configuration::site::FlowArchive;

/// The unit of captured imports this credential, because its user cannot read the files of this boot.
const CREDENTIAL: &str = "trawl.archive-key";

/// Variables of captured.
pub fn environment(archive: &FlowArchive) -> String {
    let key =
        (archive.key.is_some()).then(|| format!("/run/credentials/trawl-captured.service/{CREDENTIAL}"));
    [
        ("ARCHIVE_SIZE", &archive.size),
        ("ARCHIVE_KEEP_FREE", &archive.keep_free),
        ("ARCHIVE_KEY", &key),
        ("FLOW_HISTORY_DAILY_WRITES", &archive.flow_history_daily_writes),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some(format!("TRAWL_{name}={}\n", value.as_ref()?)))
    .collect()
}

pub fn write_key(archive: &FlowArchive) -> anyhow::Result<()> {
    let path = Path::new(crate::archive_key::OF_CONFIGURATION);
    archive
        .key_bytes()
        .map_or(Ok(()), |key| super::write(path, 0o600, &key))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::joining;

    #[test]
    fn variables_are_only_those_that_the_file_names() {
        let of = |archive| environment(&joining(&json!({"archive": archive})).archive);
        assert_eq!(of(json!({})), "");
        assert_eq!(
            of(json!({"flowHistoryDailyWrites": "100%"})),
            "TRAWL_FLOW_HISTORY_DAILY_WRITES=100%\n"
        );
        assert_eq!(
            of(json!({"size": "30%", "keepFree": "5Gi", "key": "A".repeat(43) + "="})),
            "TRAWL_ARCHIVE_SIZE=30%\nTRAWL_ARCHIVE_KEEP_FREE=5Gi\n\
             TRAWL_ARCHIVE_KEY=/run/credentials/trawl-captured.service/trawl.archive-key\n"
        );
    }
}

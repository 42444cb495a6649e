//! Looks for what `suricata-update` has left out although it succeeded.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use trawl_content::ContentError;
use trawl_content::layer::LayerWriter;
use trawl_content::rules::{self, DROPPED_FILE};
use trawl_supervisor::Output;

use super::UPDATED_RULES;

/// Marks Suricata's own event rules, which it adds from the image. Not all of their sids are in the reserved range.
const EVENT_RULE: &str = "msg:\"SURICATA ";

/// Refuses a download without rules, such as the page of a proxy. Records the rules that it could not parse, as far as
/// the kept lines of its output name them.
pub fn complete(layer: &mut LayerWriter, output: &Output) -> Result<(), ContentError> {
    let mut has_rules = false;
    let file = BufReader::new(File::open(layer.root().join(UPDATED_RULES))?);
    rules::filter(file, io::sink(), |rule| {
        has_rules = has_rules || !rule.text().replace("msg: ", "msg:").contains(EVENT_RULE);
        true
    })?;
    if !has_rules {
        return Err(ContentError::Invalid(
            "suricata-update found no rules in its download; check its source and the proxy".into(),
        ));
    }
    let dropped: String = (output.errors.iter())
        .filter_map(|error| Some(error.split_once("Failed to parse rule: ")?.1))
        .filter(|rule| !rule.starts_with('#'))
        .map(|rule| rules::signature_id(rule).map_or(" unknown\n".into(), |sid| format!(" (sid:{sid};)\n")))
        .collect();
    if !dropped.is_empty() {
        let mut file = layer.create(Path::new(DROPPED_FILE), dropped.len() as u64)?;
        file.write_all(dropped.as_bytes())?;
    }
    Ok(())
}

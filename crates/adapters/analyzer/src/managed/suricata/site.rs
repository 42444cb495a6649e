//! Applies the site settings of a tap to the staged content of Suricata.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::io::{self, BufRead, Write};
use std::path::Path;

use trawl_config::site::SiteSettings;
use trawl_content::{ContentError, rules, tree};

use super::{DISABLED_SIDS, NETWORKS, THRESHOLDS, YAML_HEADER, is_configuration, rule_ids};
use crate::managed::site::networks;
use crate::settings::network_variables;

/// Runs after the generated files were added.
pub fn apply(directory: &Path, rule_files: &[String], site: &SiteSettings) -> Result<(), ContentError> {
    let variables = network_variables(
        &networks(&site.home_networks)?,
        &networks(&site.external_networks)?,
        &configuration_texts(directory)?,
    );
    fs::write(directory.join(NETWORKS), format!("{YAML_HEADER}{variables}"))?;

    let mut thresholds = fs::File::options()
        .append(true)
        .open(directory.join(THRESHOLDS))?;
    for line in &site.thresholds {
        writeln!(thresholds, "\n{line}")?;
    }

    let mut disabled = disabled_by_content(directory)?;
    disabled.extend(&site.disabled_rules);
    let mut found = BTreeSet::new();
    for file in rule_files {
        rules::rewrite(&directory.join(file), |input, output| {
            without_rules(input, output, &disabled, &mut found)
        })?;
    }
    Ok(rule_ids::write(directory, &found)?)
}

/// The text of each configuration file of this content.
pub fn configuration_texts(directory: &Path) -> Result<Vec<String>, ContentError> {
    let mut texts = Vec::new();
    for file in tree::files(directory)?
        .iter()
        .filter(|file| is_configuration(file))
    {
        texts.push(String::from_utf8_lossy(&fs::read(directory.join(file))?).into_owned());
    }
    Ok(texts)
}

fn disabled_by_content(directory: &Path) -> Result<HashSet<i64>, ContentError> {
    let bytes = match fs::read(directory.join(DISABLED_SIDS)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim());
    let sid = |(line, number): (&str, u32)| {
        let invalid = |_| format!("{DISABLED_SIDS}, line {number} is not a sid; correct the file");
        line.parse().map_err(invalid).map_err(ContentError::Invalid)
    };
    lines
        .zip(1..)
        .filter(|(line, _)| !line.is_empty())
        .map(sid)
        .collect()
}

/// Turns rules into comments, so that errors keep their line numbers. Adds the ID of every rule to `found`.
fn without_rules(
    input: impl BufRead,
    output: impl Write,
    disabled: &HashSet<i64>,
    found: &mut BTreeSet<u32>,
) -> io::Result<()> {
    rules::filter(input, output, |rule| {
        let sid = rule.sid();
        found.extend(sid);
        sid.is_none_or(|sid| !disabled.contains(&sid.into()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_rules_become_comments() {
        let kept = "alert ip any any -> any any (msg:\"a\\; sid:7\\;\"; sid:77;)\n# sid:7; \\\nalert ip any any -> any any (sid:1;)\n";
        let rules = format!(
            "{kept}alert ip any any -> any any ( sid : 7 ;)\r\nalert ip any any -> any any \\\n (sid:8;)"
        );
        let expected = format!(
            "{kept}#alert ip any any -> any any ( sid : 7 ;)\r\n#alert ip any any -> any any \\\n# (sid:8;)"
        );
        let (mut output, mut found) = (Vec::new(), BTreeSet::new());
        without_rules(rules.as_bytes(), &mut output, &[7, 8].into(), &mut found).unwrap();
        assert_eq!(found, [1, 7, 8, 77].into());
        assert_eq!(String::from_utf8(output).unwrap(), expected);
    }
}

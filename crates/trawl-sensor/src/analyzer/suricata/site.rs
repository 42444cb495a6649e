//! Applies the site settings of a tap to the staged content of Suricata.

use std::collections::HashSet;
use std::fs;
use std::io::Write;
use std::path::Path;

use trawl_config::site::SiteSettings;
use trawl_content::ContentError;

use super::{NETWORKS, THRESHOLDS, YAML_HEADER};
use crate::analyzer::site::networks;

/// Runs after the generated files were added to `files`.
pub fn apply(directory: &Path, files: &[String], site: &SiteSettings) -> Result<(), ContentError> {
    let mut variables = String::new();
    for (name, texts) in [
        ("HOME_NET", &site.home_networks),
        ("EXTERNAL_NET", &site.external_networks),
    ] {
        let blocks: Vec<_> = networks(texts)?.iter().map(ToString::to_string).collect();
        if !blocks.is_empty() {
            variables += &format!("vars.address-groups.{name}: \"[{}]\"\n", blocks.join(","));
        }
    }
    // Suricata refuses the default, which negates the home networks, when they hold all addresses.
    if site.external_networks.is_empty() && networks(&site.home_networks)?.iter().any(|home| home.prefix == 0)
    {
        variables += "vars.address-groups.EXTERNAL_NET: \"any\"\n";
    }
    let variables = if variables.is_empty() { "{}\n" } else { &variables };
    fs::write(directory.join(NETWORKS), format!("{YAML_HEADER}{variables}"))?;

    let mut thresholds = fs::File::options()
        .append(true)
        .open(directory.join(THRESHOLDS))?;
    for line in &site.thresholds {
        writeln!(thresholds, "\n{line}")?;
    }

    let disabled: HashSet<i64> = site.disabled_rules.iter().copied().collect();
    for file in files
        .iter()
        .filter(|file| file.ends_with(".rules") && !disabled.is_empty())
    {
        let path = directory.join(file);
        fs::write(&path, without_rules(&fs::read(&path)?, &disabled))?;
    }
    Ok(())
}

/// Turns rules into comments, so that errors keep their line numbers.
fn without_rules(text: &[u8], disabled: &HashSet<i64>) -> Vec<u8> {
    let (mut output, mut lines) = (Vec::with_capacity(text.len()), Vec::new());
    let mut all = text.split_inclusive(|byte| *byte == b'\n').peekable();
    while let Some(line) = all.next() {
        lines.push(line);
        let is_comment = line.trim_ascii().starts_with(b"#");
        if !is_comment && line.trim_ascii().ends_with(b"\\") && all.peek().is_some() {
            continue;
        }
        let pieces = lines
            .iter()
            .map(|line| line.trim_ascii())
            .filter(|line| !line.starts_with(b"#"));
        let rule: Vec<_> = pieces
            .map(|line| line.strip_suffix(b"\\").unwrap_or(line))
            .collect();
        let is_disabled =
            signature_id(&String::from_utf8_lossy(&rule.concat())).is_some_and(|id| disabled.contains(&id));
        for line in lines.drain(..) {
            output.extend(is_disabled.then_some(b'#'));
            output.extend_from_slice(line);
        }
    }
    output
}

/// A semicolon within a value must be escaped, so every other one ends an option.
fn signature_id(rule: &str) -> Option<i64> {
    let options = rule.split_once('(')?.1.replace("\\;", "");
    let value = |option: &str| {
        let (name, value) = option.split_once(':')?;
        name.trim()
            .eq_ignore_ascii_case("sid")
            .then(|| value.trim().trim_matches('"').parse().ok())?
    };
    options.split(';').find_map(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_addresses_are_external_when_all_are_home() {
        let variables = |home: &str, external: &[&str]| {
            let directory = tempfile::tempdir().unwrap();
            fs::write(directory.path().join(THRESHOLDS), "").unwrap();
            let site = SiteSettings {
                home_networks: vec![home.into()],
                external_networks: external.iter().map(|&text| text.into()).collect(),
                ..SiteSettings::default()
            };
            apply(directory.path(), &[], &site).unwrap();
            fs::read_to_string(directory.path().join(NETWORKS)).unwrap()
        };
        for home in ["0.0.0.0/0", "::/0"] {
            assert!(variables(home, &[]).ends_with("EXTERNAL_NET: \"any\"\n"));
        }
        assert!(variables("::/0", &["10.0.0.0/8"]).ends_with("EXTERNAL_NET: \"[10.0.0.0/8]\"\n"));
        assert!(!variables("10.0.0.0/8", &[]).contains("EXTERNAL_NET"));
    }

    #[test]
    fn only_the_named_rules_become_comments() {
        let kept = "alert ip any any -> any any (msg:\"a\\; sid:7\\;\"; sid:77;)\n# sid:7; \\\nalert ip any any -> any any (sid:1;)\n";
        let rules = format!(
            "{kept}alert ip any any -> any any ( sid : 7 ;)\r\nalert ip any any -> any any \\\n (sid:8;)"
        );
        let expected = format!(
            "{kept}#alert ip any any -> any any ( sid : 7 ;)\r\n#alert ip any any -> any any \\\n# (sid:8;)"
        );
        let output = without_rules(rules.as_bytes(), &[7, 8].into());
        assert_eq!(String::from_utf8(output).unwrap(), expected);
    }
}

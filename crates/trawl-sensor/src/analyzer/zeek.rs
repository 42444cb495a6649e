//! Configuration and command line of Zeek.

use trawl_content::ContentError;

use super::program::loadable;

const CONFIGURATION: &str = include_str!("../../config/trawl.zeek");
const OWN_SCRIPT: &str = "trawl.zeek";
const LOAD: &str = "__load__.zeek";

/// The files that Trawl generates for content with these `files`. Scripts and packages at the top are loaded.
pub fn configuration(files: &[String]) -> Result<Vec<(&'static str, String)>, ContentError> {
    let mut loads = String::from("# The scripts and packages of the content.\n");
    for file in files {
        let name = match file.split_once('/') {
            Some((package, LOAD)) => package,
            None if file.ends_with(".zeek") && file != OWN_SCRIPT => file,
            _ => continue,
        };
        loads += &format!("@load ./{}\n", loadable(name)?);
    }
    Ok(vec![(OWN_SCRIPT, CONFIGURATION.into()), (LOAD, loads)])
}

/// Zeek writes its logs into its working directory.
pub fn run_arguments(config: &str, interface: &str) -> Vec<String> {
    ["-i".into(), format!("af_packet::{interface}")]
        .into_iter()
        .chain(scripts(config))
        .collect()
}

pub fn check_arguments(config: &str) -> Vec<String> {
    ["-a".into()].into_iter().chain(scripts(config)).collect()
}

fn scripts(config: &str) -> [String; 2] {
    [OWN_SCRIPT, LOAD].map(|script| format!("{config}/{script}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loads_scripts_and_packages_at_the_top() {
        let files = [
            "a.zeek",
            "intel.dat",
            "ja3/__load__.zeek",
            "ja3/main.zeek",
            "trawl.zeek",
        ]
        .map(String::from);
        assert!(
            configuration(&files).unwrap()[1]
                .1
                .ends_with(".\n@load ./a.zeek\n@load ./ja3\n")
        );
        assert!(configuration(&["a b.zeek".into()]).is_err());
    }
}

//! Configuration and command line of Zeek.

use std::net::IpAddr;

use trawl_config::site::SiteSettings;
use trawl_content::ContentError;

use super::program::{GeneratedFile, loadable};
use super::site::networks;

const CONFIGURATION: &str = include_str!("../../config/trawl.zeek");
const OWN_SCRIPT: &str = "trawl.zeek";
/// Loaded after all content, which cannot replace it.
pub const LAST_SCRIPT: &str = "trawl-site.zeek";
const LOAD: &str = "__load__.zeek";

/// The files that Trawl generates for content with these `files`. Scripts and packages at the top are loaded.
pub fn configuration(files: &[String]) -> Result<Vec<GeneratedFile>, ContentError> {
    let mut loads = String::from("# The scripts and packages of the content.\n");
    for file in files {
        let name = match file.split_once('/') {
            Some((package, LOAD)) => package,
            None if file.ends_with(".zeek") && file != OWN_SCRIPT && file != LAST_SCRIPT => file,
            _ => continue,
        };
        loads += &format!("@load ./{}\n", loadable(name)?);
    }
    Ok(vec![
        GeneratedFile::new(OWN_SCRIPT, CONFIGURATION.into()),
        GeneratedFile::new(LOAD, loads),
    ])
}

pub fn last_script(site: &SiteSettings) -> Result<String, ContentError> {
    let mut script =
        String::from("# The sensor reads fields by these names.\nredef Log::default_scope_sep = \".\";\n");
    // Zeek applies these after zeek_init, so the errors of a failed start are still printed.
    script += "# Messages quote traffic, so they stay out of the container's log.\n";
    script += "redef Reporter::warnings_to_stderr = F;\nredef Reporter::errors_to_stderr = F;\n";
    let subnets = networks(&site.home_networks)?
        .into_iter()
        .map(|network| match network.addr() {
            IpAddr::V4(_) => network.to_string(),
            IpAddr::V6(address) => format!("[{address}]/{}", network.prefix_len()),
        });
    if !site.home_networks.is_empty() {
        // Otherwise Zeek adds all private ranges when it starts.
        script += "redef Site::private_address_space_is_local = F;\n";
        script += &format!(
            "redef Site::local_nets = {{ {} }};\n",
            subnets.collect::<Vec<_>>().join(", ")
        );
    }
    Ok(script)
}

/// Without the interface of a veth feed it reads a ring. Zeek writes its logs into its working directory.
pub fn run_arguments(config: &str, veth: Option<&str>) -> Vec<String> {
    let interface = veth.map_or(trawl_feed::INTERFACE.into(), |name| format!("af_packet::{name}"));
    ["-i".into(), interface]
        .into_iter()
        .chain(scripts(config))
        .collect()
}

pub fn check_arguments(config: &str) -> Vec<String> {
    ["-a".into()].into_iter().chain(scripts(config)).collect()
}

fn scripts(config: &str) -> [String; 3] {
    [OWN_SCRIPT, LOAD, LAST_SCRIPT].map(|script| format!("{config}/{script}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_networks_become_subnets_and_nothing_else() {
        let script = |networks: &[&str]| {
            last_script(&SiteSettings {
                home_networks: networks.iter().map(ToString::to_string).collect(),
                ..SiteSettings::default()
            })
        };
        let text = script(&["192.0.2.7", "2001:db8::/32"]).unwrap();
        assert!(
            text.ends_with("redef Site::local_nets = { 192.0.2.7/32, [2001:db8::]/32 };\n"),
            "{text}"
        );
        assert!(text.contains("redef Site::private_address_space_is_local = F;\n"));
        assert!(!script(&[]).unwrap().contains("Site::"));
        assert!(script(&["10.0.0.0/8 }; event"]).is_err());
    }

    #[test]
    fn messages_of_zeek_stay_out_of_its_standard_error() {
        let text = last_script(&SiteSettings::default()).unwrap();
        for level in ["warnings", "errors"] {
            assert!(text.contains(&format!("redef Reporter::{level}_to_stderr = F;\n")));
        }
    }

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
                .text
                .ends_with(".\n@load ./a.zeek\n@load ./ja3\n")
        );
        assert!(configuration(&["a b.zeek".into()]).is_err());
    }
}

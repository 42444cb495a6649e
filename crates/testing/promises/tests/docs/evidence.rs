//! The commands with which a third party verifies a capture, as the manual prints them.

use std::fs;
use std::process::Command;

use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_fixtures::stored;

const CAPTURE: &str = "store/captures/trawl-system/22222222-2222-4222-8222-222222222222";

/// Runs the first block of commands below the heading, with `key` in place of its example.
fn verifies(file: &[u8], manifest: &str, key: &str) -> bool {
    let page = crate::read("docs/investigate/evidence.md");
    let (_, section) = page.split_once("## Verify without Trawl").expect("the heading");
    let block = section.split("```").nth(1).expect("the commands");
    let commands = block.lines().skip(1).filter(|line| !line.starts_with("KEY="));
    let directory = tempfile::tempdir().expect("directory");
    fs::write(directory.path().join("evidence.pcapng"), file).expect("file");
    fs::write(directory.path().join("evidence.pcapng.manifest.json"), manifest).expect("manifest");
    let mut shell = Command::new("sh");
    shell.args(["-c", &Vec::from_iter(commands).join("\n")]);
    let output = shell.env("KEY", key).current_dir(directory.path()).output();
    output.expect("sh starts").status.success()
}

#[test]
fn standard_tools_verify_a_capture_and_notice_each_change() {
    for release in ["105d3af", "b9d0b08", "801334b0", "d7bf8c57"] {
        let file = fs::read(stored::path(&format!("{release}/{CAPTURE}/capture.pcapng"))).expect("file");
        let manifest = stored::text(&format!("{release}/{CAPTURE}/manifest.json"));
        assert!(verifies(&file, &manifest, PUBLIC_KEY), "{release}");
        assert!(!verifies(&file[..file.len() - 4], &manifest, PUBLIC_KEY));
        assert!(!verifies(
            &file,
            &manifest.replace("mirror0", "mirror1"),
            PUBLIC_KEY
        ));
        assert!(!verifies(
            &file,
            &manifest,
            "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo="
        ));
    }
}

#[test]
fn standard_tools_verify_an_export_with_a_context() {
    let name = "0.4.0/standalone/alert-fc15c8050bf20d7304b8dbb2988c19f4-context.pcapng";
    let file = fs::read(stored::path(name)).expect("file");
    assert!(verifies(
        &file,
        &stored::text(&format!("{name}.manifest.json")),
        PUBLIC_KEY
    ));
}

//! Compiles `src/library.rs` into the shared object that programs preload.
//!
//! Cargo cannot do that: a library without `std` needs `panic = "abort"`, which a profile sets for all crates or none.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(preload)");
    for source in ["library.rs", "format.rs", "reader.rs", "preload.rs", "preload"] {
        println!("cargo::rerun-if-changed=src/{source}");
    }
    let variable = |name| env::var_os(name).unwrap_or_else(|| panic!("cargo sets {name}"));
    let mut rustc = Command::new(variable("RUSTC"));
    rustc
        .args(["src/library.rs", "--crate-name=trawl_feed", "--crate-type=cdylib"])
        .args(["--edition=2024", "--cfg=preload", "--cap-lints=allow"])
        .args(["-Cpanic=abort", "-Copt-level=3", "-Clto=fat", "-Cstrip=symbols"])
        // Without start files it names no C library and no symbol version, so that it loads into any image.
        .args(["-Clink-arg=-nostartfiles", "-Ctarget-feature=-crt-static"])
        .arg("--target")
        .arg(variable("TARGET"))
        .arg("-o")
        .arg(Path::new(&variable("OUT_DIR")).join("libtrawl-feed.so"));
    if let Ok(linker) = env::var("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={linker}"));
    }
    let status = rustc.status().expect("rustc starts");
    assert!(status.success(), "the preloaded library does not compile");
}

//! Generates the clients from `proto/`, without protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["health.proto", "observer.proto"], ["proto"])?;
    Ok(tonic_prost_build::configure()
        .build_server(false)
        .build_transport(false)
        .compile_fds(files)?)
}

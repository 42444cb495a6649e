//! Generates the client from `proto/observer.proto`, without protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["observer.proto"], ["proto"])?;
    Ok(tonic_prost_build::configure()
        .build_server(false)
        .build_transport(false)
        .compile_fds(files)?)
}

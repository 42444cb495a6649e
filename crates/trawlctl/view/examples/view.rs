//! Shows what a capture file holds: `view FILE PUBLIC-KEY`. For the demo, as it compiles faster than `trawlctl`.

use std::error::Error;
use std::fs::File;

use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_view::{LoadedManifest, SignatureCheck, View};

fn main() -> Result<(), Box<dyn Error>> {
    let [_, file, key] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: view FILE PUBLIC-KEY".into());
    };
    let path = format!("{file}.manifest.json").into();
    let manifest = Manifest::from_json(&std::fs::read(&path)?)?;
    TrustedKeys::parse(&[key])?.check(&manifest)?;
    let manifest = LoadedManifest {
        manifest,
        path,
        signature: SignatureCheck::Verified,
    };
    let view = View::read(file.clone(), File::open(file)?, Some(manifest), |_| {})?;
    println!("{}", view.text(4, false));
    match view.problems() {
        [] => Ok(()),
        problems => Err(problems.join("; ").into()),
    }
}

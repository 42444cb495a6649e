//! `view view|follow FILE PUBLIC-KEY` does what those commands of `trawlctl capture` do. For the demo, as it compiles faster.

use std::error::Error;
use std::fs::File;
use std::ops::ControlFlow;

use trawl_artifact::manifest::Manifest;
use trawl_artifact::signature::TrustedKeys;
use trawl_transcript::{Format, Selection, Transcript, write_text};
use trawl_view::{LoadedManifest, SignatureCheck, View};

fn main() -> Result<(), Box<dyn Error>> {
    let [_, command, file, key] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: view view|follow FILE PUBLIC-KEY".into());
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
    if command == "follow" {
        let content = File::open(file)?;
        let transcript = Transcript::find(&content, &Selection::default())?;
        let format = Format {
            is_hex: false,
            decodes_http: true,
        };
        write_text(&transcript, &content, format, &mut |text| {
            print!("{text}");
            ControlFlow::Continue(())
        })?;
    } else {
        println!("{}", view.text(3, false));
    }
    match view.problems() {
        [] => Ok(()),
        problems => Err(problems.join("; ").into()),
    }
}

//! Makes the running program startable in any image, whichever C library that has.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs, io};

const LOADER: &str = "ld.so";
const PROGRAM: &str = "trawl-sensor";

/// Copies this program, its dynamic loader and its libraries into `directory`.
///
/// # Errors
/// A file cannot be copied, or the program is linked statically.
pub fn install(directory: &Path) -> io::Result<()> {
    let program = env::current_exe()?;
    let maps = fs::read_to_string("/proc/self/maps")?;
    let code = maps.lines().filter(|line| line.contains(" r-xp "));
    let files: BTreeSet<&Path> = code
        .filter_map(|line| Some(Path::new(&line[line.find('/')?..])))
        .collect();
    for file in files {
        let name = match file.file_name().and_then(|name| name.to_str()) {
            _ if file == program => PROGRAM,
            Some(name) if name.starts_with("ld-") => LOADER,
            name => name.unwrap_or_default(),
        };
        // An init container can run twice, and the first copy can be read-only or in use.
        let _ = fs::remove_file(directory.join(name));
        fs::copy(file, directory.join(name))?;
    }
    match directory.join(LOADER).exists() {
        true => Ok(()),
        false => Err(io::Error::other("this program must be linked dynamically")),
    }
}

/// The command that starts the copy in `directory`. It sets no variable that the analyzer would inherit.
pub fn command(directory: &Path) -> Vec<String> {
    let directory = directory.display();
    vec![
        format!("{directory}/{LOADER}"),
        "--library-path".into(),
        directory.to_string(),
        format!("{directory}/{PROGRAM}"),
    ]
}

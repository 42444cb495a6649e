//! Makes the running program startable in any image, whichever C library that has.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

const LOADER: &str = "ld.so";
const PROGRAM: &str = "trawl-sensor";

/// Copies this program, its dynamic loader and its libraries into `directory`.
///
/// # Errors
/// A file cannot be copied, or the program is linked statically.
pub fn install(directory: &Path) -> io::Result<()> {
    let program = env::current_exe()?;
    // What `ldd` does. A library is searched under its soname, which need not be the name of its file.
    let listed = Command::new(&program)
        .env("LD_TRACE_LOADED_OBJECTS", "1")
        .output()?;
    let listed = String::from_utf8_lossy(&listed.stdout);
    for (name, file) in listed.lines().filter_map(library).chain([(PROGRAM, &*program)]) {
        // An init container can run twice, and the first copy can be read-only or in use.
        let _ = fs::remove_file(directory.join(name));
        fs::copy(file, directory.join(name))?;
    }
    match directory.join(LOADER).exists() {
        true => Ok(()),
        false => Err(io::Error::other("this program must be linked dynamically")),
    }
}

/// Parses `soname => path (address)`. The loader has a path in place of a soname, and the vDSO has no path.
fn library(line: &str) -> Option<(&str, &Path)> {
    let (names, _) = line.trim().rsplit_once(" (")?;
    let (name, path) = names.split_once(" => ").unwrap_or((names, names));
    let name = if name.contains('/') { LOADER } else { name };
    path.contains('/').then(|| (name, Path::new(path)))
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

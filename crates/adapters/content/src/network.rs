//! Gives `suricata-update` the proxy and the authorities of the content settings.

use trawl_config::analyzers::ContentSettings;

/// `SSL_CERT_FILE` replaces the authorities of the image, whose path only its Python knows. So this joins them with the
/// additional ones in the working directory, and then becomes the program.
const ADD_AUTHORITIES: &str = "\
import os, pathlib, ssl, sys
own = ssl.get_default_verify_paths().cafile
joined = pathlib.Path('authorities.pem').absolute()
joined.write_bytes((pathlib.Path(own).read_bytes() if own else b'') + b'\\n' + os.environb.pop(b'TRAWL_CA_PEM'))
os.environ['SSL_CERT_FILE'] = str(joined)
os.execvp(sys.argv[1], sys.argv[1:])";

/// A program with its arguments, and further variables for it.
#[derive(Debug)]
pub struct Command {
    pub words: Vec<String>,
    pub environment: Vec<(String, String)>,
}

/// The command that runs the Python program `words` with `settings`. It needs a writable working directory.
pub fn python_command(mut words: Vec<String>, settings: &ContentSettings) -> Command {
    let mut environment = settings.proxy_variables();
    if let Some(pem) = &settings.ca_pem {
        words.splice(..0, ["python3", "-c", ADD_AUTHORITIES].map(String::from));
        environment.push(("TRAWL_CA_PEM".into(), pem.clone()));
    }
    Command { words, environment }
}

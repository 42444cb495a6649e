//! `trawlctl keys`: generates the key that signs manifests, and explains how to install it.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use trawl_artifact::signature::SigningKey;
use trawl_config::signing::PRIVATE_KEY_FILE;

use trawl_client::Failure;

/// Generates a key and writes its private half into `directory`, which must not hold one.
pub fn generate(namespace: Option<&str>, directory: &Path) -> Result<(), Failure> {
    let (key, text) = SigningKey::generate().map_err(|error| Failure::new(error.to_string()))?;
    let path = directory.join(PRIVATE_KEY_FILE);
    write(&path, &text)?;
    let namespace = namespace.unwrap_or("trawl-system");
    trawl_client::output::line(&instructions(&path, namespace, &key.public_key()))
}

/// Creates the file with mode 0600.
fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let created = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    let mut file = created.map_err(|error| {
        let failure = Failure::new(format!("--out: cannot create {}: {error}", path.display()));
        failure.hint(if error.kind() == io::ErrorKind::AlreadyExists {
            "a key is never replaced: move the old one away, or name another directory"
        } else {
            "give a directory that exists and is writable"
        })
    })?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.map_err(|error| {
        let _ = std::fs::remove_file(path);
        Failure::new(format!("--out: cannot write {}: {error}", path.display()))
    })
}

fn instructions(path: &Path, namespace: &str, public_key: &str) -> String {
    let path = path.display();
    format!(
        "\
{path} is the private key. Only the runners need it. The overlay that installs Trawl makes
the Secret from it, if it is beside the kustomization.yaml; without an overlay:

  kubectl -n {namespace} create secret generic trawl-manifest-key --from-file={PRIVATE_KEY_FILE}={path}

Put the public key into the configuration, and give it to everyone who verifies captures:

  signing:
    publicKeys:
      - {public_key}

To change keys: put the new public key in front of the old one and restart the operator, then replace the
Secret. Keep the old public key as long as captures exist that were signed with it."
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn writes_private_key_with_mode_0600_and_never_replaces_it() {
        let directory = tempfile::tempdir().unwrap();
        generate(None, directory.path()).unwrap();
        let path = directory.path().join("private-key.pem");
        let text = std::fs::read_to_string(&path).unwrap();
        SigningKey::from_pem(&text).unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let again = generate(None, directory.path()).unwrap_err();
        assert!(again.to_string().starts_with("--out: cannot create"), "{again}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        assert!(generate(None, &directory.path().join("none")).is_err());
    }

    #[test]
    fn instructions_contain_the_public_key_but_not_the_private_key() {
        let (key, text) = SigningKey::generate().unwrap();
        let instructions = instructions(Path::new("/k/private-key.pem"), "ns", &key.public_key());
        assert!(
            instructions.contains(&format!("- {}", key.public_key())),
            "{instructions}"
        );
        assert!(instructions.contains("kubectl -n ns create secret generic trawl-manifest-key"));
        for line in text.lines().filter(|line| !line.starts_with('-')) {
            assert!(!instructions.contains(line));
        }
    }
}

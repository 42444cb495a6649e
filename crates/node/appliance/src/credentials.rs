//! What the status shows of the keys of this machine.

use std::fs;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use jiff::Timestamp;
use sha2::{Digest, Sha256};

pub const KUBELET_CERTIFICATE: &str = "/var/lib/rancher/k3s/agent/client-kubelet.crt";
/// Where the image keeps its SSH host key, and where other machines do.
const HOST_KEYS: [&str; 2] = [
    "/var/lib/ssh/ssh_host_ed25519_key.pub",
    "/etc/ssh/ssh_host_ed25519_key.pub",
];

/// When the certificate of the kubelet begins and ends. k3s issues it at each start.
pub fn validity() -> Option<Range<Timestamp>> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(&fs::read(KUBELET_CERTIFICATE).ok()?).ok()?;
    let validity = pem.parse_x509().ok()?.validity().clone();
    let [start, end] =
        [validity.not_before, validity.not_after].map(|time| Timestamp::from_second(time.timestamp()).ok());
    Some(start?..end?)
}

/// The fingerprint of the SSH host key, as `ssh-keygen -l` prints it.
pub fn host_fingerprint() -> Option<String> {
    fingerprint(&HOST_KEYS.iter().find_map(|path| fs::read_to_string(path).ok())?)
}

fn fingerprint(line: &str) -> Option<String> {
    let key = STANDARD.decode(line.split_whitespace().nth(1)?).ok()?;
    Some(format!("SHA256:{}", STANDARD_NO_PAD.encode(Sha256::digest(key))))
}

#[cfg(test)]
mod tests {
    #[test]
    fn fingerprint_is_that_of_ssh_keygen() {
        let line =
            "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFPIyYHU5Ywo/O3y3yluW7HrN8BJrRSCJXxA/elKoNex root@a\n";
        assert_eq!(
            super::fingerprint(line).unwrap(),
            "SHA256:59Y2ytEUjNSn6tfKGkrWKPNel1I1HoZy6hjcCDEhQ6E"
        );
    }
}

//! Object keys. They contain the UID of the CaptureJob, so that a re-created job never finds objects of the old one.

/// Key of the capture file of a job.
pub fn capture_key(namespace: &str, uid: &str) -> String {
    format!("captures/{namespace}/{uid}/capture.pcapng")
}

/// Key of the manifest of a job.
pub fn manifest_key(namespace: &str, uid: &str) -> String {
    format!("captures/{namespace}/{uid}/manifest.json")
}

/// Key of the annex of a job.
pub fn annex_key(namespace: &str, uid: &str) -> String {
    format!("captures/{namespace}/{uid}/annex.json")
}

/// Keys of all objects that a job can have.
pub fn all_keys(namespace: &str, uid: &str) -> [String; 3] {
    [capture_key, manifest_key, annex_key].map(|key| key(namespace, uid))
}

/// The UID in the key of an object of `namespace`.
pub fn uid_in<'a>(key: &'a str, namespace: &str) -> Option<&'a str> {
    let rest = key
        .strip_prefix("captures/")?
        .strip_prefix(namespace)?
        .strip_prefix('/')?;
    rest.split('/').next()
}

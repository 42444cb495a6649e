//! What the shipped manifest gives the daemon.

const MANIFEST: &str = include_str!("../../../../../../deploy/base/captured.yaml");

/// The value behind the first occurrence of `key` in the manifest.
pub fn shipped(key: &str) -> &'static str {
    let (_, rest) = MANIFEST
        .split_once(key)
        .unwrap_or_else(|| panic!("{key} is not in the manifest"));
    let end = rest.find([',', '}', ']', '\n']).unwrap_or(rest.len());
    rest[..end].trim()
}

/// A quantity of the manifest in MiB, as bytes.
pub fn shipped_mebibytes(key: &str) -> u64 {
    let number = shipped(key).trim_end_matches("Mi").parse::<u64>();
    number.unwrap_or_else(|_| panic!("{key} is not in Mi")) << 20
}

/// A CPU quantity of the manifest, in thousandths of a CPU.
pub fn shipped_cpu(key: &str) -> u64 {
    let text = shipped(key).trim_matches('"');
    let number = |text: &str| {
        text.parse::<u64>()
            .unwrap_or_else(|_| panic!("{key} is no CPU quantity"))
    };
    text.strip_suffix('m').map_or_else(|| number(text) * 1000, number)
}

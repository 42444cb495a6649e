//! What an envelope protects.

use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::EncryptionKey;
use crate::envelope::{self, EnvelopeFile, HEADER, Kind};
use crate::pages::{PAGE, Pages};

const SALT: u64 = 5;

fn file(salt: u64, key: Option<&EncryptionKey>) -> EnvelopeFile {
    EnvelopeFile::new(tempfile::tempfile().unwrap(), salt, key)
}

fn protected(file: &EnvelopeFile, payload: &[u8]) -> Vec<u8> {
    let mut buffer = Pages::default();
    envelope::begin(&mut buffer);
    buffer.extend(payload);
    file.write(Kind::Packets, 0, &mut buffer).unwrap();
    buffer[..HEADER + payload.len()].to_vec()
}

#[test]
fn no_nonce_is_used_twice_even_at_one_offset() {
    let key = EncryptionKey::generate().unwrap();
    let (before, reopened) = (file(SALT, Some(&key)), file(SALT, Some(&key)));
    let [a, b, c] = [&before, &before, &reopened].map(|file| protected(file, &[0; 32]).split_off(HEADER));
    assert!(a != b && b != c && a != c);
}

#[test]
fn change_of_any_encrypted_byte_is_refused() {
    let file = file(SALT, Some(&EncryptionKey::generate().unwrap()));
    let bytes = protected(&file, b"amount=1000");
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        assert_eq!(file.unprotect(Kind::Packets, 0, &mut changed), None, "{at}");
    }
}

#[test]
fn envelope_is_bound_to_key_file_offset_and_kind() {
    let [own, other] = [(); 2].map(|()| EncryptionKey::generate().unwrap());
    let key = Some(&own);
    let mut bytes = protected(&file(SALT, key), b"amount=1000");
    let opens = |salt, key, kind, offset| {
        file(salt, key)
            .unprotect(kind, offset, &mut bytes.clone())
            .is_some()
    };
    assert!(opens(SALT, key, Kind::Packets, 0));
    assert!(!opens(SALT, Some(&other), Kind::Packets, 0));
    assert!(!opens(SALT, None, Kind::Packets, 0));
    assert!(!opens(SALT + 1, key, Kind::Packets, 0));
    assert!(!opens(SALT, key, Kind::Packets, PAGE as u64));
    assert!(!opens(SALT, key, Kind::Index, 0));
    bytes[..4].copy_from_slice(&Kind::Index.magic());
    assert_eq!(file(SALT, key).unprotect(Kind::Index, 0, &mut bytes), None);
}

#[test]
fn nothing_is_written_without_a_key() {
    let (file, mut buffer) = (file(SALT, None), Pages::default());
    envelope::begin(&mut buffer);
    assert!(file.write(Kind::Packets, 0, &mut buffer).is_err());
    assert_eq!(file.file.metadata().unwrap().len(), 0);
}

#[test]
fn further_pages_are_read_only_for_a_longer_envelope() {
    let (file, mut buffer) = (file(SALT, Some(&[1; 32].into())), Pages::default());
    for (bytes, kind, is_found, pages) in [
        (PAGE - 1, Kind::Packets, true, 1),
        (PAGE, Kind::Packets, true, 1),
        (PAGE + 1, Kind::Packets, true, 3),
        (PAGE + 1, Kind::Index, false, 1),
    ] {
        let payload = vec![7; bytes - HEADER];
        protected(&file, &payload);
        assert_eq!(
            file.read(kind, 0, 0, &mut buffer).unwrap(),
            is_found.then_some(&payload[..])
        );
        assert_eq!(file.take_read_bytes(), pages * PAGE as u64);
    }
}

#[test]
fn stated_length_is_believed_up_to_64_mib() {
    let file = file(SALT, Some(&[1; 32].into()));
    protected(&file, b"short");
    for (bytes, is_read) in [(64 << 20, true), ((64 << 20) + 1, false)] {
        let length = (bytes - HEADER) as u32;
        file.file.write_all_at(&length.to_le_bytes(), 4).unwrap();
        assert_eq!(
            file.read(Kind::Packets, 0, 0, &mut Pages::default()).unwrap(),
            None
        );
        assert_eq!(file.take_read_bytes() > PAGE as u64, is_read);
    }
}

#[test]
fn read_error_is_not_taken_for_the_end_of_the_file() {
    assert!(!file(SALT, None).read_at(0, &mut [0]).unwrap());
    let directory = tempfile::tempdir().unwrap();
    let unreadable = EnvelopeFile::new(File::open(&directory).unwrap(), SALT, None);
    assert!(unreadable.read_at(0, &mut [0]).is_err());
}

use std::io::Write;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::*;

const FORMATS: [Compression; 2] = [Compression::Gzip, Compression::Zstd];

fn compress(format: Compression, content: &[u8]) -> Vec<u8> {
    match format {
        Compression::Zstd => compress_to_vec(content, CompressionLevel::Fastest),
        Compression::Gzip => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(content).unwrap();
            encoder.finish().unwrap()
        }
    }
}

fn lines(count: usize) -> Vec<u8> {
    let lines = (0..count).map(|number| format!("line {number}\n"));
    lines.collect::<String>().into()
}

/// What is read, and the error that follows it.
fn read(file: impl Read) -> (Vec<u8>, Option<io::Error>) {
    let (mut reader, mut content) = (Decompressor::new(file).unwrap(), Vec::new());
    let error = reader.read_to_end(&mut content).err();
    assert_eq!(reader.read(&mut [0]).is_err(), error.is_some(), "an error stays");
    (content, error)
}

/// Gives one byte at a time, as a slow pipe does.
struct Pipe<'a>(&'a [u8]);

impl Read for Pipe<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.by_ref().take(1).read(buffer)
    }
}

#[test]
fn passes_other_files_through() {
    for file in [&b""[..], b"\x1f", b"BZh", &lines(100)] {
        assert_eq!(Decompressor::new(file).unwrap().compression(), None);
        assert_eq!(read(Pipe(file)).0, file);
    }
}

#[test]
fn reads_all_members_of_a_file() {
    for format in FORMATS {
        let parts = [lines(100), Vec::new(), lines(7)];
        let file = parts.each_ref().map(|part| compress(format, part)).concat();
        assert_eq!(Decompressor::new(&file[..]).unwrap().compression(), Some(format));
        let (content, error) = read(Pipe(&file));
        assert!(
            content == parts.concat() && error.is_none(),
            "{format}: {error:?}"
        );
    }
}

#[test]
fn passes_over_skippable_frames() {
    let (skippable, frame) = (
        b"\x50\x2a\x4d\x18\x02\0\0\0ab",
        compress(Compression::Zstd, b"text"),
    );
    let file = [&skippable[..], &frame, skippable, &frame, skippable].concat();
    let (content, error) = read(&file[..]);
    assert!(content == b"texttext" && error.is_none(), "{error:?}");
    let error = read(&file[..file.len() - 1]).1.unwrap();
    assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
}

#[test]
fn file_that_is_cut_anywhere_says_so() {
    for (format, whole) in FORMATS
        .into_iter()
        .flat_map(|format| [(format, lines(1)), (format, lines(60))])
    {
        let file = compress(format, &whole);
        for length in 4..file.len() {
            let (content, error) = read(&file[..length]);
            assert!(whole.starts_with(&content), "{format} at {length}");
            assert_eq!(
                error.unwrap().to_string(),
                format!("the {format} data ends early: the file is cut off")
            );
        }
    }
}

#[test]
fn file_that_is_cut_gives_what_it_has() {
    let whole = lines(20_000);
    for format in FORMATS {
        let file = compress(format, &whole);
        let (content, error) = read(&file[..file.len() - 100]);
        // zstd decodes whole blocks of 128 KiB.
        assert!(
            content.len() >= 128 << 10 && whole.starts_with(&content),
            "{format}"
        );
        assert_eq!(error.unwrap().kind(), ErrorKind::UnexpectedEof);
    }
}

#[test]
fn wrong_byte_is_an_error_or_changes_nothing() {
    let whole = lines(60);
    for format in FORMATS {
        let file = compress(format, &whole);
        for at in 4..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 0x11;
            let (content, error) = read(&damaged[..]);
            assert!(error.is_some() || content == whole, "{format} at {at}");
        }
    }
}

#[test]
fn error_of_the_disk_is_not_called_damage() {
    struct Failing;
    impl Read for Failing {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("input/output error"))
        }
    }
    for format in FORMATS {
        let file = compress(format, &lines(60));
        let error = read(file[..40].chain(Failing)).1.unwrap();
        assert_eq!(error.to_string(), "input/output error", "{format}");
    }
}

#[test]
fn refuses_a_window_above_the_limit() {
    let one_gib = [0x28, 0xB5, 0x2F, 0xFD, 0, 20 << 3, 1, 0, 0];
    let error = read(&one_gib[..]).1.unwrap().to_string();
    assert!(error.contains("needs 1024 MiB of memory"), "{error}");
}

#[test]
fn names_the_formats_that_it_does_not_read() {
    for (magic, format) in [
        (&b"\xfd7zXZ\0\0"[..], "xz"),
        (b"BZh91AY", "bzip2"),
        (b"\x04\x22\x4d\x18", "lz4"),
        (b"PK\x03\x04", "zip"),
    ] {
        let error = Decompressor::new(magic).err().unwrap();
        assert!(error.to_string().contains(&format!("compressed with {format},")));
    }
}

//! A layer between SQLite and its files that ends each page with a checksum. SQLite has none, and would take a damaged
//! page of the index for one with other rows.
#![expect(
    unsafe_code,
    reason = "SQLite takes such a layer only through its C interface"
)]

use std::ffi::{CStr, c_int, c_void};
use std::path::Path;
use std::ptr;
use std::sync::{LazyLock, OnceLock};

use rusqlite::ffi::{self, sqlite3_file, sqlite3_io_methods, sqlite3_vfs};
use rusqlite::{Connection, OpenFlags};

const NAME: &CStr = c"trawl-checksums";
/// On macOS, the default layer has other methods for each kind of file system.
const UNIX: &CStr = if cfg!(target_os = "macos") {
    c"unix-posix"
} else {
    c"unix"
};
const HEADER_BYTES: i64 = 100;
const PAGE_BYTES: usize = 4096;
const CONTENT_BYTES: usize = PAGE_BYTES - size_of::<u32>();

/// SQLite's own way to open a file, taken when the layer is registered.
static OPEN: LazyLock<Open> = LazyLock::new(register);
/// The methods of a database file: SQLite's own, and those with checksums.
static METHODS: OnceLock<[sqlite3_io_methods; 2]> = OnceLock::new();

type Open = unsafe extern "C" fn(
    *mut sqlite3_vfs,
    ffi::sqlite3_filename,
    *mut sqlite3_file,
    c_int,
    *mut c_int,
) -> c_int;

/// Reading a page with a wrong checksum fails.
pub fn open(path: &Path, flags: OpenFlags) -> rusqlite::Result<Connection> {
    LazyLock::force(&OPEN);
    Connection::open_with_flags_and_vfs(path, flags, NAME)
}

/// Opens an empty file, and makes SQLite leave room for the checksum in each of its pages.
pub fn open_empty(path: &Path) -> rusqlite::Result<Connection> {
    let connection = open(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    connection.execute_batch(&format!("PRAGMA page_size = {PAGE_BYTES}"))?;
    let mut reserved = (PAGE_BYTES - CONTENT_BYTES) as c_int;
    // SAFETY: the connection is open, and this control takes a pointer to one `int`.
    let code = unsafe {
        let control = ffi::SQLITE_FCNTL_RESERVE_BYTES;
        ffi::sqlite3_file_control(
            connection.handle(),
            ptr::null(),
            control,
            (&raw mut reserved).cast(),
        )
    };
    match code {
        ffi::SQLITE_OK => Ok(connection),
        _ => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

/// The offset counts too, so that a page in the place of another is found.
fn checksum(content: &[u8], offset: i64) -> [u8; 4] {
    let mut hash = crc32fast::Hasher::new_with_initial((offset / PAGE_BYTES as i64) as u32);
    hash.update(content);
    hash.finalize().to_le_bytes()
}

fn register() -> Open {
    // Counting memory takes a global lock for each allocation.
    // SAFETY: this option takes one `int`. Every connection waits for this function, so no other thread uses SQLite yet.
    unsafe { ffi::sqlite3_config(ffi::SQLITE_CONFIG_MEMSTATUS, 0) };
    // SAFETY: SQLite's layer for Unix lives as long as the process. The copy is leaked, so SQLite may keep and link it.
    unsafe {
        let unix = *ffi::sqlite3_vfs_find(UNIX.as_ptr())
            .as_ref()
            .expect("SQLite is built for Unix");
        let layer = sqlite3_vfs {
            zName: NAME.as_ptr(),
            xOpen: Some(open_file),
            ..unix
        };
        ffi::sqlite3_vfs_register(Box::leak(Box::new(layer)), 0);
        unix.xOpen.expect("every layer opens files")
    }
}

/// The log of a database has SQLite's own checksums, and keeps its methods.
unsafe extern "C" fn open_file(
    layer: *mut sqlite3_vfs,
    name: ffi::sqlite3_filename,
    file: *mut sqlite3_file,
    flags: c_int,
    actual_flags: *mut c_int,
) -> c_int {
    // SAFETY: the arguments are SQLite's, and `layer` has the sizes and data of the layer for Unix. After a success, `file`
    // has methods, which are the same for each database file of that layer.
    unsafe {
        let code = OPEN(layer, name, file, flags, actual_flags);
        if code == ffi::SQLITE_OK && flags & ffi::SQLITE_OPEN_MAIN_DB != 0 {
            let own = *(*file).pMethods;
            let checked = sqlite3_io_methods {
                // This version has no mapping into memory, which would bypass `read`.
                iVersion: 2,
                xRead: Some(read),
                xWrite: Some(write),
                xDeviceCharacteristics: Some(characteristics),
                ..own
            };
            (*file).pMethods = &METHODS.get_or_init(|| [own, checked])[1];
        }
        code
    }
}

fn own_methods() -> &'static sqlite3_io_methods {
    &METHODS.get().expect("a file was opened")[0]
}

/// SQLite reads only the file's header in smaller parts, and then again as a page.
unsafe extern "C" fn read(file: *mut sqlite3_file, buffer: *mut c_void, size: c_int, offset: i64) -> c_int {
    // SAFETY: the arguments are SQLite's.
    let code = unsafe { own_methods().xRead.expect("every file can be read")(file, buffer, size, offset) };
    match code {
        _ if offset + i64::from(size) <= HEADER_BYTES => code,
        ffi::SQLITE_OK => {
            // SAFETY: `buffer` has `size` bytes, which the read has filled.
            let page = unsafe { std::slice::from_raw_parts(buffer.cast::<u8>(), size as usize) };
            match page.split_at_checked(CONTENT_BYTES) {
                Some((content, stored)) if stored == checksum(content, offset) => code,
                _ if offset == 0 => ffi::SQLITE_NOTADB,
                _ => ffi::SQLITE_CORRUPT,
            }
        }
        // SQLite would take the missing bytes for zeros.
        ffi::SQLITE_IOERR_SHORT_READ if offset > 0 => ffi::SQLITE_CORRUPT,
        _ => code,
    }
}

unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    buffer: *const c_void,
    size: c_int,
    offset: i64,
) -> c_int {
    if size as usize != PAGE_BYTES {
        return ffi::SQLITE_CORRUPT;
    }
    // SAFETY: `buffer` has `size` bytes.
    let mut page = unsafe { buffer.cast::<[u8; PAGE_BYTES]>().read() };
    let (content, stored) = page.split_at_mut(CONTENT_BYTES);
    stored.copy_from_slice(&checksum(content, offset));
    // SAFETY: `file` is SQLite's, and `page` has `size` bytes.
    unsafe {
        own_methods().xWrite.expect("every file can be written")(file, page.as_ptr().cast(), size, offset)
    }
}

/// Makes SQLite read whole pages, also for the rest of a long row.
unsafe extern "C" fn characteristics(file: *mut sqlite3_file) -> c_int {
    // SAFETY: `file` is SQLite's.
    let own = unsafe {
        own_methods()
            .xDeviceCharacteristics
            .expect("every file has characteristics")(file)
    };
    own & !ffi::SQLITE_IOCAP_SUBPAGE_READ
}

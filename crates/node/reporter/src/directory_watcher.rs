//! Watches the progress directory, so that a record is reported as soon as it is written.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Weak};

use rustix::fs::inotify;
use rustix::io::Errno;
use tokio::sync::Notify;

/// An inotify watch for new files in one directory.
pub struct DirectoryWatcher(Arc<Notify>);

impl DirectoryWatcher {
    /// Watches `directory` from now on, in a thread of its own.
    ///
    /// # Errors
    /// The directory does not exist, or the limit of inotify instances is reached.
    pub fn new(directory: &Path) -> io::Result<Self> {
        let fd = inotify::init(inotify::CreateFlags::CLOEXEC)?;
        let names = inotify::WatchFlags::CREATE | inotify::WatchFlags::MOVED_TO;
        inotify::add_watch(&fd, directory, names | inotify::WatchFlags::ONLYDIR)?;
        let notify = Arc::new(Notify::new());
        let watcher = Arc::downgrade(&notify);
        std::thread::Builder::new()
            .name("inotify".into())
            .spawn(move || forward_events(&fd, &watcher))?;
        Ok(Self(notify))
    }

    /// Waits until a file was added since the last call.
    pub async fn changed(&self) {
        self.0.notified().await;
    }
}

fn forward_events(fd: &OwnedFd, watcher: &Weak<Notify>) {
    let mut buffer = [0; 4096];
    loop {
        match rustix::io::read(fd, &mut buffer) {
            Ok(_) => match watcher.upgrade() {
                Some(notify) => notify.notify_one(),
                None => return,
            },
            Err(Errno::INTR) => {}
            Err(error) => {
                tracing::warn!(%error, "the progress directory is no longer watched; it is polled instead");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    const SOON: Duration = Duration::from_secs(5);
    const QUIET: Duration = Duration::from_millis(100);

    #[tokio::test]
    async fn reports_each_new_file_once() {
        let directory = tempfile::tempdir().unwrap();
        let watcher = DirectoryWatcher::new(directory.path()).unwrap();
        assert!(
            timeout(QUIET, watcher.changed()).await.is_err(),
            "reported a change that did not happen"
        );
        // Written elsewhere, because two new names in the directory could count as two changes.
        let elsewhere = tempfile::tempdir().unwrap();
        let new = elsewhere.path().join(".new");
        std::fs::write(&new, "record").unwrap();
        std::fs::hard_link(&new, directory.path().join("record")).unwrap();
        timeout(SOON, watcher.changed()).await.unwrap();
        assert!(
            timeout(QUIET, watcher.changed()).await.is_err(),
            "reported one change twice"
        );
        std::fs::rename(&new, directory.path().join("other")).unwrap();
        timeout(SOON, watcher.changed()).await.unwrap();
    }

    #[tokio::test]
    async fn reports_changes_between_two_calls() {
        let directory = tempfile::tempdir().unwrap();
        let watcher = DirectoryWatcher::new(directory.path()).unwrap();
        std::fs::write(directory.path().join("record"), "").unwrap();
        timeout(SOON, watcher.changed()).await.unwrap();
    }

    #[tokio::test]
    async fn a_missing_directory_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        assert!(DirectoryWatcher::new(&directory.path().join("none")).is_err());
    }
}

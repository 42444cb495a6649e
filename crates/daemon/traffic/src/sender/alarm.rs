//! Interrupts blocking system calls of a thread after a timeout.

use std::io;
use std::marker::PhantomData;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// The signal is repeated, because the first may come between two system calls.
const REPEAT_INTERVAL: Duration = Duration::from_millis(5);

/// Interrupts the thread that created it, from its timeout until it is dropped.
#[derive(Debug)]
pub(super) struct Alarm {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
    /// Keeps the alarm on the thread that it interrupts.
    _here: PhantomData<*const ()>,
}

extern "C" fn do_nothing(_: libc::c_int) {}

impl Alarm {
    /// Interrupts the calling thread from `after` on, with SIGURG, which nothing else here uses and which is ignored by default.
    pub fn set(after: Duration) -> io::Result<Self> {
        install_handler()?;
        // SAFETY: has no preconditions.
        let thread = unsafe { libc::pthread_self() };
        let (stop, stopped) = channel::<()>();
        let mut wait = after;
        let clock = move || {
            while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
                wait = REPEAT_INTERVAL;
                // SAFETY: dropping the alarm joins this thread, and it is dropped on the thread that it interrupts,
                // which therefore still lives.
                unsafe { libc::pthread_kill(thread, libc::SIGURG) };
            }
        };
        Ok(Self {
            stop: Some(stop),
            thread: Some(std::thread::Builder::new().name("alarm".into()).spawn(clock)?),
            _here: PhantomData,
        })
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Installs a handler without SA_RESTART, so that the signal makes a system call return EINTR.
fn install_handler() -> io::Result<()> {
    // SAFETY: all-zero bytes are a valid action, which is plain data.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = do_nothing as extern "C" fn(libc::c_int) as libc::sighandler_t;
    // SAFETY: the action lives through the call; its handler does nothing, which is allowed at any time.
    let result = unsafe { libc::sigaction(libc::SIGURG, &raw const action, std::ptr::null_mut()) };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

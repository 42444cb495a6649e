//! The account that runs Suricata. Only on Linux does root change to another.

#[cfg(target_os = "linux")]
pub use trawl_feed::Account;

#[cfg(not(target_os = "linux"))]
pub use own::Account;

#[cfg(not(target_os = "linux"))]
mod own {
    use std::path::Path;
    use std::process::Command;

    /// That of this process, which [`super::refuse_root`] keeps from being root's.
    #[derive(Clone, Copy)]
    pub struct Account {
        pub uid: u32,
    }

    impl Account {
        pub fn unprivileged() -> Self {
            let uid = rustix::process::geteuid().as_raw();
            Self { uid }
        }

        pub fn confine(self, _: &mut Command) {}

        pub fn is_locked_out(self, _: &Path) -> bool {
            false
        }
    }
}

pub fn refuse_root(account: Account) -> Result<Account, trawl_client::Failure> {
    match account.uid {
        0 => Err(trawl_client::Failure::new(
            "Suricata must not parse traffic as root; run this without sudo",
        )),
        _ => Ok(account),
    }
}

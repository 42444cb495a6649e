//! The conformance suite: the drivers against the stand-in device, over real TLS and SSH. What the device holds is
//! read from the stand-in itself, and every error is searched for secrets.

/// Runs each case once for each provider, on a CRS328.
macro_rules! for_both_drivers {
    ($($case:ident),* $(,)?) => {
        for_both_drivers!(rest: REST; $($case)*);
        for_both_drivers!(ssh: SSH; $($case)*);
    };
    ($module:ident: $provider:ident; $($case:ident)*) => {
        mod $module {
            $(#[tokio::test]
            async fn $case() {
                super::$case(crate::support::Bench::new(crate::support::$provider).await).await;
            })*
        }
    };
}

mod access;
mod configure;
mod faults;
mod gate;
mod revert;
mod support;

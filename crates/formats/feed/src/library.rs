//! The root of the preloaded library. `build.rs` compiles it.
#![no_std]

mod format;
mod preload;
mod reader;

unsafe extern "C" {
    safe fn abort() -> !;
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    abort()
}

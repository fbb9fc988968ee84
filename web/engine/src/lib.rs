//! The WebAssembly interface of the simulator.
//!
//! JavaScript calls [`room`] to allocate a buffer, writes a request into it and calls [`answer`],
//! which returns the length of the [`reply`]. Requests and replies use the JSON protocol of
//! `src/playground`. A panic aborts the module, and its message is then available
//! from [`complaint`].
//!
//! The only use of `unsafe` is the `no_mangle` attribute, which is sound as long as the exported
//! names are unique.

use std::cell::RefCell;
use std::panic;

thread_local! {
    /// The buffer that holds the request and later its reply.
    static TEXT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    /// The message of the last panic.
    static PANIC_MESSAGE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Allocates a request buffer of `length` bytes and returns a pointer to it.
#[unsafe(no_mangle)]
pub extern "C" fn room(length: usize) -> *mut u8 {
    TEXT.with_borrow_mut(|text| {
        text.clear();
        text.resize(length, 0);
        text.as_mut_ptr()
    })
}

/// Handles the request in the buffer and returns the length of the reply in bytes.
#[unsafe(no_mangle)]
pub extern "C" fn answer() -> usize {
    panic::set_hook(Box::new(|info| PANIC_MESSAGE.set(info.to_string())));
    let question = TEXT.take();
    TEXT.set(redis_cluster_sim::internal::handle_request(&question));
    TEXT.with_borrow(Vec::len)
}

/// Returns a pointer to the reply.
#[unsafe(no_mangle)]
pub extern "C" fn reply() -> *const u8 {
    TEXT.with_borrow(|text| text.as_ptr())
}

/// Returns a pointer to the panic message.
#[unsafe(no_mangle)]
pub extern "C" fn complaint() -> *const u8 {
    PANIC_MESSAGE.with_borrow(|complaint| complaint.as_ptr())
}

/// Returns the length of the panic message in bytes.
#[unsafe(no_mangle)]
pub extern "C" fn complaint_length() -> usize {
    PANIC_MESSAGE.with_borrow(String::len)
}

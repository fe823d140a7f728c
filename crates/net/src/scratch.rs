//! The per-thread read buffer, which all sockets of a thread share.
//!
//! One buffer for all sockets is always in the cache, and an open connection that waits has no buffer of its own. Of each read, exactly the bytes
//! that are kept are copied out.

use std::cell::RefCell;

thread_local! {
    static SCRATCH: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES].into_boxed_slice());
}

/// Gives this thread's buffer to `read`, which must not ask for it again.
pub(crate) fn with<T>(read: impl FnOnce(&mut [u8]) -> T) -> T {
    SCRATCH.with_borrow_mut(|scratch| read(scratch))
}

/// Most bytes of one read: what a socket that was left alone for a while has gathered, and small enough to stay in the cache.
const READ_BYTES: usize = 64 * 1024;

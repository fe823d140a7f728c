//! The per-thread buffers for reading and writing, which all sockets of a thread share.
//!
//! One buffer for all sockets is always in the cache, and an open connection that waits has no buffer of its own. Of each read, exactly the bytes
//! that are kept are copied out.

use std::cell::{Cell, RefCell};

thread_local! {
    static SCRATCH: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES].into_boxed_slice());
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Gives this thread's read buffer to `read`, which must not ask for it again.
pub(crate) fn with<T>(read: impl FnOnce(&mut [u8]) -> T) -> T {
    SCRATCH.with_borrow_mut(|scratch| read(scratch))
}

/// Makes `out` this thread's write buffer, unless it has memory already. A write that has to wait keeps the buffer, and the next one allocates another.
pub(crate) fn take_for_writing(out: &mut Vec<u8>) {
    if out.capacity() == 0 {
        *out = SPARE.take();
    }
}

/// Gives the memory of `out`, whose bytes have been sent, to the next write on this thread.
pub(crate) fn release(out: &mut Vec<u8>) {
    if out.capacity() > 0 {
        out.clear();
        SPARE.set(std::mem::take(out));
    }
}

/// Most bytes of one read: what a socket that was left alone for a while has gathered, and small enough to stay in the cache.
const READ_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_write_gets_the_memory_of_the_last_one_without_its_bytes() {
        let mut first = b"for one client".to_vec();
        let memory = first.as_ptr();
        release(&mut first);
        // A stream that is woken without a chunk has nothing to release.
        release(&mut first);
        let mut second = Vec::new();
        take_for_writing(&mut second);
        assert_eq!(first.capacity(), 0);
        assert_eq!(second.as_ptr(), memory);
        assert!(second.is_empty());
    }

    #[test]
    fn bytes_that_are_not_sent_yet_stay() {
        release(&mut b"sent".to_vec());
        let mut out = b"HTTP/1.1 200 OK".to_vec();
        take_for_writing(&mut out);
        assert_eq!(out, b"HTTP/1.1 200 OK");
    }
}

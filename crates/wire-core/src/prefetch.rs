//! CPU cache prefetching for the state of a stream.
//!
//! Between two chunks of a stream, hundreds of other streams are served, which evicts this one from the core's cache. Loading each part of
//! its state on demand stalls the core about 30 times per chunk. Prefetched parts load in parallel, while the kernel reads the socket.

/// Asks the processor to bring the beginning of `value` into its cache, and does not wait. What `value` points to is not fetched.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    let length = start.addr() % CACHE_LINE + size_of_val(value).min(MOST);
    for line in 0..length.div_ceil(CACHE_LINE) {
        branches::prefetch_read_data::<u8, FIRST_CACHE>(start.wrapping_add(line * CACHE_LINE));
    }
}

/// Bytes that are fetched together.
const CACHE_LINE: usize = 64;
/// Most bytes of one value: a core waits for only two dozen lines at a time.
const MOST: usize = 24 * CACHE_LINE;
const FIRST_CACHE: i32 = 0;

//! The reader of an audio file's duration: any file is accepted without a panic, whatever its header says.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidegate_wire::{Media, MediaCall, ReadLimits};

fuzz_target!(|file: &[u8]| {
    // The boundary would end the part.
    if file.is_empty() || file.starts_with(b"--b") || file.windows(5).any(|bytes| bytes == b"\r\n--b") {
        return;
    }
    let form = [b"--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n", file, b"\r\n--b--\r\n"].concat();
    MediaCall::read(Media::Transcription, "multipart/form-data; boundary=b", form.into(), &ReadLimits::default()).expect("a valid form");
});

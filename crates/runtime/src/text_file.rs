//! Reads all text files of the program: UTF-8, or UTF-16 with a byte-order mark. A code page is never guessed.

use std::fmt;
use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

/// Bytes that are not text.
#[derive(Clone, PartialEq, Eq)]
pub struct EncodingError {
    /// The text, with `�` in place of what cannot be read.
    pub text: String,
    /// The offset of the first fault in `text`.
    pub at: usize,
}

impl EncodingError {
    /// What to do about it.
    pub const HELP: &str = "save the file as UTF-8, for example with `iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW`";
}

impl fmt::Display for EncodingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} is not UTF-8 text", self.text[..self.at].matches('\n').count() + 1)
    }
}

/// Without the text: it may hold secrets.
impl fmt::Debug for EncodingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for EncodingError {}

/// Reads a text file. If it is not text, the error says what to do.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{error}; {}", EncodingError::HELP)))
}

/// Reads a PEM file. Its certificates and keys are ASCII, so the encoding of its comments does not matter.
pub fn read_pem(path: &Path) -> io::Result<Vec<u8>> {
    Ok(UTF_8.decode(&std::fs::read(path)?).0.as_bytes().to_vec())
}

/// The text of a file, without its byte-order mark.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    // UTF-16 without a mark is valid UTF-8 with zeros, at which a YAML parser stops reading.
    let fault = text.find(if is_malformed { char::REPLACEMENT_CHARACTER } else { '\0' });
    match fault {
        Some(at) => Err(EncodingError { text: text.into_owned(), at }),
        None => Ok(text.into_owned()),
    }
}

/// For a text that a shell has read from a file, such as a variable.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.strip_prefix(MARK).unwrap_or(text)
}

const MARK: char = '\u{FEFF}';

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        std::iter::once(0xFEFF).chain(text.encode_utf16()).flat_map(bytes).collect()
    }

    #[test]
    fn what_a_file_marks_is_read() {
        let text = "name: Küstenwerk 🌊\r\n";
        for bytes in [
            text.as_bytes().to_vec(),
            format!("{MARK}{text}").into_bytes(),
            in_utf16(text, u16::to_le_bytes),
            in_utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(without_mark("\u{FEFF}sk-1"), "sk-1");
    }

    #[test]
    fn pem_files_may_have_comments_in_any_code_page() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("chain.pem");
        let pem = "-----BEGIN CERTIFICATE-----\n";
        for (written, read) in [
            (b"K\xFCste\n-----BEGIN".to_vec(), "K\u{FFFD}ste\n-----BEGIN".into()),
            (format!("{MARK}{pem}").into_bytes(), pem.as_bytes().to_vec()),
            (in_utf16(pem, u16::to_le_bytes), pem.as_bytes().to_vec()),
        ] {
            std::fs::write(&path, written).unwrap();
            assert_eq!(read_pem(&path).unwrap(), read);
        }
    }

    #[test]
    fn what_is_not_marked_is_not_guessed() {
        let latin1 = decode(b"a: 1\nname: K\xFCste\n").unwrap_err();
        assert_eq!(latin1.to_string(), "line 2 is not UTF-8 text");
        assert_eq!(&latin1.text[latin1.at..], "\u{FFFD}ste\n");
        let unmarked = decode(&in_utf16("a: 1", u16::to_le_bytes)[2..]).unwrap_err();
        assert_eq!(unmarked.to_string(), "line 1 is not UTF-8 text");
        let mut cut = in_utf16("a\nb", u16::to_le_bytes);
        cut.pop();
        assert_eq!(decode(&cut).unwrap_err().to_string(), "line 2 is not UTF-8 text");
        assert_eq!(decode("\u{FFFD}".as_bytes()).as_deref(), Ok("\u{FFFD}"));
    }
}

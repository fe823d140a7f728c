//! One stable hash for names and conversations; not for secrets.

/// A 64-bit BLAKE3 prefix of the parts, each preceded by its length so that no two lists of parts collide by concatenation.
pub(crate) fn of(parts: &[&[u8]]) -> u64 {
    let length = parts.iter().map(|part| LENGTH + part.len()).sum();
    let mut short = [0; SHORT];
    let hash = match short.get_mut(..length) {
        // Put together first: hashing one short text costs half of feeding a hasher incrementally.
        Some(text) => {
            let mut rest = &mut *text;
            for part in parts {
                let (begin, behind) = rest.split_at_mut(LENGTH + part.len());
                begin[..LENGTH].copy_from_slice(&(part.len() as u64).to_le_bytes());
                begin[LENGTH..].copy_from_slice(part);
                rest = behind;
            }
            blake3::hash(text)
        }
        None => {
            let mut hasher = blake3::Hasher::new();
            for part in parts {
                hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
            }
            hasher.finalize()
        }
    };
    let mut first = [0; 8];
    first.copy_from_slice(&hash.as_bytes()[..8]);
    u64::from_le_bytes(first)
}

/// Bytes of a part's length.
const LENGTH: usize = size_of::<u64>();
/// Bytes of the parts of a usual conversation.
const SHORT: usize = 128;

#[cfg(test)]
mod tests {
    use super::{LENGTH, SHORT, of};

    #[test]
    fn the_hash_is_the_same_in_every_version() {
        // Edges of different versions have to send a conversation to the same account.
        let mut hasher = blake3::Hasher::new();
        hasher.update(&3_u64.to_le_bytes()).update(b"abc").update(&0_u64.to_le_bytes());
        let expected = u64::from_le_bytes(hasher.finalize().as_bytes()[..8].try_into().expect("eight bytes"));
        assert_eq!(of(&[b"abc", b""]), expected);
        assert_ne!(of(&[b"ab", b"c"]), of(&[b"abc"]));
        for length in [SHORT - LENGTH, SHORT - LENGTH + 1] {
            let part = vec![7; length];
            let mut hasher = blake3::Hasher::new();
            hasher.update(&(length as u64).to_le_bytes()).update(&part);
            let expected = u64::from_le_bytes(hasher.finalize().as_bytes()[..8].try_into().expect("eight bytes"));
            assert_eq!(of(&[&part]), expected, "short and long");
        }
        let long = [7; 1000];
        assert_ne!(of(&[&long]), of(&[&long[1..]]));
    }
}

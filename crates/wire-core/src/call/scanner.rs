//! The first pass over a request of any client API: checks it as JSON while the API's own code picks out the routing facts.
//!
//! A scan reports no errors. Every method returns `None` to give up, on invalid input and on the few forms whose size only a translation can
//! tell. The request is then translated at once, so that each API words its errors in one place. A scan must never accept a request that the
//! translation rejects; the differential tests of `Call` in `tidegate-wire` check this.

use bytes::Bytes;
use tidegate_json::scan::{Count, Cursor, Kind, MAX_DEPTH, Span};

use super::{Body, JsonField, ReadLimits, Source, USUAL_FIELDS, check_field, reject_duplicates};
use crate::field::Field;

/// Reads JSON values in order, and checks their types. It stops beyond the given count, because its callers allocate for each value.
pub struct Scanner<'a>(Cursor<'a>, Count);

/// The JSON of one field of an object. Reading the same field twice ends the scan.
#[derive(Clone, Copy, Default)]
pub struct Slot<'a>(&'a [u8]);

impl<'a> Slot<'a> {
    /// The JSON, unless the field is absent or null.
    #[inline]
    pub fn json(self) -> Option<&'a [u8]> {
        self.0.first().is_some_and(|first| *first != b'n').then_some(self.0)
    }

    /// The bytes between the quotes, still escaped, if the value is a string.
    #[inline]
    pub fn string(self) -> Option<&'a [u8]> {
        match self.0 {
            [b'"', inner @ .., _] => Some(inner),
            _ => None,
        }
    }

    /// The same as text. This is a pass over the bytes: use it for short strings.
    pub fn text(self) -> Option<&'a str> {
        std::str::from_utf8(self.string()?).ok()
    }

    pub fn is_given(self) -> bool {
        self.json().is_some()
    }

    pub fn is_true(self) -> bool {
        self.0 == b"true"
    }

    pub fn is_array(self) -> bool {
        self.0.first() == Some(&b'[')
    }
}

impl<'a> Scanner<'a> {
    /// Scans a request body. `field` gets the name of each top-level field that is not null, and must consume its value.
    pub fn request(body: &'a Bytes, limits: &ReadLimits, mut field: impl FnMut(&mut Self, &'a [u8]) -> Option<()>) -> Option<Source> {
        require(body.len() <= limits.max_body)?;
        let mut scanner = Self(Cursor::open(body).ok()?.bounded(limits.max_depth.min(MAX_DEPTH - ADDED_DEPTH)), most(limits));
        scanner.0.begin_outline();
        let mut fields = Vec::with_capacity(USUAL_FIELDS);
        let mut object = scanner.0.enter_object().ok()?;
        while let Some(key) = scanner.0.next_key(&mut object).ok()? {
            require(!key.is_escaped())?;
            check_field(key, fields.len(), body).ok()?;
            let name = key.inner.of(body);
            let kind = scanner.kind()?;
            let start = scanner.position();
            if kind == Kind::Null { scanner.skip() } else { field(&mut scanner, name) }?;
            fields.push(JsonField { key, value: Span { start, end: scanner.position() }, kind, field: Field::from_name(name) });
        }
        limits.check_count(scanner.0.count()).ok()?;
        let body = Body { outline: scanner.0.finish_outline().ok()?, bytes: body.clone() };
        reject_duplicates(&fields, &body).ok()?;
        Some(Source { body, fields })
    }

    /// Scans a value again that was skipped before its meaning was known.
    pub fn value(json: &'a [u8]) -> Option<Self> {
        Some(Self(Cursor::open(json).ok()?, most(&ReadLimits::default())))
    }

    #[inline]
    fn is_within_limits(&self) -> bool {
        let count = self.0.count();
        count.values <= self.1.values && count.containers <= self.1.containers
    }

    /// The kind of the next value. Afterwards, [`Scanner::position`] is where it begins.
    #[inline]
    pub fn kind(&mut self) -> Option<Kind> {
        self.0.kind().ok()
    }

    #[inline]
    pub fn position(&self) -> usize {
        self.0.position()
    }

    /// Consumes an object. `field` gets each name and must consume the value.
    #[inline]
    pub fn object(&mut self, mut field: impl FnMut(&mut Self, &'a [u8]) -> Option<()>) -> Option<()> {
        let mut object = self.0.enter_object().ok()?;
        while let Some(key) = self.0.next_key(&mut object).ok()? {
            require(!key.is_escaped() && self.is_within_limits())?;
            let name = key.inner.of(self.0.bytes());
            field(self, name)?;
        }
        Some(())
    }

    /// Consumes an array. `element` must consume one value at each call.
    #[inline]
    pub fn array(&mut self, mut element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        let mut array = self.0.enter_array().ok()?;
        while self.0.next_element(&mut array).ok()? {
            require(self.is_within_limits())?;
            element(self)?;
        }
        Some(())
    }

    /// Consumes any value.
    #[inline]
    pub fn skip(&mut self) -> Option<()> {
        self.0.skip().ok().map(drop)
    }

    /// Consumes any value into `slot`.
    #[inline]
    pub fn any(&mut self, slot: &mut Slot<'a>) -> Option<()> {
        require(slot.0.is_empty())?;
        slot.0 = self.0.skip().ok()?.of(self.0.bytes());
        Some(())
    }

    /// Consumes a string or null.
    pub fn string(&mut self, slot: &mut Slot<'a>) -> Option<()> {
        self.any(slot)?;
        require(matches!(slot.0, [b'"' | b'n', ..]))
    }

    /// Consumes null or a string without escape sequences, which can be compared as it is written.
    pub fn word(&mut self, slot: &mut Slot<'a>) -> Option<()> {
        if self.kind()? == Kind::Null {
            return self.any(slot);
        }
        let word = self.0.string().ok()?;
        require(slot.0.is_empty() && !word.is_escaped())?;
        slot.0 = word.outer().of(self.0.bytes());
        Some(())
    }

    /// Consumes a boolean or null.
    pub fn boolean(&mut self, slot: &mut Slot<'a>) -> Option<()> {
        self.any(slot)?;
        require(matches!(slot.0, [b't' | b'f' | b'n', ..]))
    }

    /// Consumes an object or null, without looking into it.
    pub fn opaque_object(&mut self, slot: &mut Slot<'a>) -> Option<()> {
        self.any(slot)?;
        require(matches!(slot.0, [b'{' | b'n', ..]))
    }

    /// Consumes any value into `slot`. If it is of this `kind`, `read` consumes it.
    #[inline]
    pub fn descend(&mut self, slot: &mut Slot<'a>, kind: Kind, read: impl FnOnce(&mut Self) -> Option<()>) -> Option<()> {
        if self.kind()? == kind { self.record(slot, read) } else { self.any(slot) }
    }

    /// Consumes a value into `slot`. Unless it is null, `read` consumes it.
    #[inline]
    pub fn record(&mut self, slot: &mut Slot<'a>, read: impl FnOnce(&mut Self) -> Option<()>) -> Option<()> {
        if self.kind()? == Kind::Null {
            return self.any(slot);
        }
        require(slot.0.is_empty())?;
        let start = self.position();
        read(self)?;
        slot.0 = Span { start, end: self.position() }.of(self.0.bytes());
        Some(())
    }
}

/// Gives the scan up unless `condition` holds.
#[inline]
pub fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

fn most(limits: &ReadLimits) -> Count {
    Count { values: limits.max_values, containers: limits.max_containers }
}

/// A translation nests some values deeper than the client did, by less than this. Deeper requests are translated to see whether they fit.
const ADDED_DEPTH: u32 = 16;

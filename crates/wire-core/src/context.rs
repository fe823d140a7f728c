//! Values that a request's reader records for later steps of the same protocol. A call only carries them.

/// What the response needs to know of the request.
#[derive(Debug, Default)]
pub struct Context {
    /// Fields of the request that a response repeats, with their commas. Empty if the request is not known.
    pub repeated: Vec<u8>,
    /// The tools in namespaces, each with the single name that other APIs use instead of namespace and name.
    pub namespaced: Vec<Namespaced>,
    /// The custom tools, which take a text and are functions in other APIs: their single names, as written in JSON.
    pub custom: Vec<Box<str>>,
}

/// A tool in a namespace, and its single name in other APIs.
#[derive(Debug)]
pub struct Namespaced {
    pub flat: String,
    pub namespace: String,
    pub name: String,
}

/// What the reader of a request saw in its contents. Most conversations have nothing that Google rejects, and are not read again.
#[derive(Debug, Clone, Copy, Default)]
pub struct History {
    pub has_foreign_seal: bool,
    /// The first call of some content has no signature.
    pub has_unsigned_call: bool,
    pub has_call: bool,
}

/// The prompt that each choice begins with.
#[derive(Debug, Clone)]
pub struct Echo {
    /// As written in JSON, without the quotes.
    pub text: Box<str>,
    pub characters: usize,
    pub choices: usize,
}

impl Echo {
    /// Whether the request asked for this choice. Other choices get no prompt, so a provider cannot multiply it.
    pub fn covers(&self, choice: usize) -> bool {
        choice < self.choices
    }
}

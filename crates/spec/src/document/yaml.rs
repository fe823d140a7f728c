//! Builds the tree of a configuration file from the YAML parser's events, with positions, expanded aliases and applied `<<` merges.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use granit_parser::{Event, Parser, ScalarStyle};

use super::mapping::Mapping;
use super::problem::Problem;
use super::tree::{Entry, Node, SourceId, Span, Value};

impl Node {
    /// Reads `text`. Problems that do not spoil the rest (a key given twice) are added to `problems`; a text that is not YAML at all
    /// is one problem and no node.
    pub fn read(text: &str, source: SourceId, problems: &mut Vec<Problem>) -> Option<Node> {
        let mut reader = Reader { source, text, anchors: BTreeMap::new(), texts: HashSet::new(), nodes: 0, depth: 0, problems };
        match reader.document() {
            Ok(mut node) => {
                node.number_all();
                Some(node)
            }
            Err(problem) => {
                problems.push(problem);
                None
            }
        }
    }
}

/// Most values of one file after aliases are expanded. A mesh of 10 000 endpoints has about 200 000.
const MAX_NODES: usize = 2_000_000;

/// Longest text that is kept once for all its repetitions: slugs, names and numbers. Longer texts hardly repeat.
const LONGEST_SHARED: usize = 64;

/// Deepest nesting, aliases expanded: the code that reads a tree is recursive. A request's JSON Schema in a preset takes about 20.
const MAX_DEPTH: usize = 64;

/// Word processors type these, and YAML reads them as letters.
const CURVED_QUOTES: [char; 5] = ['“', '”', '„', '‘', '’'];
const NO_BREAK_SPACE: char = '\u{A0}';

struct Reader<'a> {
    source: SourceId,
    text: &'a str,
    /// Anchored nodes by the parser's number.
    anchors: BTreeMap<usize, Node>,
    /// Keys and short texts so far: the same few come again with every endpoint.
    texts: HashSet<Arc<str>>,
    /// Values made so far, copies by aliases included.
    nodes: usize,
    /// Collections that are open.
    depth: usize,
    problems: &'a mut Vec<Problem>,
}

type Events<'a> = Parser<'a, granit_parser::StrInput<'a>>;

impl<'a> Reader<'a> {
    fn document(&mut self) -> Result<Node, Problem> {
        let options = granit_parser::options! { flow_nesting_limit: MAX_DEPTH, block_nesting_limit: MAX_DEPTH, emit_comments: false };
        let mut events: Events<'a> = Parser::new_from_str_with_options(self.text, options);
        let mut root = None;
        while let Some(next) = events.next() {
            let (event, span) = next.map_err(|error| self.not_yaml(&error))?;
            match event {
                Event::StreamEnd { .. } => break,
                Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } | Event::Comment { .. } => {}
                _ if root.is_some() => {
                    return Err(Problem::error(self.span(&span), "a second YAML document")
                        .help("a configuration is one document: remove the `---` line or merge the documents"));
                }
                event => root = Some(self.node(event, &span, &mut events)?),
            }
        }
        let empty = || Node::new(Span::new(self.source, 0..0), Value::Mapping(Mapping::default()));
        let root = root.unwrap_or_else(empty);
        // A file that has only comments is an empty configuration.
        Ok(if root.is_null() && self.source == 0 { empty() } else { root })
    }

    fn node(&mut self, event: Event<'a>, span: &granit_parser::Span, events: &mut Events<'a>) -> Result<Node, Problem> {
        self.count(1, span)?;
        match event {
            Event::Scalar { value: text, style, anchor_id: anchor, .. } => {
                let plain = matches!(style, ScalarStyle::Plain { .. });
                let span = self.span(span);
                if plain && (text.starts_with(CURVED_QUOTES) || text.contains(NO_BREAK_SPACE)) {
                    let problem = Problem::error(span, "a curved quote or a no-break space is part of this text").warning();
                    self.problems.push(problem.help("type a straight quote or a space. If it is meant, put the text into quotes"));
                }
                let node = Node::new(span, Value::Scalar { text: self.shared(&text), plain });
                Ok(self.remember(anchor, node))
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                self.deepen(1, span)?;
                self.depth += 1;
                let mut items = Vec::new();
                let end = loop {
                    match self.next(events)? {
                        (Event::SequenceEnd { .. }, end) => break end,
                        (event, span) => items.push(self.node(event, &span, events)?),
                    }
                };
                self.depth -= 1;
                let whole = self.collection_span(span, &end, items.last().map(|item| &item.span));
                let node = Node::new(whole, Value::Sequence(items.into()));
                Ok(self.remember(anchor, node))
            }
            Event::MappingStart { anchor_id: anchor, .. } => {
                self.deepen(1, span)?;
                self.depth += 1;
                let (entries, end) = self.mapping(events)?;
                self.depth -= 1;
                let whole = self.collection_span(span, &end, entries.last().map(|entry| &entry.node.span));
                let node = Node::new(whole, Value::Mapping(entries.into()));
                Ok(self.remember(anchor, node))
            }
            Event::Alias { anchor_id: id, .. } => {
                let Some(node) = self.anchors.get(&id).cloned() else {
                    return Err(Problem::error(self.span(span), "an alias inside the value it names"));
                };
                self.count(size(&node), span)?;
                self.deepen(height(&node), span)?;
                Ok(node)
            }
            _ => Err(Problem::error(self.span(span), "unexpected YAML construct")),
        }
    }

    fn mapping(&mut self, events: &mut Events<'a>) -> Result<(Vec<Entry>, granit_parser::Span), Problem> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut seen = HashSet::new();
        let mut merged = Vec::new();
        let end = loop {
            let (event, span) = self.next(events)?;
            if matches!(event, Event::MappingEnd { .. }) {
                break span;
            }
            let key_node = self.node(event, &span, events)?;
            let (event, span) = self.next(events)?;
            let node = self.node(event, &span, events)?;
            let Value::Scalar { text: key, .. } = key_node.value else {
                self.problems.push(Problem::error(key_node.span, "a key must be a text"));
                continue;
            };
            // `{temperature: 0,7}` is valid YAML for a temperature of 0 and a key `7`.
            let follows_comma = self.text[..key_node.span.range().start].ends_with(',');
            if follows_comma && node.span.range().is_empty() && node.is_null() && key.parse::<u64>().is_ok() {
                let help = "inside `{…}`, a comma ends a value: write numbers as `0.15` and `1000`";
                self.problems.push(Problem::error(key_node.span, format!("`{key}` is read as a key, and has no value")).help(help));
                continue;
            }
            if &*key == "<<" {
                merged.push(node);
                continue;
            }
            if !seen.insert(Arc::clone(&key)) {
                let first = entries.iter().find(|entry| entry.key == key).map(|entry| entry.key_span);
                let mut problem = Problem::error(key_node.span, format!("key `{key}` is given twice"))
                    .help("keep one of them; YAML readers disagree on which one would count");
                problem.context = first.map(|first| Box::new((first, "first given here".to_owned())));
                self.problems.push(problem);
                continue;
            }
            entries.push(Entry { key, key_span: key_node.span, node });
        };
        for node in merged {
            self.merge(node, &mut entries);
        }
        Ok((entries, end))
    }

    /// Adds what `<<` brings: own keys win, earlier sources win over later ones.
    fn merge(&mut self, node: Node, entries: &mut Vec<Entry>) {
        match node.value {
            Value::Mapping(others) => {
                for other in others {
                    if !entries.iter().any(|entry| entry.key == other.key) {
                        entries.push(other);
                    }
                }
            }
            Value::Sequence(items) => items.into_vec().into_iter().for_each(|item| self.merge(item, entries)),
            Value::Scalar { .. } => {
                self.problems.push(Problem::error(node.span, "`<<` needs a mapping").help("point it at an anchor: `<<: *name`"))
            }
        }
    }

    fn next(&self, events: &mut Events<'a>) -> Result<(Event<'a>, granit_parser::Span), Problem> {
        loop {
            match events.next() {
                Some(Ok((Event::Comment { .. }, _))) => {}
                Some(Ok(next)) => return Ok(next),
                Some(Err(error)) => return Err(self.not_yaml(&error)),
                None => {
                    let end = self.text.len();
                    return Err(Problem::error(Span::new(self.source, end..end), "the file ends too early"));
                }
            }
        }
    }

    fn remember(&mut self, anchor: usize, node: Node) -> Node {
        if anchor > 0 {
            self.anchors.insert(anchor, node.clone());
        }
        node
    }

    fn count(&mut self, nodes: usize, span: &granit_parser::Span) -> Result<(), Problem> {
        self.nodes += nodes;
        if self.nodes > MAX_NODES {
            return Err(Problem::error(self.span(span), format!("more than {MAX_NODES} values"))
                .help("aliases inside aliases multiply: write the values out, or split the configuration"));
        }
        Ok(())
    }

    fn deepen(&self, by: usize, span: &granit_parser::Span) -> Result<(), Problem> {
        if self.depth + by <= MAX_DEPTH {
            return Ok(());
        }
        Err(Problem::error(self.span(span), format!("values inside values more than {MAX_DEPTH} levels deep"))
            .help("nothing here needs that"))
    }

    /// The text. Short texts that are the same share one copy.
    fn shared(&mut self, text: &str) -> Arc<str> {
        if text.len() > LONGEST_SHARED {
            return text.into();
        }
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }
        let text: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&text));
        text
    }

    fn span(&self, span: &granit_parser::Span) -> Span {
        let range = span.byte_range().unwrap_or(0..0);
        let end = range.end.min(self.text.len());
        let start = range.start.min(end);
        Span::new(self.source, start..end)
    }

    /// The span from the first to the last value. The parser's end of a block is of no use here: it is the start of whatever follows the block.
    fn collection_span(&self, start: &granit_parser::Span, end: &granit_parser::Span, last: Option<&Span>) -> Span {
        let start = self.span(start).range().start;
        let flow = self.text[start..].starts_with(['[', '{']);
        let end = match last {
            Some(last) if !flow && last.source() == self.source => last.range().end,
            _ => self.span(end).range().end,
        };
        Span::new(self.source, start..end.max(start))
    }

    fn not_yaml(&self, error: &granit_parser::ScanError) -> Problem {
        let at = error.marker().byte_offset().unwrap_or(self.text.len()).min(self.text.len());
        let mut problem = Problem::error(Span::new(self.source, at..at), format!("not valid YAML: {}", error.info()))
            .help("check indentation, quotes and colons around this place; nothing after it was read");
        // The excerpt of the file cannot show it.
        if let Some(start) = self.text[..at].rfind(NO_BREAK_SPACE) {
            let span = Span::new(self.source, start..start + NO_BREAK_SPACE.len_utf8());
            problem.context = Some(Box::new((span, "a no-break space, which YAML reads as a letter".to_owned())));
        }
        problem
    }
}

fn size(node: &Node) -> usize {
    match &node.value {
        Value::Scalar { .. } => 1,
        Value::Sequence(items) => 1 + items.iter().map(size).sum::<usize>(),
        Value::Mapping(entries) => 1 + entries.iter().map(|entry| size(&entry.node)).sum::<usize>(),
    }
}

/// Collections on the way to the deepest value.
fn height(node: &Node) -> usize {
    match &node.value {
        Value::Scalar { .. } => 0,
        Value::Sequence(items) => 1 + items.iter().map(height).max().unwrap_or(0),
        Value::Mapping(entries) => 1 + entries.iter().map(|entry| height(&entry.node)).max().unwrap_or(0),
    }
}

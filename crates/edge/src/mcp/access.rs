//! What `rules.mcp_tools` allows.

use tidegate_pattern::matches_pattern;

/// The allow-lists of a client. Each must have a matching pattern of `SERVER/TOOL`, and without any, nothing is allowed.
#[derive(Clone, Copy)]
pub(super) struct Access<'a>(pub(super) &'a [Vec<String>]);

impl Access<'_> {
    /// Whether some tool of the server could be allowed.
    pub(super) fn may_reach(self, server: &str) -> bool {
        self.allows(server, |_| true)
    }

    pub(super) fn may_call(self, server: &str, tool: &str) -> bool {
        self.allows(server, |pattern| matches_pattern(pattern, tool))
    }

    /// Whether the whole server is allowed, and with it its resources and prompts.
    pub(super) fn may_use_all(self, server: &str) -> bool {
        self.allows(server, |pattern| pattern == "*")
    }

    fn allows(self, server: &str, tools: impl Fn(&str) -> bool) -> bool {
        let Self(lists) = self;
        let matches = |pattern: &String| {
            let (of_server, of_tool) = pattern.split_once('/').unwrap_or((pattern, "*"));
            matches_pattern(of_server, server) && tools(of_tool)
        };
        !lists.is_empty() && lists.iter().all(|list| list.iter().any(matches))
    }
}

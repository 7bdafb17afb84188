//! The frame of all pages, and small elements that they share.

use super::text::{iso_time, time};
use crate::RunningBroker;
use crate::console::address::Address;
use crate::console::assets;
use crate::security::{Operation, Resource};
use crate::types::TimestampMs;
use crate::viewer::Viewer;
use maud::{DOCTYPE, Html, html};

/// Why the console offers no changes.
pub(in crate::console) const READ_ONLY: &str = "The console is read-only. To allow changes, start the broker with --admin-write \
    or KLAMM_ADMIN_WRITE=true, or set write = true under [admin].";

/// The sections in the navigation bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Section {
    None,
    Overview,
    Topics,
    Groups,
    Transactions,
    Schemas,
    Clients,
    Brokers,
    Mirrors,
    Bucket,
    Events,
    Security,
    Settings,
}

/// The address and name of each section, and the permission on the cluster that it needs.
const SECTIONS: [(Section, &str, &str, Option<Operation>); 12] = [
    (Section::Overview, "./", "Overview", None),
    (Section::Topics, "topics", "Topics", None),
    (Section::Groups, "groups", "Groups", None),
    (Section::Transactions, "transactions", "Transactions", None),
    (Section::Schemas, "schemas", "Schemas", None),
    (Section::Clients, "clients", "Clients", Some(Operation::Describe)),
    (Section::Brokers, "cluster", "Brokers", Some(Operation::Describe)),
    (Section::Mirrors, "mirrors", "Mirrors", Some(Operation::Describe)),
    (Section::Bucket, "bucket", "Bucket", Some(Operation::Describe)),
    (Section::Events, "events", "Events", Some(Operation::Describe)),
    (Section::Security, "acls", "Security", Some(Operation::Describe)),
    (Section::Settings, "settings", "Settings", Some(Operation::DescribeConfigs)),
];

/// The top of a page.
pub(in crate::console) struct Head {
    section: Section,
    heading: String,
    /// The addresses and names of related pages, and the name of this one.
    tabs: (Vec<(String, &'static str)>, &'static str),
}

impl Head {
    pub(in crate::console) fn new(section: Section, heading: impl Into<String>) -> Head {
        Head { section, heading: heading.into(), tabs: (Vec::new(), "") }
    }

    pub(in crate::console) fn with_tabs(self, tabs: Vec<(String, &'static str)>, current: &'static str) -> Head {
        Head { tabs: (tabs, current), ..self }
    }
}

/// What the frame of a page depends on.
pub(in crate::console) struct Frame<'a> {
    pub(in crate::console) address: &'a Address,
    /// The relative path to the start page.
    pub(in crate::console) root: &'a str,
    /// `None` if the broker is starting or the viewer has no access.
    pub(in crate::console) access: Option<(&'a RunningBroker, &'a Viewer)>,
}

impl Frame<'_> {
    /// A complete HTML page.
    pub(in crate::console) fn render(&self, head: &Head, content: &Html) -> Html {
        let (tabs, current) = &head.tabs;
        let node = self.access.map(|(running, _)| {
            (running.context.services.config.node_id, running.context.services.image().cluster_id.to_string())
        });
        let is_read_only = self.access.is_some_and(|(running, _)| !running.context.services.config.admin.may_write);
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta name="color-scheme" content="light dark";
                    title {
                        (head.heading) @if !current.is_empty() { ": " (current) } " · "
                        @if let Some((node, cluster)) = &node { "node " (node) " of " (cluster) " · " } "Klamm"
                    }
                    base href=(self.root);
                    link rel="icon" href=(assets::address("icon.svg"));
                    link rel="stylesheet" href=(assets::address("style.css"));
                    // Not deferred, because the page of a running search does not end.
                    script type="module" async src=(assets::address("console.js")) {}
                }
                body data-address=(self.address) {
                    header {
                        a.skip href=(format!("{}#content", self.address)) { "Skip to content" }
                        a.brand href="./" { img src=(assets::address("icon.svg")) alt="" width="22" height="22"; "Klamm" }
                        (self.navigation(head.section))
                        form.find role="search" aria-label="Console" action="search" {
                            input type="search" name="q" aria-label="Search topics, groups and settings"
                                placeholder="Search" autocomplete="off";
                            kbd aria-hidden="true" { "/" }
                            div.suggestions hidden {}
                        }
                        @if let Some((node, cluster)) = &node {
                            p.node {
                                span { "Node " (node) @if is_read_only { " · " abbr title=(READ_ONLY) { "read-only" } } @if let Some(user) = self.user() { " · " bdi { (user) } } }
                                span title="Cluster ID" { (cluster) }
                            }
                        }
                        @if let Some(query) = self.logout_query() { a.logout href=(format!("./?{query}")) { "Log out" } }
                    }
                    main #content {
                        p #stale role="status" {}
                        h1 { (head.heading) }
                        @if let Some(note) = self.note_for_anonymous() { (note) }
                        @if !tabs.is_empty() {
                            nav.tabs aria-label="Related pages" { @for (address, name) in tabs {
                                a href=(address) aria-current=[(name == current).then_some("page")] { (name) }
                            } }
                        }
                        (content)
                    }
                    footer {
                        span { "Klamm " (env!("CARGO_PKG_VERSION")) }
                        a href="metrics" { "Metrics" }
                        span.zone { "Times are in UTC" }
                        button.plain #switch-zone type="button" hidden { "Use UTC" }
                        button.plain #pause type="button" hidden { "Pause refreshing" }
                        @if is_read_only { span { (READ_ONLY) } }
                        @if is_live(content) {
                            noscript { a href=(self.address.with("refresh", "10")) { "Refresh every 10 seconds" } }
                        }
                    }
                }
            }
        }
    }

    fn user(&self) -> Option<&str> {
        self.access?.1.user()
    }

    fn logout_query(&self) -> Option<String> {
        let (running, viewer) = self.access?;
        viewer.logout_query(&running.context.services.config.admin)
    }

    /// Why a viewer without a login sees little, and how to see more.
    fn note_for_anonymous(&self) -> Option<Html> {
        let (running, _) = self.access.filter(|(_, viewer)| viewer.is_anonymous())?;
        let config = &running.context.services.config;
        let has_logins = config.listeners.iter().any(|one| config.is_for_clients(one) && one.sasl.is_some());
        Some(html! { p.note {
            "You are not logged in, so you see what the ACLs allow User:ANONYMOUS. "
            @if has_logins { a href="./?login" { "Log in as a Kafka user" } "." }
            @else { "To see more, set password under [admin]. The schema registry then needs it too." }
        } })
    }

    fn navigation(&self, current: Section) -> Html {
        let allows = |operation| {
            self.access.is_none_or(|(running, viewer)| {
                viewer.allows(&running.context.services.authorizer, operation, Resource::Cluster)
            })
        };
        let has_mirrors = self.access.is_some_and(|(running, _)| !running.context.services.config.mirrors.is_empty());
        let has_bucket = self.access.is_some_and(|(running, _)| running.context.services.config.tier.url.is_some());
        let has_schemas = self.access.is_some_and(|(running, _)| running.context.registry.is_some());
        let is_broker = self.access.is_none_or(|(running, _)| running.context.services.broker.is_some());
        let optional = [
            (Section::Mirrors, has_mirrors),
            (Section::Bucket, has_bucket),
            (Section::Schemas, has_schemas),
            (Section::Brokers, is_broker),
        ];
        let is_configured = |section| !optional.contains(&(section, false));
        html! {
            nav aria-label="Sections" {
                @for (section, address, name, needed) in SECTIONS {
                    @if needed.is_none_or(allows) && is_configured(section) {
                        a href=(address) aria-current=[(section == current).then_some("page")] { (name) }
                    }
                }
            }
        }
    }
}

/// A part of a page that the script replaces every few seconds. Its name must be unique on the page.
pub(in crate::console) fn live(name: &str, content: Html) -> Html {
    html! { div data-live=(name) { (content) } }
}

/// Whether the script refreshes a page with this content.
pub(in crate::console) fn is_live(content: &Html) -> bool {
    content.clone().into_string().contains(" data-live=\"")
}

/// A labelled value, in a `dl.tiles`.
pub(in crate::console) fn tile(name: &str, value: impl maud::ToHtml) -> Html {
    html! { div.tile { dt { (name) } dd { (value) } } }
}

/// Advice, with the commands between its backticks as code.
pub(in crate::console) fn advice(text: &str) -> Html {
    let mut pieces = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('`')
        && let Some(length) = command_length(after)
    {
        pieces.push((before, &after[..length]));
        rest = &after[length + 1..];
    }
    html! { @for (before, command) in pieces { (before) code { (command) } } (rest) }
}

/// The position of the backtick that ends a command. One within a shell's quotes belongs to a name.
fn command_length(text: &str) -> Option<usize> {
    let mut is_quoted = false;
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '`' if !is_quoted => return Some(at),
            '\\' if !is_quoted => _ = letters.next(),
            '\'' => is_quoted = !is_quoted,
            _ => {}
        }
    }
    None
}

/// An address with a port. A line breaks before it rather than within it, and never within the port.
pub(in crate::console) fn endpoint(address: &str) -> Html {
    html! { span.endpoint { @match address.rsplit_once(':') {
        Some((host, port)) => { (host) span { ":" (port) } }
        None => (address),
    } } }
}

/// How good a state is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Tone {
    Good,
    Neutral,
    Warning,
    Bad,
}

/// A state as a coloured label.
pub(in crate::console) fn badge(tone: Tone, text: &str) -> Html {
    let class = match tone {
        Tone::Good => "badge good",
        Tone::Neutral => "badge",
        Tone::Warning => "badge warning",
        Tone::Bad => "badge bad",
    };
    html! { span class=(class) { (text) } }
}

/// How exactly a time is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Precision {
    /// `18:30`.
    Clock,
    /// `2026-12-24 18:30`.
    Minute,
    /// `2026-12-24 18:30:15`.
    Second,
    /// `2026-12-24 18:30:15.250`.
    Millisecond,
}

/// A time in UTC, which the script converts to the viewer's time zone.
pub(in crate::console) fn moment(at: TimestampMs, precision: Precision) -> Html {
    let (from, to) = match precision {
        Precision::Clock => (11, 16),
        Precision::Minute => (0, 16),
        Precision::Second => (0, 19),
        Precision::Millisecond => (0, 23),
    };
    html! {
        @match iso_time(at) {
            Some(iso) => time datetime=(iso) data-from=(from) data-to=(to) { (time(at)[from..to]) },
            None => (time(at)),
        }
    }
}

/// A field that filters a list by name, with more fields in `more`.
pub(in crate::console) fn name_filter(address: &Address, action: &str, more: Html) -> Html {
    html! {
        form.filter action=(action) {
            input type="search" name="q" value=(address.query.get("q")) aria-label="Filter by name"
                placeholder="Filter by name" autocomplete="off";
            @if address.query.has("sort") { input type="hidden" name="sort" value=(address.query.get("sort")); }
            (more)
            button.secondary { "Filter" }
        }
    }
}

/// The text in place of an empty list: `hint`, unless a filter is the reason.
pub(in crate::console) fn empty(address: &Address, what: &str, hint: Html) -> Html {
    html! {
        p.empty {
            @match address.query.get("q").trim() {
                "" => (hint),
                wanted => { "No " (what) " contains “" (wanted) "”. Clear the filter to list all." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_in_advice_keeps_the_backticks_of_its_names() {
        let shown = |text| advice(text).into_string();
        assert_eq!(shown("Run `a <b>` or `c`."), "Run <code>a &lt;b&gt;</code> or <code>c</code>.");
        assert_eq!(shown(r"`seek 'a`'\''`b'` now").matches('`').count(), 2);
        assert_eq!(shown("One ` stays"), "One ` stays");
    }
}

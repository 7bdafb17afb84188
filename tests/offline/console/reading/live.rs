//! The page that shows new records as they arrive.

use super::link;
use crate::console::{start, topic_with};
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use serde_json::json;
use std::io::{BufRead, BufReader};

/// A live page, and the text that has arrived so far.
struct LivePage {
    lines: Box<dyn BufRead>,
    text: String,
}

impl LivePage {
    fn open(console: &Console, path: &str) -> LivePage {
        let lines = Box::new(BufReader::new(console.begin(path).into_body().into_reader()));
        let mut page = LivePage { lines, text: String::new() };
        page.wait_for("data-next");
        page
    }

    fn wait_for(&mut self, wanted: &str) {
        while !self.text.contains(wanted) {
            assert!(self.lines.read_line(&mut self.text).unwrap() > 0, "no {wanted}: {}", self.text);
        }
    }

    /// The address with which the script resumes.
    fn next(&self) -> String {
        let (_, last) = self.text.rsplit_once("data-next=\"").unwrap();
        format!("/{}&brief=1", last.split('"').next().unwrap().replace("&amp;", "&"))
    }
}

#[test]
fn a_live_page_shows_the_records_of_added_partitions() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let mut page = LivePage::open(&console, "/topics/t/messages?from=now");
    console.change("/topics/t/change", "what=grow&value=2");
    Shell::new(broker.address()).output("echo added | klamm produce t -p 1");
    page.wait_for(">1:0<");
}

#[test]
fn a_live_page_that_is_full_says_so_and_continues_without_a_loss() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let mut page = LivePage::open(&console, "/topics/t/messages?from=now&limit=2");
    Shell::new(broker.address()).output("seq 4 | klamm produce t");
    page.wait_for("</html>");
    assert!(page.text.contains("class=\"halted\"") && page.text.contains("no longer updates"), "{}", page.text);
    assert_eq!(each(&console.json(&link(&page.text, "Continue"))["records"], "payload"), json!(["3", "4"]));
}

#[test]
fn a_live_page_resumes_from_its_cursor_after_a_kill() {
    let (mut broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let mut page = LivePage::open(&console, "/topics/t/messages?from=now");
    Shell::new(broker.address()).output("echo before | klamm produce t");
    page.wait_for(">0:0<");
    broker.kill();
    broker.restart();
    Shell::new(broker.address()).output("echo after | klamm produce t");
    assert_eq!(each(&Console::of(&broker).json(&page.next())["records"], "payload"), json!(["after"]));
}

#[test]
fn a_live_page_ends_with_its_topic() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let mut page = LivePage::open(&console, "/topics/t/messages?from=now");
    console.change("/topics/t/change", "what=delete&name=t");
    topic_with(&broker, "t", Vec::new());
    page.wait_for("</html>");
    assert!(page.text.contains("no longer updates") && page.text.contains("deleted"), "{}", page.text);
}

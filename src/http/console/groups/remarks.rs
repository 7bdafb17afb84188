//! The remarks of a diagnosis, as the pages of all kinds of groups show them.

use crate::console::html::layout::advice;
use crate::tools::diagnosis::Remark;
use maud::{Html, html};
use serde::Serializer;
use serde_json::json;

const SUBJECT: &str = "The group";

/// All remarks as one text.
pub(super) fn text(remarks: &[Remark]) -> String {
    Vec::from_iter(remarks.iter().map(|remark| remark.text(SUBJECT))).join(" ")
}

/// The remarks as JSON.
pub(super) fn list<S: Serializer>(remarks: &[Remark], serializer: S) -> Result<S::Ok, S::Error> {
    let listed = |one: &Remark| json!({"kind": one.kind, "is_alarm": one.is_alarm(), "text": one.text(SUBJECT)});
    serializer.collect_seq(remarks.iter().map(listed))
}

pub(super) fn render(remarks: &[Remark]) -> Html {
    html! { @for remark in remarks {
        p.diagnosis {
            (SUBJECT) " " (remark.fact) ". " (advice(&remark.advice))
            @if let Some((text, address)) = &remark.link { " " a href=(address) { (text) } }
        }
    } }
}

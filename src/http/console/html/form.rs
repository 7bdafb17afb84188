//! Renders forms. A form that was rejected keeps its input, and shows the error beside the field that is wrong.

use crate::console::request::{CONFIRMED, PageRequest, Rejection};
use maud::{Html, html};
use std::sync::atomic::Ordering;

/// A form on a page.
pub(in crate::console) struct Form<'a> {
    request: &'a PageRequest,
    /// Identifies the form among those of its page.
    id: &'a str,
}

impl<'a> Form<'a> {
    pub(in crate::console) fn new(request: &'a PageRequest, id: &'a str) -> Form<'a> {
        Form { request, id }
    }

    pub(in crate::console) fn field(&'a self, name: &'static str, label: &'a str) -> Field<'a> {
        Field { form: self, name, label, value: "", hint: "", is_required: false, is_repeated: false, class: "field" }
    }

    /// The form element around the fields of a change.
    pub(in crate::console) fn post(&self, action: &str, fields: Html) -> Html {
        let token = self.request.state.gate.forms.new_token(self.request.viewer.user().unwrap_or_default());
        html! {
            form.fields method="post" action=(action) data-form=(self.id) {
                input type="hidden" name="token" value=(token);
                input type="hidden" name="form" value=(self.id);
                (fields)
                (self.error())
            }
        }
    }

    /// The form element around fields that ask for another page.
    pub(in crate::console) fn get(&self, action: &str, fields: Html) -> Html {
        html! { form.fields action=(action) data-form=(self.id) { (fields) (self.error()) } }
    }

    /// A hidden field with the state that a confirmation refers to. A rejected form keeps it, as it keeps the input that was based on it.
    pub(in crate::console) fn previewed(&self, name: &str, state: &str) -> Html {
        let kept = self.rejection().and_then(|rejection| rejection.fields.all(name).next());
        hidden(name, kept.unwrap_or(state))
    }

    /// A box that opens to show the form.
    pub(in crate::console) fn panel(&self, title: &str, form: Html) -> Html {
        html! { details.panel open[self.is_rejected()] { summary { (title) } (form) } }
    }

    /// A link in a row of a table that opens to show the form, so that a change takes two clicks.
    pub(in crate::console) fn confirm(&self, title: &str, action: &str, fields: Html) -> Html {
        html! { details.confirm open[self.is_rejected()] { summary { (title) } (self.post(action, fields)) } }
    }

    pub(in crate::console) fn is_rejected(&self) -> bool {
        self.rejection().is_some()
    }

    fn rejection(&self) -> Option<&Rejection> {
        self.request.rejection.as_deref().filter(|rejection| rejection.form == self.id && !rejection.is_outdated())
    }

    /// The error, unless it has been rendered.
    fn error(&self) -> Html {
        let unshown = self.rejection().filter(|rejection| !rejection.is_shown.swap(true, Ordering::Relaxed));
        html! { @if let Some(Rejection { error, .. }) = unshown {
            p.error #error role="alert" { (error.message) }
            @if error.field == Some(CONFIRMED) {
                label.check.whole {
                    input type="checkbox" name=(CONFIRMED) value=(error.message) aria-describedby="error" autofocus;
                    "I agree. Do it when I click the same button again"
                }
            }
        } }
    }
}

/// A hidden field.
pub(in crate::console) fn hidden(name: &str, value: impl maud::ToHtml) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}

/// A field of a form, which one of its last methods renders.
pub(in crate::console) struct Field<'a> {
    form: &'a Form<'a>,
    name: &'static str,
    label: &'a str,
    value: &'a str,
    hint: &'a str,
    is_required: bool,
    is_repeated: bool,
    class: &'static str,
}

impl<'a> Field<'a> {
    /// Sets the value that the field has at first.
    pub(in crate::console) fn value(self, value: &'a str) -> Field<'a> {
        Field { value, ..self }
    }

    /// Sets the value of one of several fields with this name, also in a rejected form.
    pub(in crate::console) fn repeated(self, value: &'a str) -> Field<'a> {
        Field { value, is_repeated: true, ..self }
    }

    pub(in crate::console) fn hint(self, hint: &'a str) -> Field<'a> {
        Field { hint, ..self }
    }

    pub(in crate::console) fn required(self) -> Field<'a> {
        Field { is_required: true, ..self }
    }

    /// Adds classes of the style sheet: `whole`, `widest`, `wide`, `narrow`, `code`, `unlabelled`; or `time`, for which the script converts times.
    pub(in crate::console) fn class(self, class: &'static str) -> Field<'a> {
        Field { class, ..self }
    }

    pub(in crate::console) fn text(&self) -> Html {
        self.input("text", self.current())
    }

    /// A password is never sent back to the browser.
    pub(in crate::console) fn password(&self) -> Html {
        self.input("password", "")
    }

    pub(in crate::console) fn area(&self, rows: usize) -> Html {
        let wrong = self.is_wrong();
        // Browsers drop a line break at the start of the text.
        self.labelled(html! {
            textarea name=(self.name) rows=(rows) placeholder=(self.hint) spellcheck="false" autofocus[wrong]
                aria-invalid=[wrong.then_some("true")] aria-describedby=[wrong.then_some("error")] { "\n" (self.current()) }
        })
    }

    /// A choice between options, each with its value and its text.
    pub(in crate::console) fn select(
        &self,
        options: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Html {
        let wrong = self.is_wrong();
        self.labelled(html! {
            select name=(self.name) autofocus[wrong] aria-invalid=[wrong.then_some("true")]
                aria-describedby=[wrong.then_some("error")] {
                @for (value, text) in options {
                    option value=(value.as_ref()) selected[value.as_ref() == self.current()] { (text.as_ref()) }
                }
            }
        })
    }

    /// A checkbox, which is ticked if the value is not empty.
    pub(in crate::console) fn checkbox(&self) -> Html {
        html! {
            label.check.whole {
                input type="checkbox" name=(self.name) value="1" checked[!self.current().is_empty()]; (self.label)
            }
        }
    }

    fn input(&self, kind: &str, value: &str) -> Html {
        let wrong = self.is_wrong();
        self.labelled(html! {
            input type=(kind) name=(self.name) value=(value) placeholder=(self.hint) required[self.is_required]
                autocomplete=(if kind == "password" { "new-password" } else { "off" }) spellcheck="false" autofocus[wrong]
                aria-invalid=[wrong.then_some("true")] aria-describedby=[wrong.then_some("error")];
        })
    }

    fn labelled(&self, control: Html) -> Html {
        html! {
            div class=(self.class) {
                label { span { (self.label) } (control) }
                @if self.is_wrong() { (self.form.error()) }
            }
        }
    }

    fn current(&self) -> &str {
        self.form
            .rejection()
            .filter(|_| !self.is_repeated)
            .map_or(self.value, |rejection| rejection.fields.get(self.name))
    }

    fn is_wrong(&self) -> bool {
        let is_unused = self.is_repeated && self.value.is_empty();
        !is_unused && self.form.rejection().is_some_and(|rejection| rejection.error.field == Some(self.name))
    }
}

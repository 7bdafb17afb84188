//! Ends a check of JSON that would exhaust the stack, or collect errors without end.
//!
//! The validator recurses and cannot be interrupted, but it reads the document through [`Guarded`]. That counts, and unwinds to
//! [`within_limits`]. Between two such reads it follows only [chains](super::chains), whose length is limited.

use jsonschema::JsonType;
use jsonschema::json::{Array, Json, JsonText, Node, NodeIdentity, Object};
use jsonschema_value::LazyInstance;
use serde_json::Value;
use std::borrow::Cow;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Threads have 2 MiB. An ordinary schema takes about 1 KiB for each level of a value.
const STACK_BYTES_MAX: usize = if cfg!(debug_assertions) { 1 << 20 } else { 768 << 10 };

thread_local! {
    /// The address of the stack at the start of the check.
    static STACK_BASE: Cell<usize> = const { Cell::new(0) };
    static ERRORS_LEFT: Cell<usize> = const { Cell::new(0) };
}

/// A check has reached a limit.
pub(super) struct Exhausted;

/// The representation of documents.
#[derive(Debug)]
pub(super) struct GuardedText;

/// A value of a document, or its members or elements.
#[derive(Clone)]
pub(super) struct Guarded<T>(pub(super) T);

type TextNode<'a> = <JsonText as Json>::Node<'a>;
type TextObject<'a> = <TextNode<'a> as Node<'a, JsonText>>::Object;
type TextArray<'a> = <TextNode<'a> as Node<'a, JsonText>>::Array;

/// Runs a check that may create so many errors.
pub(super) fn within_limits<T>(errors_max: usize, check: impl FnOnce() -> T) -> Result<T, Exhausted> {
    STACK_BASE.set(stack_address());
    ERRORS_LEFT.set(errors_max);
    catch_unwind(AssertUnwindSafe(check))
        .map_err(|cause| *cause.downcast().unwrap_or_else(|panic| resume_unwind(panic)))
}

#[inline(always)]
fn stack_address() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(&marker).addr()
}

#[inline(always)]
fn check_stack() {
    if STACK_BASE.get().abs_diff(stack_address()) > STACK_BYTES_MAX {
        give_up();
    }
}

#[cold]
fn give_up() -> ! {
    resume_unwind(Box::new(Exhausted))
}

impl Json for GuardedText {
    type Node<'a> = Guarded<TextNode<'a>>;
    type PreparedKey = <JsonText as Json>::PreparedKey;
    type StringBuffer = <JsonText as Json>::StringBuffer;

    const KEYS_PER_LOOKUP: usize = JsonText::KEYS_PER_LOOKUP;
    const MEMBERS_PER_PROPERTY: usize = JsonText::MEMBERS_PER_PROPERTY;
    const ACYCLIC: bool = JsonText::ACYCLIC;

    fn prepare_key(key: &str) -> Self::PreparedKey {
        JsonText::prepare_key(key)
    }

    fn with_string_node<T>(buffer: &mut Self::StringBuffer, string: &str, f: impl FnOnce(Self::Node<'_>) -> T) -> T {
        JsonText::with_string_node(buffer, string, |node| f(Guarded(node)))
    }
}

/// Methods that only call those of the inner value.
macro_rules! forward {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(#[inline] fn $name(&self, $($argument: $type),*) -> $result { self.0.$name($($argument),*) })*
    };
}

impl<'a> Node<'a, GuardedText> for Guarded<TextNode<'a>> {
    type Object = Guarded<TextObject<'a>>;
    type Array = Guarded<TextArray<'a>>;
    type Number = <TextNode<'a> as Node<'a, JsonText>>::Number;

    #[inline]
    fn as_object(&self) -> Option<Self::Object> {
        check_stack();
        self.0.as_object().map(Guarded)
    }

    #[inline]
    fn as_array(&self) -> Option<Self::Array> {
        check_stack();
        self.0.as_array().map(Guarded)
    }

    /// Each error calls this once, for a copy of its value. No message shows that.
    fn lazy_value(&self) -> LazyInstance<'a> {
        ERRORS_LEFT.set(ERRORS_LEFT.get().checked_sub(1).unwrap_or_else(|| give_up()));
        LazyInstance::Ready(Cow::Owned(Value::Null))
    }

    forward! {
        as_string() -> Option<Cow<'a, str>>;
        as_number() -> Option<Self::Number>;
        as_boolean() -> Option<bool>;
        is_null() -> bool;
        is_number() -> bool;
        is_string() -> bool;
        json_type() -> JsonType;
        string_length() -> Option<u64>;
        equals_value(expected: &Value) -> bool;
        to_value() -> Cow<'a, Value>;
        identity() -> Option<NodeIdentity>;
    }
}

impl<'a> Object<'a, GuardedText> for Guarded<TextObject<'a>> {
    type Node = Guarded<TextNode<'a>>;
    type MemberName = Cow<'a, str>;
    type MembersIter = Members<<TextObject<'a> as Object<'a, JsonText>>::MembersIter>;

    #[inline]
    fn get(&self, key: &String) -> Option<Self::Node> {
        self.0.get(key).map(Guarded)
    }

    #[inline]
    fn members(&self) -> Self::MembersIter {
        Members(self.0.members())
    }

    forward! { len() -> usize; }
}

impl<'a> Array<'a, GuardedText> for Guarded<TextArray<'a>> {
    type Node = Guarded<TextNode<'a>>;
    type ElementsIter = Guarded<<TextArray<'a> as Array<'a, JsonText>>::ElementsIter>;

    #[inline]
    fn elements(&self) -> Self::ElementsIter {
        Guarded(self.0.elements())
    }

    forward! {
        len() -> usize;
        is_unique() -> bool;
    }
}

pub(super) struct Members<I>(I);

impl<Name, T, I: Iterator<Item = (Name, T)>> Iterator for Members<I> {
    type Item = (Name, Guarded<T>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(name, value)| (name, Guarded(value)))
    }
}

impl<I: Iterator> Iterator for Guarded<I> {
    type Item = Guarded<I::Item>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(Guarded)
    }
}

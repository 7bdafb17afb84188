//! Estimates the work for the character classes of a regular expression.
//!
//! The `regex` crate builds all classes before it applies its limit of size. Each Unicode class takes several kilobytes, and with the flag
//! `i` the crate visits every character of a class, which takes milliseconds for `\p{Any}`.

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{self, Ast, ClassPerl, ClassSetBinaryOp, ClassSetItem, Flag, Flags, Visitor};
use std::convert::Infallible;

/// The highest [`class_work`] of an expression from a user: about 0.1 seconds, or 15 MB.
pub const CLASS_WORK_MAX: usize = 25_000_000;
const ALL_CHARACTERS: usize = char::MAX as usize + 1;
/// More than `\w` has.
const PERL_CHARACTERS: usize = 150_000;
/// For the table of a class such as `\pL` or `\w`.
const TABLE_WORK: usize = 10_000;

/// An upper bound for the work, in characters that are visited. It is 0 for an invalid expression, of which no class is built.
pub fn class_work(expression: &str) -> usize {
    let Ok(tree) = Parser::new().parse(expression) else { return 0 };
    let Ok(work) = ast::visit(&tree, Estimate::default());
    work
}

#[derive(Default)]
struct Estimate {
    work: usize,
    /// Whether the flag `i` has been set anywhere so far.
    ignores_case: bool,
    /// The characters within the current outermost brackets.
    characters: usize,
}

impl Estimate {
    fn set_flags(&mut self, flags: Option<&Flags>) {
        self.ignores_case |= flags.and_then(|flags| flags.flag_state(Flag::CaseInsensitive)) == Some(true);
    }

    fn add_characters(&mut self, count: usize) {
        self.characters = (self.characters + count).min(ALL_CHARACTERS);
    }

    fn add_perl_class(&mut self, class: &ClassPerl) {
        self.work += TABLE_WORK;
        self.add_characters(if class.negated { ALL_CHARACTERS } else { PERL_CHARACTERS });
    }

    fn add_unicode_class(&mut self) {
        self.work += TABLE_WORK;
        self.add_characters(ALL_CHARACTERS);
        self.fold_case();
    }

    fn fold_case(&mut self) {
        if self.ignores_case {
            self.work += self.characters;
        }
    }
}

impl Visitor for Estimate {
    type Output = usize;
    type Err = Infallible;

    fn finish(self) -> Result<usize, Infallible> {
        Ok(self.work)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Infallible> {
        self.characters = 0;
        match node {
            Ast::Flags(set) => self.set_flags(Some(&set.flags)),
            Ast::Group(group) => self.set_flags(group.flags()),
            Ast::ClassUnicode(_) => self.add_unicode_class(),
            Ast::ClassPerl(class) => self.add_perl_class(class),
            _ => {}
        }
        Ok(())
    }

    fn visit_post(&mut self, node: &Ast) -> Result<(), Infallible> {
        if let Ast::ClassBracketed(_) = node {
            self.fold_case();
        }
        Ok(())
    }

    fn visit_class_set_item_post(&mut self, item: &ClassSetItem) -> Result<(), Infallible> {
        match item {
            ClassSetItem::Empty(_) | ClassSetItem::Union(_) => {}
            ClassSetItem::Literal(_) => self.add_characters(1),
            ClassSetItem::Range(range) => self.add_characters(range.end.c as usize + 1 - range.start.c as usize),
            ClassSetItem::Ascii(class) => self.add_characters(if class.negated { ALL_CHARACTERS } else { 128 }),
            ClassSetItem::Unicode(_) => self.add_unicode_class(),
            ClassSetItem::Perl(class) => self.add_perl_class(class),
            ClassSetItem::Bracketed(class) => {
                self.fold_case();
                self.add_characters(if class.negated { ALL_CHARACTERS } else { 0 });
            }
        }
        Ok(())
    }

    fn visit_class_set_binary_op_post(&mut self, _: &ClassSetBinaryOp) -> Result<(), Infallible> {
        self.fold_case();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_tables_and_wide_classes_that_ignore_case_are_too_much_work() {
        for class in [r"\p{Any}", r"[ -\x{10FFFF}]", r"[a\W]", "[a[^b]]", "[a[:^alpha:]]", r"[\S&&a]"] {
            assert!(class_work(&format!("(?i:{})", class.repeat(30))) > CLASS_WORK_MAX, "{class}");
            assert!(class_work(&class.repeat(1000)) < CLASS_WORK_MAX, "{class}");
        }
        assert!(class_work(&r"\pL".repeat(3000)) > CLASS_WORK_MAX);
        assert!(class_work(&format!("(?i){}", r"[^,][a-z0-9]\W[\w.-]".repeat(100))) < CLASS_WORK_MAX);
    }
}

//! Checks the parsed files of a Protobuf schema before they are linked, whether they were registered as text or as descriptors.
//!
//! The linker stores the full name of every declaration, compares every field with every reserved range, and reports each conflict.

use super::proto_text::{self, DECLARATIONS_MAX, DEPTH_MAX, Excess, NAME_BYTES_MAX, PARTS_MAX, RANGES_MAX};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};
use std::cell::Cell;

/// The full names of all declarations together.
const NAMES_BYTES_MAX: usize = 16 << 20;

/// The options of a declaration that the linker has yet to parse. Each kind of declaration has its own type for them.
macro_rules! options {
    ($declaration:expr) => {
        $declaration.options.as_ref().map_or(&[][..], |options| &options.uninterpreted_option[..])
    };
}

/// What the files of one schema have declared so far.
#[derive(Debug, Default)]
pub(super) struct Limits {
    declarations: Cell<usize>,
    names_bytes: Cell<usize>,
}

impl Limits {
    /// Checks a file, and returns it without its comments.
    pub(super) fn admit(&self, mut file: FileDescriptorProto) -> Result<FileDescriptorProto, Excess> {
        // The linker would search all locations for each error and each option.
        file.source_code_info = None;
        if file.package().split('.').count() > PARTS_MAX {
            return Err(Excess::Name);
        }
        let scope = self.declare(0, file.package(), options!(file))?;
        file.message_type.iter().try_for_each(|message| self.message(scope, message, 1))?;
        file.enum_type.iter().try_for_each(|enumeration| self.enumeration(scope, enumeration))?;
        file.extension.iter().try_for_each(|field| self.field(scope, field))?;
        for service in &file.service {
            let scope = self.declare(scope, service.name(), options!(service))?;
            service
                .method
                .iter()
                .try_for_each(|method| self.declare(scope, method.name(), options!(method)).map(drop))?;
        }
        Ok(file)
    }

    fn message(&self, scope: usize, message: &DescriptorProto, depth: usize) -> Result<(), Excess> {
        // The entry of a map is one level below its message.
        if depth > DEPTH_MAX + 1 {
            return Err(Excess::Depth);
        }
        let scope = self.declare(scope, message.name(), options!(message))?;
        let reserved = message.reserved_range.iter().map(|range| (i64::from(range.start()), i64::from(range.end())));
        let extensions = message.extension_range.iter().map(|range| (i64::from(range.start()), i64::from(range.end())));
        check_ranges(reserved.collect())?;
        check_ranges(extensions.collect())?;
        for range in &message.extension_range {
            self.declare(0, "", options!(range))?;
        }
        for oneof in &message.oneof_decl {
            self.declare(scope, oneof.name(), options!(oneof))?;
        }
        message.field.iter().chain(&message.extension).try_for_each(|field| self.field(scope, field))?;
        message.enum_type.iter().try_for_each(|enumeration| self.enumeration(scope, enumeration))?;
        message.nested_type.iter().try_for_each(|nested| self.message(scope, nested, depth + 1))
    }

    fn field(&self, scope: usize, field: &FieldDescriptorProto) -> Result<(), Excess> {
        if field.type_name().len().max(field.extendee().len()) > NAME_BYTES_MAX {
            return Err(Excess::Name);
        }
        self.declare(scope, field.name(), options!(field)).map(drop)
    }

    fn enumeration(&self, scope: usize, enumeration: &EnumDescriptorProto) -> Result<(), Excess> {
        self.declare(scope, enumeration.name(), options!(enumeration))?;
        // These ranges include their end.
        let reserved =
            enumeration.reserved_range.iter().map(|range| (i64::from(range.start()), i64::from(range.end()) + 1));
        check_ranges(reserved.collect())?;
        enumeration.value.iter().try_for_each(|value| self.declare(scope, value.name(), options!(value)).map(drop))
    }

    /// Counts a declaration in a scope whose name has `scope` bytes. Returns the bytes of its full name.
    fn declare(&self, scope: usize, name: &str, options: &[UninterpretedOption]) -> Result<usize, Excess> {
        let name_bytes = scope + name.len() + usize::from(scope > 0);
        if name_bytes > NAME_BYTES_MAX || options.iter().any(|option| option.name.len() > PARTS_MAX + 1) {
            return Err(Excess::Name);
        }
        options.iter().try_for_each(|option| proto_text::check(option.aggregate_value()))?;
        self.declarations.set(self.declarations.get() + 1 + options.len());
        self.names_bytes.set(self.names_bytes.get() + name_bytes * (1 + options.len()));
        if self.declarations.get() > DECLARATIONS_MAX {
            return Err(Excess::Declarations);
        }
        if self.names_bytes.get() > NAMES_BYTES_MAX { Err(Excess::Names(NAMES_BYTES_MAX)) } else { Ok(name_bytes) }
    }
}

/// Checks half-open ranges of numbers. `protoc` refuses those that overlap, too.
fn check_ranges(mut ranges: Vec<(i64, i64)>) -> Result<(), Excess> {
    ranges.sort_unstable();
    let overlap = ranges.windows(2).any(|pair| pair[0].1 > pair[1].0);
    if overlap || ranges.len() > RANGES_MAX { Err(Excess::Ranges) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::super::protobuf::Schema;
    use super::*;
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;
    use prost_reflect::prost::Message;
    use prost_reflect::prost_types::FileOptions;

    fn messages(package: String, count: usize) -> FileDescriptorProto {
        let message = |index: usize| DescriptorProto { name: Some(format!("M{index}")), ..Default::default() };
        FileDescriptorProto {
            package: Some(package),
            message_type: (0..count).map(message).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn serialized_descriptors_have_the_limits_of_text() {
        let parse = |file: FileDescriptorProto| Schema::parse(&BASE64_STANDARD.encode(file.encode_to_vec()), &[]);
        assert!(parse(messages("shop".into(), 3)).is_ok());
        let option = UninterpretedOption { aggregate_value: Some("a {".repeat(10_000)), ..Default::default() };
        let options = Some(FileOptions { uninterpreted_option: vec![option], ..Default::default() });
        for (file, expected) in [
            (messages("p".repeat(200_000), 10), "2000 bytes"),
            (messages("p".repeat(1900), 10_000), "together"),
            (messages("p".into(), 50_001), "declarations"),
            (FileDescriptorProto { options, ..Default::default() }, "nested deeper"),
        ] {
            let error = parse(file).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn reserved_ranges_are_few_and_disjoint() {
        let parse = |body: &str| Schema::parse(&format!(r#"syntax = "proto3"; message M {{ {body} }}"#), &[]);
        assert!(parse("reserved 1, 2, 3 to 5, 6 to max; enum E { A = 0; reserved 1, 2 to max; }").is_ok());
        let many: Vec<String> = (1..=RANGES_MAX + 1).map(|number| number.to_string()).collect();
        let many = format!("reserved {};", many.join(","));
        for body in ["reserved 1 to 5, 5;", "enum E { A = 0; reserved 1 to 5, 5; }", &many] {
            assert!(parse(body).unwrap_err().contains("ranges"), "{body}");
        }
    }
}

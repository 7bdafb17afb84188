//! Whether a Protobuf schema can read the messages of another. Messages match by name, and fields by number.

use super::Schema;
use super::print::type_name;
use crate::formats::{Budget, Verdict, refuse, within};
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};
use std::collections::HashSet;

pub(in crate::formats) fn can_read(reader: &Schema, writer: &Schema, budget: &Budget) -> Verdict {
    let (reader, writer) = (&reader.0.descriptor, &writer.0.descriptor);
    if reader.package_name() != writer.package_name() {
        return refuse(format!(
            "the packages are '{}' and '{}'. Keep the package",
            reader.package_name(),
            writer.package_name()
        ));
    }
    // The writer's own messages, and the imported ones that both use.
    let mut pending = Vec::from_iter(writer.messages());
    let mut seen = HashSet::new();
    while let Some(written) = pending.pop().filter(|one| budget.spend(1 + one.fields().len())) {
        if !seen.insert(written.full_name().to_owned()) {
            continue;
        }
        let verdict = match reader.parent_pool().get_message_by_name(written.full_name()) {
            Some(read) => compare_messages(&read, &written, &mut pending),
            None => refuse("the reader lacks this message. Both schemas need it"),
        };
        within(written.full_name(), verdict)?;
        pending.extend(written.child_messages().filter(|one| !one.is_map_entry()));
    }
    Ok(())
}

/// Adds the messages of common fields to `pending`.
fn compare_messages(
    reader: &MessageDescriptor,
    writer: &MessageDescriptor,
    pending: &mut Vec<MessageDescriptor>,
) -> Verdict {
    for (one, other) in [(reader, writer), (writer, reader)] {
        if let Some(field) = one.fields().find(|field| is_required(field) && other.get_field(field.number()).is_none())
        {
            return within(
                field.name(),
                refuse("only one schema has this required field. Keep it in both, or make it optional"),
            );
        }
    }
    let oneofs: HashSet<String> = reader.fields().filter_map(|field| Some(oneof(&field)?.name().into())).collect();
    for written in writer.fields() {
        let read = reader.get_field(written.number());
        if oneof(&written).is_some_and(|group| oneofs.contains(group.name())) && read.as_ref().and_then(oneof).is_none()
        {
            return within(written.name(), refuse("the reader's oneof lacks this field. Keep it in both schemas"));
        }
        read.map_or(Ok(()), |read| within(read.name(), compare_fields(&read, &written, pending)))?;
    }
    for group in reader.oneofs() {
        let written = Vec::from_iter(group.fields().filter_map(|field| writer.get_field(field.number())));
        if written.windows(2).any(|pair| oneof(&pair[0]).is_none() || oneof(&pair[0]) != oneof(&pair[1])) {
            return within(
                group.name(),
                refuse("the writer can set several fields of this oneof. Give the oneof new fields instead"),
            );
        }
    }
    Ok(())
}

fn compare_fields(reader: &FieldDescriptor, writer: &FieldDescriptor, pending: &mut Vec<MessageDescriptor>) -> Verdict {
    let (expected, found) = (reader.kind(), writer.kind());
    if let (Kind::Message(read), Kind::Message(written)) = (&expected, &found)
        && reader.is_map()
        && writer.is_map()
    {
        // The name of an entry follows that of its field.
        return read
            .fields()
            .zip(written.fields())
            .try_for_each(|(read, written)| compare_kinds(&read.kind(), &written.kind(), pending));
    }
    compare_kinds(&expected, &found, pending)?;
    let is_number = !matches!(found, Kind::String | Kind::Bytes | Kind::Message(_));
    if is_number && reader.is_list() != writer.is_list() {
        return refuse("this number is repeated in only one schema. Add a field with a new number instead");
    }
    if is_required(reader) && !is_required(writer) {
        return refuse("only the reader requires this field. Make it optional there");
    }
    Ok(())
}

fn compare_kinds(expected: &Kind, found: &Kind, pending: &mut Vec<MessageDescriptor>) -> Verdict {
    if encoding(expected) != encoding(found) {
        let [expected, found] = [expected, found].map(type_name);
        return refuse(format!("{expected} cannot read {found}. Keep the type, or add a field with a new number"));
    }
    pending.extend(found.as_message().cloned());
    Ok(())
}

/// Types with the same result can read each other.
fn encoding(kind: &Kind) -> String {
    type_name(match kind {
        Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => &Kind::Int32,
        Kind::Sint64 => &Kind::Sint32,
        Kind::Sfixed32 => &Kind::Fixed32,
        Kind::Sfixed64 => &Kind::Fixed64,
        Kind::Bytes => &Kind::String,
        other => other,
    })
}

fn is_required(field: &FieldDescriptor) -> bool {
    field.cardinality() == Cardinality::Required
}

/// Without the one that stands for `optional`.
fn oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
}

//! The macro [`layouts!`], which implements `Field` for structs from a list of their fields.

/// Lists the fields of existing structs in the order of their bytes. A row is `struct Name { fields } tagged { tag => fields }`. Without
/// `tagged`, the struct has no tagged fields of its own. `struct Name as Marker` defines a further encoding.
///
/// | notation | meaning |
/// |---|---|
/// | `name;` | a field in the usual encoding of its type |
/// | `name as Marker;` | a field in another encoding |
/// | `name, since 1, until 3 = default;` | only these versions have the field. The default may name other fields |
/// | `name, null if predicate;` | an array that is written as null if `predicate(&self)` is true |
/// | `[constant];` | after a field: a value that is written, and is dropped when it is read |
/// | `0 => name = default;` | a tagged field, which is written unless it has its default. Sort them by tag |
///
/// Without `= default`, the default is that of the type. Unknown tagged fields are skipped, as are bytes at the end of known ones.
#[macro_export]
macro_rules! layouts {
    ($(
        $(#[$doc:meta])*
        struct $name:ident $(as $marker:ty)? {$(
            $field:ident $(as $as:ty)? $(, since $since:literal)? $(, until $until:literal)? $(, null if $is_null:path)? $(= $default:expr)?;
            $([$constant:expr];)*
        )*}
        $(tagged {
            $($tag:literal => $tagged:ident $(as $tagged_as:ty)? $(, since $tagged_since:literal)? $(= $tagged_default:expr)?;)*
        })?
    )*) => {$(
        $(#[$doc])*
        #[allow(unused_mut, unused_variables, reason = "some structs define no tagged field")]
        impl $crate::wire::codec::Field<$($marker)?> for $name {
            // Inline functions are only compiled if they are used, and many messages are not.
            #[inline]
            fn read(reader: &mut $crate::wire::codec::Reader<'_>) -> Result<Self, $crate::wire::codec::DecodeError> {
                $(
                    let $field = layouts!(@read reader, [$($as)?], [$($since)?], [$($until)?]);
                    $(let _ = [$constant, reader.read()?];)*
                )*
                $(
                    $(let mut $tagged = layouts!(@default [$($tagged_default)?]);)*
                    for _ in 0..reader.tagged_field_count("a struct")? {
                        let (tag, mut content) = reader.tagged_field("a struct")?;
                        $(if tag == $tag && layouts!(@has reader, [$($tagged_since)?], []) {
                            $tagged = <_ as $crate::wire::codec::Field<$($tagged_as)?>>::read(&mut content)?;
                        })*
                    }
                )?
                Ok($name {
                    $($field: layouts!(@or_default $field, [$($since)?], [$($until)?], [$($default)?]),)*
                    $($($tagged,)*)?
                })
            }

            fn write(&self, writer: &mut $crate::wire::codec::Writer<'_, impl bytes::BufMut>) {
                $(
                    $(if $is_null(self) {
                        writer.nullable_length(None);
                    } else)? if layouts!(@has writer, [$($since)?], [$($until)?]) {
                        <_ as $crate::wire::codec::Field<$($as)?>>::write(&self.$field, writer);
                    }
                    $(writer.write(&$constant);)*
                )*
                $(
                    $(let $tagged = layouts!(@has writer, [$($tagged_since)?], [])
                        && !$crate::wire::codec::is_equal(&self.$tagged, &layouts!(@default [$($tagged_default)?]));)*
                    writer.tagged_fields(0 $(+ u32::from($tagged))*);
                    $(if $tagged {
                        writer.tagged_field($tag, |content| {
                            <_ as $crate::wire::codec::Field<$($tagged_as)?>>::write(&self.$tagged, content);
                        });
                    })*
                )?
            }
        }
    )*};

    // A field that only some versions have is read as an `Option`, so that its default can depend on later fields.
    (@read $reader:ident, [$($as:ty)?], [], []) => { <_ as $crate::wire::codec::Field<$($as)?>>::read($reader)? };
    (@read $reader:ident, $as:tt, $since:tt, $until:tt) => {
        if layouts!(@has $reader, $since, $until) { Some(layouts!(@read $reader, $as, [], [])) } else { None }
    };
    (@or_default $field:ident, [], [], $default:tt) => { $field };
    (@or_default $field:ident, $since:tt, $until:tt, $default:tt) => {
        if let Some(value) = $field { value } else { layouts!(@default $default) }
    };
    (@has $codec:ident, [$($since:literal)?], [$($until:literal)?]) => {
        true $(&& $codec.version() >= $since)? $(&& $codec.version() <= $until)?
    };
    (@default []) => { Default::default() };
    (@default [$default:expr]) => { $default };
}
pub use layouts;

/// Like `==`, but the type of `other` is inferred from `one`.
pub fn is_equal<T: PartialEq>(one: &T, other: &T) -> bool {
    one == other
}

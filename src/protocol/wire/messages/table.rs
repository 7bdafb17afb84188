//! The notation for generated messages.
//!
//! `structure!` defines a type with one field for each line, like those of the `kafka-protocol` crate: the field's name, its setter, its
//! type, the versions that have it, and its default. A version that lacks a field neither reads nor writes it. `message!` makes such a
//! type a request or response.

macro_rules! structure {
    (
        $(#[$doc:meta])*
        $name:ident {
            $($(#[$field_doc:meta])* $field:ident, $with:ident: $type:ty $(, since $since:literal)? $(, until $until:literal)? $(= $default:expr)?;)*
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)*
            /// Unknown tagged fields.
            pub unknown_tagged_fields: std::collections::BTreeMap<i32, bytes::Bytes>,
        }

        impl $name {
            $(
                /// Sets the field.
                #[must_use]
                pub fn $with(self, $field: $type) -> Self {
                    Self { $field, ..self }
                }
            )*

            /// Adds an unknown tagged field.
            #[must_use]
            pub fn with_unknown_tagged_field(mut self, tag: i32, value: bytes::Bytes) -> Self {
                self.unknown_tagged_fields.insert(tag, value);
                self
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    $($field: structure!(@or_default $($default)?),)*
                    unknown_tagged_fields: std::collections::BTreeMap::new(),
                }
            }
        }

        const _: () = {
            use $crate::wire::codec::{Nullable, RawTags, layouts};

            layouts! {
                struct $name {
                    $($field $(, since $since)? $(, until $until)? $(= $default)?;)*
                    unknown_tagged_fields as RawTags;
                }
            }

            impl Nullable for $name {}
        };
    };
    (@or_default) => { Default::default() };
    (@or_default $default:expr) => { $default };
}

macro_rules! message {
    ($name:ident: $min:literal..=$max:literal, flexible from $flexible:literal, headers from $header:literal $(, asks $key:literal for $response:ty)?) => {
        impl kafka_protocol::protocol::Message for $name {
            const VERSIONS: kafka_protocol::protocol::VersionRange =
                kafka_protocol::protocol::VersionRange { min: $min, max: $max };
            const DEPRECATED_VERSIONS: Option<kafka_protocol::protocol::VersionRange> = None;
        }

        impl kafka_protocol::protocol::HeaderVersion for $name {
            fn header_version(version: i16) -> i16 {
                $header + i16::from(version >= $flexible)
            }
        }

        impl kafka_protocol::protocol::Decodable for $name {
            fn decode<B: kafka_protocol::protocol::buf::ByteBuf>(from: &mut B, version: i16) -> anyhow::Result<Self> {
                $crate::wire::messages::field::decode(from, $crate::wire::codec::Format::new(version, $flexible))
            }
        }

        impl kafka_protocol::protocol::Encodable for $name {
            fn encode<B: kafka_protocol::protocol::buf::ByteBufMut>(&self, to: &mut B, version: i16) -> anyhow::Result<()> {
                $crate::wire::codec::Writer::new(to, $crate::wire::codec::Format::new(version, $flexible)).write(self);
                Ok(())
            }

            fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                let mut written = Vec::new();
                self.encode(&mut written, version)?;
                Ok(written.len())
            }
        }

        $(impl kafka_protocol::protocol::Request for $name {
            const KEY: i16 = $key;
            type Response = $response;
        })?
    };
}

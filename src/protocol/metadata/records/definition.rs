//! The macro `records!`, which turns the table in `records.rs` into types with their encoding.
//!
//! A row is `KEY Variant(Struct) since [LEVEL, …] { fields } tagged { tag => fields }`. The levels are those of `metadata.version` from
//! which Kafka writes versions 1, 2, …, so that their number is the newest version. The fields are those of
//! `layouts!`, with their types.

macro_rules! records {
    ($(
        $(#[$doc:meta])*
        $key:literal $variant:ident($record:ident) since [$($level:literal),*] {
            $($(#[$field_doc:meta])* $field:ident: $type:ty $(as $as:ty)? $(, since $since:literal)?;)*
        }
        $(tagged {
            $($(#[$tagged_doc:meta])* $tag:literal => $tagged:ident: $tagged_type:ty $(, since $tagged_since:literal)?;)*
        })?
    )*) => {
        /// A record of Kafka's metadata log.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum MetadataRecord {
            $($(#[$doc])* $variant($record),)*
        }

        $(
            $(#[$doc])*
            #[derive(Clone, Debug, PartialEq, Eq)]
            #[allow(missing_docs, reason = "most fields are explained by their names, which are Kafka's")]
            pub struct $record {
                $($(#[$field_doc])* pub $field: $type,)*
                $($($(#[$tagged_doc])* pub $tagged: $tagged_type,)*)?
            }

            layouts! {
                struct $record { $($field $(as $as)? $(, since $since)?;)* }
                tagged { $($($tag => $tagged $(, since $tagged_since)?;)*)? }
            }

            impl From<$record> for MetadataRecord {
                fn from(record: $record) -> MetadataRecord {
                    MetadataRecord::$variant(record)
                }
            }

            #[cfg(test)]
            #[allow(unused_variables, reason = "some records have no fields")]
            impl tests::Sample for $record {
                fn sample(entropy: &mut tests::Entropy) -> $record {
                    $record {
                        $($field: tests::Sample::sample(entropy),)*
                        $($($tagged: tests::Sample::sample(entropy),)*)?
                    }
                }
            }
        )*

        impl MetadataRecord {
            /// The API key, and the levels of `metadata.version` from which versions 1, 2, … are written.
            fn definition(&self) -> (u32, &'static [i16]) {
                match self {
                    $(MetadataRecord::$variant(_) => ($key, &[$($level),*]),)*
                }
            }

            fn read(key: u32, version: u32, reader: &mut Reader<'_>) -> Result<MetadataRecord, InvalidRecord> {
                match key {
                    $($key => {
                        const LEVELS: &[i16] = &[$($level),*];
                        if version as usize > LEVELS.len() {
                            return Err(InvalidRecord::UnknownVersion { key, version });
                        }
                        reader.set_format(Format::new(version as i16, 0));
                        Ok(MetadataRecord::$variant(reader.read()?))
                    })*
                    _ => Err(InvalidRecord::UnknownKey(key)),
                }
            }

            fn write(&self, writer: &mut Writer<'_>) {
                match self {
                    $(MetadataRecord::$variant(record) => writer.write(record),)*
                }
            }
        }

        #[cfg(test)]
        const SAMPLES: &[fn(&mut tests::Entropy) -> MetadataRecord] =
            &[$(|entropy| MetadataRecord::$variant(tests::Sample::sample(entropy)),)*];
    };
}

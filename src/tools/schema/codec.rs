//! A compiled schema of any format, and the encoder that writes keys and values with it.
//!
//! Invariants:
//! * the JSON of a record and its [`Supplement`] are encoded as the bytes of that record;
//! * the original bytes never replace JSON that was edited.

use super::api::RegisteredSchema;
use super::{
    Checker, ColumnType, Decoded, Error, Format, Json, MAGIC, PREFIX_BYTES, SchemaId, Supplement, Tag, Tagged, avro,
    json, protobuf,
};

#[derive(Debug)]
pub(super) enum Schema {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json,
}

/// Converts JSON to keys or values with one schema.
#[derive(Debug)]
pub struct Encoder {
    id: SchemaId,
    schema: Schema,
    /// The Protobuf message for JSON that names none of this schema.
    message: Option<String>,
    /// Whether a JSON Schema says that its values are objects.
    declares_objects: bool,
    /// A JSON Schema, or why it cannot be enforced.
    checker: Option<Result<Checker, String>>,
}

impl Schema {
    pub(super) fn compile(source: &RegisteredSchema) -> Result<Schema, Error> {
        let schema = match source.format {
            Format::Avro => avro::Schema::parse(&source.text, &source.references).map(Schema::Avro),
            Format::Protobuf => protobuf::Schema::parse(&source.text, &source.references).map(Schema::Protobuf),
            Format::Json => Ok(Schema::Json),
        };
        schema.map_err(|reason| Error::Schema(source.tag, reason))
    }

    pub(super) fn decode(&self, tagged: &Tagged<'_>) -> Result<Decoded, Error> {
        let tag = tagged.tag;
        let whole = |format, json| Decoded { tag, format, json, bare_json: None, has_opaque_parts: false };
        let decoded = match self {
            Schema::Avro(schema) => avro::decode(schema, &tagged.data)
                .map(|content| Decoded { bare_json: content.bare_json, ..whole(Format::Avro, content.json) }),
            Schema::Protobuf(schema) => schema.decode(&tagged.data).map(|content| Decoded {
                has_opaque_parts: content.has_opaque_parts,
                ..whole(Format::Protobuf, content.json)
            }),
            Schema::Json => json::on_one_line(&tagged.data).map(|json| whole(Format::Json, json)),
        };
        decoded.map_err(|reason| Error::Data(tag, reason))
    }

    /// JSON in which at least these fields have their values. `None` if only [`decode`](Schema::decode) can tell.
    pub(super) fn decode_fields(&self, data: &[u8], names: &[String]) -> Option<String> {
        match self {
            Schema::Avro(schema) => avro::decode_fields(schema, data, names),
            Schema::Protobuf(schema) => schema.decode_fields(data, names),
            Schema::Json => None,
        }
    }

    /// Encodes the JSON of a key or value again, to find out what it lacks.
    pub(super) fn supplement(&self, tagged: &Tagged<'_>, json: &[u8]) -> Supplement {
        let layout = if let Schema::Protobuf(schema) = self { schema.layout(&tagged.data) } else { None };
        let layout = layout.unwrap_or_default();
        let mut again = Vec::new();
        let is_too_long = json.len() > json::TRIAL_BYTES_MAX && !matches!(self, Schema::Json);
        // The encoder writes the entries of a map in a random order.
        let is_exact = !layout.has_several_map_entries
            && !is_too_long
            && self.encode(tagged.tag, layout.message.as_deref(), json, &mut again).is_ok()
            && again[..] == tagged.data[..];
        Supplement {
            message: layout.message,
            original: (!is_exact).then(|| tagged.with_prefix()).flatten(),
            has_unknown_fields: layout.has_unknown_fields && !is_exact,
        }
    }

    fn encode(&self, tag: Tag, message: Option<&str>, json: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let encoded = match self {
            Schema::Avro(schema) => avro::encode(schema, json, out),
            Schema::Protobuf(schema) => schema.message(message).and_then(|message| message.encode(json, out)),
            Schema::Json => json::on_one_line(json).map(|text| out.extend_from_slice(text.as_bytes())),
        };
        encoded.map_err(|reason| Error::Data(tag, reason))
    }
}

impl Encoder {
    pub(super) fn new(id: SchemaId, source: &RegisteredSchema, message: Option<&str>) -> Result<Encoder, Error> {
        let schema = Schema::compile(source)?;
        let unusable = |reason| Error::Schema(source.tag, reason);
        if let Schema::Protobuf(schema) = &schema {
            schema.message(message).map_err(unusable)?;
        } else if message.is_some() {
            return Err(unusable(format!("it is {}, and only Protobuf schemas have messages", source.format)));
        }
        let declares_objects = source.format == Format::Json
            && Json::field_text(source.text.as_bytes(), "type").is_some_and(|kind| kind == b"\"object\"");
        let checker = (source.format == Format::Json).then(|| source.checker());
        Ok(Encoder { id, schema, message: message.map(str::to_owned), declares_objects, checker })
    }

    /// Why its JSON Schema is not checked, if so.
    pub fn obstacle(&self) -> Option<&str> {
        Some(self.checker.as_ref()?.as_ref().err()?)
    }

    /// The id that it writes.
    pub fn id(&self) -> SchemaId {
        self.id
    }

    /// Whether the JSON is a single string, as for the Avro schema `"string"` of most keys.
    pub fn takes_a_string(&self) -> bool {
        matches!(&self.schema, Schema::Avro(schema) if schema.is_string())
    }

    /// Whether the JSON can be an array.
    pub fn takes_an_array(&self) -> bool {
        // A JSON Schema may refuse the empty array, and take others.
        !self.declares_objects && (self.checker.is_some() || self.encode(b"[]").is_ok())
    }

    /// The type of a field at the top of the schema. `None` if there is no such field, and for a JSON Schema.
    pub fn column_type(&self, name: &str) -> Option<ColumnType> {
        match &self.schema {
            Schema::Avro(schema) => schema.column_type(name),
            Schema::Protobuf(schema) => schema.message(self.message.as_deref()).ok()?.column_type(name),
            Schema::Json => None,
        }
    }

    /// Encodes a JSON document in Confluent's format.
    ///
    /// # Errors
    /// The text is not JSON, or does not match the schema.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, Error> {
        self.encode_again(json, &Supplement::default())
    }

    /// Encodes the JSON of a decoded key or value. Unless it was edited, the data is the original one.
    ///
    /// # Errors
    /// As for [`encode`](Encoder::encode), or fields that the JSON lacks would be lost.
    pub fn encode_again(&self, json: &[u8], supplement: &Supplement) -> Result<Vec<u8>, Error> {
        let message = self.select_message(supplement.message.as_deref());
        let mut bytes = Vec::with_capacity(PREFIX_BYTES + json.len());
        bytes.push(MAGIC);
        bytes.extend(self.id.0.to_be_bytes());
        let original = supplement.original.as_deref().and_then(Tagged::from_prefix);
        let original = original.filter(|original| !self.could_hide_an_edit(original, supplement));
        if let Some(original) = original.filter(|original| self.is_same(original, message, json)) {
            bytes.extend_from_slice(&original.data);
        } else if supplement.has_unknown_fields {
            return Err(Error::UnknownFields);
        } else {
            self.schema.encode(Tag::Id(self.id), message, json, &mut bytes)?;
        }
        if let Some(Ok(checker)) = &self.checker {
            let checked = checker.check(&bytes[PREFIX_BYTES..]);
            checked.map_err(|violation| Error::Data(Tag::Id(self.id), violation.to_string()))?;
        }
        Ok(bytes)
    }

    /// The record's own message, unless only the encoder's is in the schema.
    fn select_message<'a>(&'a self, own: Option<&'a str>) -> Option<&'a str> {
        let exists =
            |name: &&str| matches!(&self.schema, Schema::Protobuf(schema) if schema.message(Some(*name)).is_ok());
        own.filter(exists).or(self.message.as_deref()).or(own)
    }

    /// Whether the original data may have a field that was removed from the JSON, and that the schema of the encoder does not show.
    fn could_hide_an_edit(&self, original: &Tagged<'_>, supplement: &Supplement) -> bool {
        let Schema::Protobuf(schema) = &self.schema else { return false };
        let was_never_shown = supplement.has_unknown_fields && original.tag == Tag::Id(self.id);
        !was_never_shown && schema.layout(&original.data).is_some_and(|layout| layout.has_unknown_fields)
    }

    /// Whether the original data is this message with this JSON, if the schema of the encoder reads it.
    fn is_same(&self, original: &Tagged<'_>, message: Option<&str>, json: &[u8]) -> bool {
        if let Schema::Protobuf(schema) = &self.schema
            && !schema.is_message(&original.data, message)
        {
            return false;
        }
        let Ok(decoded) = self.schema.decode(original) else { return false };
        let sorted = |text: &[u8]| Json::parse(text).ok().map(Json::sorted);
        decoded.json.as_bytes() == json
            || sorted(json).is_some_and(|json| Some(json) == sorted(decoded.json.as_bytes()))
    }
}

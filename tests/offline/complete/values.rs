//! The values of the records, in the spellings that producers use, and what a condition must see in them.

use crate::support::orders::in_confluent_format;
use crate::support::random::Random;

pub const SCHEMA_ID: u32 = 1;
pub const SCHEMA: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "total", "type": "long"}, {"name": "name", "type": "string"}]}"#;
pub const TOTAL_END: u8 = 60;
/// Each name, and two ways to write it in JSON.
pub const NAMES: [(&str, [&str; 2]); 3] =
    [("Zoë", ["Zoë", r"Zo\u00eb"]), ("A&B", ["A&B", r"A\u0026B"]), ("a/b", ["a/b", r"a\/b"])];
/// One more digit makes numbers that a double cannot tell apart.
pub const ID_START: &str = "1234567890123456789012";
pub const IDS: u8 = 3;

#[derive(Clone, Debug, Default)]
pub struct Value {
    /// `None` for a tombstone.
    pub bytes: Option<Vec<u8>>,
    pub is_avro: bool,
    /// Several if the field occurs twice.
    pub totals: Vec<u8>,
    pub name: Option<&'static str>,
    /// The last digit of the field `id`.
    pub id: Option<u8>,
}

impl Value {
    pub fn new(random: &mut Random, has_avro: bool) -> Value {
        match random.below(12_usize) {
            0 => Value::default(),
            1 => Value { bytes: Some(b"no JSON, \"just\"; text".into()), ..Value::default() },
            2..5 if has_avro => Value::avro(random),
            _ => Value::json(random),
        }
    }

    fn avro(random: &mut Random) -> Value {
        let (total, name) = (random.below(TOTAL_END), random.pick(&NAMES).0);
        let data = [&[total * 2, name.len() as u8 * 2], name.as_bytes()].concat();
        let bytes = Some(in_confluent_format(SCHEMA_ID, &data));
        Value { bytes, is_avro: true, totals: vec![total], name: Some(name), id: None }
    }

    fn json(random: &mut Random) -> Value {
        let totals = Vec::from_iter((0..1 + usize::from(random.one_in(6))).map(|_| random.below(TOTAL_END)));
        let ((name, spellings), id) = (random.pick(&NAMES), random.below(IDS));
        let mut fields = vec![format!(r#""name":"{}""#, random.pick(spellings)), format!(r#""id": {ID_START}{id}"#)];
        for total in &totals {
            let number = [format!("{total}"), format!("{total}.00"), format!("{}.{}e1", total / 10, total % 10)];
            fields.push(format!(r#""{}":{}"#, random.pick(&["total", r"t\u006ftal"]), random.pick(&number)));
        }
        let awkward = [r#""x": NaN"#, r#""x": -Infinity"#, r#""x": "\ud83d""#, r#""x": {"total": [99, -1]}"#];
        if random.one_in(3) {
            fields.insert(random.below(fields.len()), random.pick(&awkward).to_string());
        }
        let mark = if random.one_in(8) { "\u{feff}" } else { "" };
        let text = format!("{mark}{{{}}}", fields.join(*random.pick(&[",", ",\r\n  "])));
        Value { bytes: Some(text.into()), is_avro: false, totals, name: Some(name), id: Some(id) }
    }
}

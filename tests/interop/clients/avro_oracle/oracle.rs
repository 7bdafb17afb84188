//! Reads lines with three Avro schemas between tabs. Prints whether the second can read the first, and whether the third equals the first.

use apache_avro::Schema;
use apache_avro::schema_compatibility::{Compatibility, SchemaCompatibility};

fn main() {
    for line in std::io::stdin().lines() {
        let schemas = Vec::from_iter(line.unwrap().split('\t').map(|text| Schema::parse_str(text).unwrap()));
        let can_read = matches!(SchemaCompatibility::can_read(&schemas[0], &schemas[1]), Ok(Compatibility::Full));
        println!("{can_read} {}", schemas[0] == schemas[2]);
    }
}

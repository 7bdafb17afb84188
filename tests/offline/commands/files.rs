//! CSV files, and schemas in files.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "zip", "type": "string"},
    {"name": "total", "type": ["null", "int"]}, {"name": "paid", "type": "boolean"}]}"#;
const PROTOBUF: &str = "syntax = \"proto3\";\r\nimport \"shop/note.proto\";\r\nmessage Other { Note note = 9; }
    message Order { string zip = 1; int32 total = 2; bool paid = 3; }";

fn start() -> (Broker, Shell) {
    let broker = Broker::start_ours(&["num.partitions=1"]);
    let shell = Shell::new(broker.address());
    (broker, shell)
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn csv_gives_the_same_records_however_it_was_saved() {
    let (_broker, shell) = start();
    let tables = [
        "id,name,total\n007,\"Zoë, A\",1.50\n8,true,\n",
        "\u{feff}\"id\";name;total\r\n007;Zoë, A;1.50\r\n;;\r\n8;true;",
        "\nid\t name\ttotal\t\n007\tZoë, A\t1.50\t\n\n8\ttrue\t\t\n",
        "sep=|\rid|name|total\r007|Zoë, A|1.50\r8|true|\r",
    ];
    tables.iter().enumerate().for_each(|(at, table)| shell.write(&format!("{at}.csv"), table));
    shell.write("wide.csv", utf16(tables[0]));
    shell.output("klamm produce t --csv --key-column ID --numbers total *.csv; klamm produce t --csv");
    let expected = r#"007 {"id":"007","name":"Zoë, A","total":1.50} 8 {"id":"8","name":"true","total":null} "#;
    assert_eq!(shell.output("klamm consume t -e -f '%k %s '"), expected.repeat(tables.len() + 1));
    shell.write("quotes", "a,b\n5\" disk,\"\"\"x\"\",\ny\"");
    shell.output("klamm produce q --csv quotes");
    assert_eq!(shell.output("klamm consume q -e -f %s"), r#"{"a":"5\" disk","b":"\"x\",\ny"}"#);
}

#[test]
fn csv_that_could_be_misread_is_refused_with_the_cause() {
    let (_broker, shell) = start();
    let price = r#"{"type": "record", "name": "Price", "fields": [{"name": "a", "type": "int"},
        {"name": "b", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}}]}"#;
    shell.write("price.avsc", format!("/* a licence */\n// a note\n{price}"));
    for (table, options, cause) in [
        (&utf16("a,b\n1,2\n")[2..], "", "UTF-16 without a byte order mark"),
        (&utf16("a,b\n1,2\n")[..15], "", "row 2: the input begins as UTF-16"),
        (b"a,b\nZo\xeb,2\n", "", "row 2: the input is not UTF-8"),
        (b"a,b\rZo\xeb,2\r", "", "row 2: the input is not UTF-8"),
        (b"\xe4,b\n1,2\n", "", "row 1: the input is not UTF-8"),
        (b"a,b\n1,\"2\n3,4\n", "", "row 2 has a quote"),
        (b"a,b\n1,\"x\n2,y\n3,\"z\"\n", "", "row 2 has a quote"),
        (b"a,b\n1,\"Big\" tv\n", "", "row 2 has a quote"),
        (b",a\n0,1\n", "", "without its index"),
        (b"a;b\n1;2.500\n", "--schema-file price.avsc", "thousands"),
        (b"a,b\n1\n", "", "row 2 has only 1 of 2"),
        (b"a,b\n1,2,50\n", "", "row 2: column 3 has no name"),
        (b"Orders\na;b\nx;y\n", "", "title"),
        (b"a,a\n1,2\n", "", "'a' twice"),
        (b"a;b\n1;2,50\n", "--numbers b", "'2,50' in column 'b'"),
        (b"a;b\n1;2.500\n", "--numbers b", "thousands"),
        (b"name\nAnn\n", "--key-column nmae", "and has 'name'"),
    ] {
        shell.write("table", table);
        shell.fails(&format!("klamm produce t --csv {options} < table"), 2, cause);
    }
    assert_eq!(shell.output("klamm consume t -e"), "");
}

#[test]
fn schema_files_encode_and_decode_without_a_registry() {
    let (_broker, shell) = start();
    shell.output("mkdir shop");
    shell.write("order.avsc", format!("\u{feff}{AVRO}"));
    shell.write("shop/order.proto", format!("\u{feff}{PROTOBUF}"));
    shell.write("shop/note.proto", "syntax = \"proto3\"; message Note {}");
    shell.write("table", "zip;total;paid\n12;3;TRUE\n");
    let json = "{\"zip\":\"12\",\"total\":3,\"paid\":true}\n";
    for (topic, schema, prefix, bytes) in [
        ("a", "--schema-file order.avsc", "\0\0\0\0\x07", "\x0412\x02\x06\x01"),
        ("p", "--schema-file shop/order.proto --message Order", "\0\0\0\0\x07\x02\x02", "\x0a\x0212\x10\x03\x18\x01"),
    ] {
        shell.output(&format!("klamm produce {topic} --csv {schema} table"));
        shell.output(&format!("klamm consume {topic} -e -J {schema} | klamm produce {topic} -J {schema}"));
        assert_eq!(shell.output(&format!("klamm consume {topic} -e -f %s")), bytes.repeat(2));
        shell.write("with-id", [prefix, bytes].concat());
        shell.output(&format!("klamm produce {topic} with-id order.avsc"));
        let read = shell.run(&format!("klamm consume {topic} -e {schema} --where total=3"));
        assert!(read.errors.contains("offset 3: a record could not be decoded"), "{}", read.errors);
        assert_eq!((read.code, read.output), (Some(1), json.repeat(3)));
    }
    let partly = "--schema-file shop/order.proto";
    shell.fails(&format!("klamm consume p -n 1 -J {partly} | klamm produce p -J {partly}"), 2, "would be lost");
    shell.fails("echo {} | klamm produce a --schema-file order.avsc", 2, "does not match order.avsc: $.zip");
    shell.fails("klamm produce a --schema order.avsc", 2, "--schema-file");
    shell.write("wide.avsc", utf16(AVRO));
    assert_eq!(shell.output("klamm consume a -n 1 --schema-file wide.avsc"), json);
    shell.write("unmarked.avsc", &utf16(AVRO)[2..]);
    shell.fails("klamm produce a --schema-file unmarked.avsc", 2, "UTF-16 without a byte order mark");
}

#[test]
fn records_in_utf_16_are_not_transcoded() {
    let (_broker, shell) = start();
    shell.write("wide", utf16("Zoë\n"));
    shell.output("klamm produce t wide; klamm consume t -e -f %s | cmp - wide");
    shell.fails("klamm produce t < wide", 2, "UTF-16");
}

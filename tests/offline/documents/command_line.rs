//! The text of `docs/reference/cli.md`, rendered from the help.
//!
//! Invariants:
//! * each command has a section with its own options; options that are the same for many commands are listed once, at the top;
//! * what concerns a single command is written in its help, not here. A test compares the committed page with the rendering.

use clap::{Arg, Command};

const START: &str = "\
# Command line

The sections on single commands are generated from `klamm --help`. `klamm man --output DIRECTORY` writes manual pages, and
`klamm completion SHELL` prints a completion script.

| command | |
|---|---|
";

const CONNECTION: &str = "
## Connect to a cluster

These commands work with clusters of Klamm and of Apache Kafka: `topic`, `produce`, `consume`, `group`, `lag`, `redrive`, `quota`, `acl`,
`user`, `cluster` (except `recover`), `txn`, `bench`, `debug`, `config show` and `config set`.

They take the options in the table below, as do the commands `client`, `mirror`, `tier` and `migrate`. You can put these options before or
after the name of a command or subcommand.

| option | |
|---|---|
";

const SHARED: &str = "
`produce` and `debug` have no `-o`. In `consume`, `-o` is short for `--from`, as in `klamm consume orders -o end`. To get JSON from
`consume`, use `-J`.

An address can start with a security protocol, as in `-b SASL_SSL://kafka.example.com:9093`. The command ignores this prefix if you set
`security.protocol` with `-X`. It also ignores the prefix if your profile or `--client-config` file sets a protocol other than `PLAINTEXT`.

`-X` accepts common settings of librdkafka, the Java clients, Confluent's serializers and Kafka Streams, and ignores those that do not apply
to `klamm`. An unknown name is an error. To avoid repeating settings, write them to `~/.config/klamm/client.properties` (or under
`$XDG_CONFIG_HOME`). The file has the format of the Java clients:

```properties
bootstrap.servers=kafka.example.com:9093
security.protocol=sasl_ssl
ssl.ca.location=/etc/klamm/authority.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username=alice
sasl.password=…
```

Each of the following sources of settings overrides those before it: `client.properties` or the selected profile, `KLAMM_BROKERS`,
`--client-config`, `-X`, `-b`. With `--profile`, `KLAMM_BROKERS` is ignored, so that the variable cannot send the profile's login to another
cluster.

## Profiles for several clusters

A profile is a named file of client settings in `~/.config/klamm/profiles/`. The profile `default` is `~/.config/klamm/client.properties`;
other profiles inherit nothing from it.

```sh
klamm profile set prod -b SASL_SSL://kafka.example.com:9093 sasl.mechanism=PLAIN sasl.username=alice sasl.password
klamm --profile prod lag        # for one command; ignores KLAMM_BROKERS and KLAMM_SCHEMA_REGISTRY
export KLAMM_PROFILE=prod       # for this shell
klamm profile use prod          # for all shells, until `klamm profile use default`
```

In this example, the address starts with `SASL_SSL://`, so `profile set` also stores `security.protocol=SASL_SSL`. The profile then uses
SASL_SSL even for an address that names another protocol, such as `-b PLAINTEXT://localhost:9092`.

The variable `KLAMM_BROKERS` overrides the profile's addresses, unless you select the profile with `--profile`.

## Settings with units

Write settings of topics, brokers, groups, quotas and clients as `NAME=VALUE`. Values can have units, except in files of client settings. If
the cluster rejects a misspelled setting, `klamm` suggests a similar name.

| setting | values |
|---|---|
| a time, whose name ends with `ms`, `seconds`, `minutes` or `hours` | `500ms`, `30s`, `15min`, `12h`, `7d`, `1h30min` |
| a size, with `bytes` in its name | `500MB` (powers of 1000), `2GiB` (powers of 1024) |
| a rate in bytes, such as `consumer_byte_rate` | `10MB/s`, `8MiB/s` |
| `retention.ms`, `retention.bytes`, their broker defaults, and some other limits, such as `flush.ms` | also `forever` or `unlimited` |

Ambiguous units are rejected: `M` in a time (minutes or months), and `b` in a rate (bits or bytes).

## Conditions

| `--where` | matches a record if |
|---|---|
| `status=paid`, `total > 399` | the comparison is true for this field of the JSON value. The operators are `=`, `!=`, `<`, `<=`, `>` and `>=` |
| `customer.name ~ Ann`, `items[*].sku !~ ^A` | the field contains a match of the regular expression (`~`), or contains none (`!~`). With `[*]`, this must hold for at least one item |
| `status=paid and (total > 399 or key=a)` | the combination is true; `and` binds more tightly than `or` |
| `key=TEXT`, `value=TEXT`, `header.NAME=TEXT` | the key, value or header equals the text; `!=` negates it |
| `key~REGEX`, … | the key, value or header contains a match of the regular expression; `!~` negates it |
| `$.customer.id` | the JSONPath (RFC 9535) finds a node in the value |
| `$.total > 100`, `$.customer.name == Ada` | the comparison is true for a node that the JSONPath finds |

* `id=7` matches both the number 7 and the text 7; `id=\"7\"` matches only the text. `total > 399` matches both `500` and `\"500\"`.
* Text is not converted to a number if the condition starts with a JSONPath followed by `==`, `!=`, `<`, `<=`, `>` or `>=`. So
  `$.total > 399` matches `500`, but not `\"500\"`. To match both, add parentheses: `($.total > 399)`.
* To compare a JSON field with text that contains `and`, `or` or an operator, quote the text: `title=\"War and Peace\"`. In this form, a
  backslash is an ordinary character.
* A comparison with a missing JSON field is false, even with `!=`. If no record has the field, `consume` and the web console report that,
  and suggest a similar name if they find one.
* Inside a JSONPath filter (`[?…]`), RFC 9535 applies: `@.total != 1` is true if `total` is missing. The missing field is not reported.
* For a field with a space or a dot in its name, use a JSONPath: `$['Order ID']`.
* `key`, `value`, `payload` and `header.NAME` mean parts of the record. For a JSON field with such a name, add a leading dot (`.key=a`) or
  use a JSONPath.

**To combine comparisons, put the whole condition in parentheses:** `(key=a or key=b)`. Without them, everything after `key=` or `$.total >`
counts as one value: `key=a or key=b` looks for the key `a or key=b`. Parentheses are optional if the condition starts with a JSON field
written without `$.`, as in `status=paid or key=a`.

Write `key=a` without spaces: `key = a` looks for a key that starts with a space. For this mistake, and for missing parentheses, the command
prints a hint.

In a decoded Avro record, the value of a union can be wrapped in an object that names its branch. Conditions ignore this wrapper, so
`$.email` also finds the field in `{\"Updated\": {\"email\": …}}`.

Numbers are compared by their decimal digits, so none is rounded: `19.90` equals `19.9`, and an ID can have more than 64 bits. A regular
expression sees a number as it is written in the record.

A value may start with a byte order mark, and may contain `NaN`, `Infinity` and `-Infinity`. `weight=NaN` finds `NaN`, which is neither less
nor greater than any number. If an object has several fields with the same name, a comparison must hold for at least one of them.

In the JSONPath functions `match()` and `search()`, the regular expression must be a constant. Conditions also have
[limits](limits.md#text-from-users).

## Times

A time such as `2026-12-24T18:30` is in UTC, unless it has an offset: `2026-12-24T18:30:00.000+02:00`. The offset must be less than 24
hours, and the name of a time zone cannot replace it. In an option such as `--from`, a time before 1970 counts as the start of 1970.

In an option such as `--from`, `@15min` means 15 minutes ago. In such an age, `m` and `min` are minutes, and `M` is months.

After `@`, a number without a unit means milliseconds since 1970: `@1790000000000`. To catch mistakes, the command refuses a number that
looks like a date (`@20261224`). It also refuses one that looks like seconds (`@1790000000`), microseconds or nanoseconds since 1970.

### Read a range

```sh
klamm consume orders --from 10:00 --until 10:15                 # today, in UTC
klamm consume orders --from 10:00+02:00 --until 10:15+02:00
klamm consume orders --from '2026-12-24 23:50' --until 00:10    # the next 00:10 after the start
klamm consume orders -p 0 --from 100 --until 200                # offsets 100 to 199
```

`--until 10:15` stops reading each partition before its first record with a timestamp of 10:15 or later, even if older timestamps follow. If
there is no record at or after 10:15, the command stops at the partition's current end instead of waiting. With `--group`, it commits the
offsets at which it stopped.

## CSV

```sh
klamm produce orders --csv --key-column id --numbers total orders.csv    # {\"id\":\"007\",\"total\":12.50}
```

The first row names the fields, and each further row becomes a JSON object. By default, each cell becomes a string. In the columns of
`--numbers`, a cell becomes a number, or null if it is empty.

With an Avro or Protobuf schema, each cell is converted to the type of its field in the schema. If that type is a list or a nested record,
write the cell as JSON.

The input is UTF-8, or UTF-16 with a byte order mark. Empty rows are skipped, and text is not trimmed. At an invalid row, such as one
with too few cells or a decimal comma in a numeric column, the command writes the preceding rows, names the cause, and exits with 2.
With `--rejects FILE`, it continues, and exits with 1.

The command skips a title above the header, and says so. It needs a sign that the lines are a title, such as an empty row below them, or
numbers below the header. Otherwise the first row is the header.

## Schemas: Avro, Protobuf, JSON Schema

With the URL of a schema registry, `consume` decodes keys and values from Confluent's format to JSON, and `produce --schema` encodes JSON
input in Confluent's format. The registry can be Confluent's, Karapace or Apicurio (whose URL ends with `/apis/ccompat/v6` or `v7`). Without
a registry, the default output on a terminal has a label such as `(Confluent format, schema 42)` in place of the data.

```sh
export KLAMM_SCHEMA_REGISTRY=http://localhost:8081
klamm consume orders --last 10 --where '$.total > 100'
echo '{\"id\": 7, \"total\": 120.5}' | klamm produce orders --schema      # the latest schema of the subject orders-value
klamm consume orders -e -J --raw | klamm produce copy -J                # the same bytes
```

```properties
# In a profile or with -X:
schema.registry.url=https://registry.example.com
basic.auth.user.info=alice:…
# or bearer.auth.token=…
schema.registry.ssl.ca.location=/etc/klamm/authority.pem
```

| type | in JSON |
|---|---|
| Avro union | the value of its branch (see below) |
| Avro decimal | a number, or a string if it has more than 15 digits. Input that would have to be rounded is refused |
| Avro date and timestamp | `\"2026-12-24\"`, `\"2026-12-24T18:30:00.000Z\"` (see below) |
| bytes | base64 |
| Protobuf message | an object with the schema's field names. Fields with default values are included, but unset message, `optional` and `oneof` fields are not. 64-bit integers are numbers |
| Protobuf `Any` | `@type` and the fields of that type. If the schema lacks the type of one `Any`, every `Any` in that record has `type_url` and a base64 `value` instead |

**Avro unions.** `produce` selects the first branch that fits the value, but prefers one that needs no rounding. For `[\"int\", \"long\"]`,
`1` becomes an int; write `{\"long\": 1}` to get a long. `consume` also prints `{\"long\": 1}` where a plain `1` would lose the type.

**Avro dates and timestamps.** Outside of the years 0 to 9999, `consume` prints a number instead of a string. `produce` accepts both forms.
A timestamp in the input can have an offset such as `+02:00`, unless its Avro type is a local timestamp.

### Schema lookup

* A record names its schema in one of two ways: in a five-byte prefix of the key or value, or in the header `__key_schema_id` or
  `__value_schema_id`. The header contains an ID or a GUID.
* With a registry's schema, `produce` always writes the prefix. Consumers expect no prefix if a header names the schema, so `produce`
  refuses to encode such a key or value. To copy these records, use `consume -J --raw | produce -J`.
* `consume -J` prints a decoded value as JSON, and adds `value_schema_type`. If the schema comes from a registry, the command also adds
  either `value_schema_id` or `value_schema_guid`. The fields for a decoded key start with `key_`.
* Each context of a registry has its own IDs. When `consume` looks up an ID, it also sends the subject `TOPIC-key` or `TOPIC-value`, so that
  the registry can find the right context. To select a context yourself, end the registry's URL with `/contexts/.NAME`.
* A schema works even if it refers to schemas that were soft-deleted. Protobuf imports below `google/type/` are built in, and need no
  reference.

### Schema errors and limits

* Data that cannot be decoded with its schema is printed undecoded. With a registry, `consume` warns once per schema, for up to ten schemas.
  The warning contains `is not decoded`.
* Avro and Protobuf data also stays undecoded if it is nested deeper than 64 levels, or if its JSON would be too large. The size limit for
  the JSON is 256 times the size of the data, but at least 64 KiB and at most 32 MiB.
* If the registry does not respond within 5 seconds, the command exits with 1. After the HTTP status 429 or 503, the command retries up to
  three times.
* If the registry denies access to a schema (403), `consume` continues and prints the records of that schema undecoded.
* Protobuf schemas with `edition` are not supported, nor is a schema GUID in the prefix of the data. Such records stay undecoded.
* The commands neither validate against a JSON Schema nor send a client certificate to the registry.

### Schema files

```sh
echo '{\"id\": 7}' | klamm produce orders --schema-file order.avsc
klamm consume payments --schema-file shop/payment.proto --message Refund --where 'total > 100'
```

With a schema file, `produce` writes plain Avro or Protobuf without a schema ID, so Confluent's deserializers cannot read the records.
`consume` accepts data with or without a schema ID. It first decodes from the first byte; if that fails and the data starts with an ID, it
skips the ID and tries again.

An Avro schema file must contain the schema that the records were written with, and must define all its types. Protobuf imports are looked
up in the `.proto` file's directory and those above it.

### Edit decoded records and write them back

You can print records with `consume -J`, edit the JSON, and write it back with `produce -J --schema`. A value that you do not edit keeps its
exact bytes if all of these hold:

* The value has a schema ID in its prefix, not in a header.
* `--schema` selects the schema with that ID.
* You do not use `--message`.

To make this possible, `consume -J` adds the following fields where the decoded value is not enough to rebuild the bytes. The fields for
keys start with `key_` instead of `value_`.

| field | is added | `produce -J` |
|---|---|---|
| `value_schema_message` | for a Protobuf message that is not the first of its schema | encodes the named message if the schema has it, even if `--message` names another |
| `value_original_base64` | if encoding can give other bytes, as for a Protobuf map with several entries or an Avro array in several blocks | writes these original bytes if the selected schema decodes them to the JSON in the input |
| `value_has_unknown_fields` | if a Protobuf record has fields that its schema lacks | refuses changed JSON or another schema, which would lose the unknown fields. To accept the loss, remove `value_has_unknown_fields` |

**If you remove private data from the output of `consume -J`, remove `value_original_base64` and `key_original_base64` too:** they contain
the whole original value and key.

`--schema` selects one schema for all records. If a record has a different `value_schema_id`, `produce` converts the record to the selected
schema. The first conversion causes a warning that contains `converts records of schema`. To copy a topic with several schemas unchanged,
use `consume -J --raw | produce -J`.

When `produce` encodes JSON, it rounds floats and doubles, and truncates Avro timestamps to the precision of their fields. It refuses other
numbers that do not fit their fields, and Protobuf messages that lack a required field.

## Output and exit codes

Results go to standard output, status and error messages to standard error. `-o json` prints a table as one JSON document. Commands such as
`topic delete` and `group seek` show what they will change, and ask for confirmation. `--yes` skips the question, and `--dry-run` stops
before it.

| output | on a terminal | in a pipe or as JSON |
|---|---|---|
| numbers | with units: `67 GiB`, `7d`, `10 MB/s` | exact |
| sizes of topics | shown | add `--sizes` |
| lag as a time | shown | add `--seconds` |

On a terminal, commands also report what they have changed, as in `created topic orders with 1 partition`. Output to a terminal has
its control characters escaped, as in `\\u{1b}`, except for tab and newline. `consume --raw` turns the escaping off.

If its output is a pipe or a file, `consume` by default prints only the values. On a terminal, it prints time, partition:offset, key and
value, and also the topic if you give several topics or a pattern. In these columns, binary data is escaped and `-` stands for null. The
options `-f`, `-J` and `--raw` select other formats.

```text
2026-12-24T10:00:03.120Z  0:41  order-7  {\"status\": \"paid\"}
2026-12-24T10:00:04.007Z  2:17  -        \\x08\\x96\\x01
```

On a terminal, `consume` reports when an open transaction keeps it from reading further.

The error for an unknown topic or group suggests a similar name if one exists. When `produce` creates a topic, it likewise points out an
existing topic with a similar name.

| exit code | meaning |
|---|---|
| 0 | success, or you declined a confirmation |
| 1 | The request was rejected or failed, or a check found a problem: `klamm cluster health`, `klamm log verify`, `klamm lag --max` |
| 2 | invalid command line, input or configuration, or a command needs `--yes` because standard input is not a terminal |
| 3 | the cluster, or a broker that the command needs, could not be reached |

## Pipes

```sh
klamm consume orders -e -f '%p %o %k=%s\\n'         # kcat's format strings
klamm consume orders -o @1h -J --where '$.total > 100' | jq .payload
klamm consume a -J -e | klamm produce b -J         # with keys, headers and timestamps
tail -f log | klamm produce logs -z zstd
```

`klamm produce -J` reads one JSON object per line:

```json
{\"key\": \"order-7\", \"value\": \"paid\", \"headers\": [\"source\", \"shop\"], \"ts\": 1795514470740}
```

| field | meaning |
|---|---|
| `value` or `payload` | The value, which is required. `null` writes a tombstone: it deletes the key from a compacted topic. |
| `key`, `headers`, `ts` | Optional. `headers` alternates names and values; `ts` is the timestamp in milliseconds since 1970. |
| `key_base64`, `value_base64`, `payload_base64` | The key or value in base64, for bytes that are not valid UTF-8. |
| `headers_base64` | Like `headers`, with names and values in base64. `consume` adds it if a header is not UTF-8. `produce` requires names in UTF-8. If a line also has `headers`, the two must agree. |

`produce -J` also accepts the [fields for schemas](#edit-decoded-records-and-write-them-back). It ignores `topic`, `partition`, `offset`,
`tstype` and `broker`, so it can read the output of `klamm consume -J`, and that of `kcat -J` for records in UTF-8. An unknown field is an
error. At an invalid line, the command writes the records before it, prints the number of the line, and exits with 2.
";

/// The text of `docs/reference/cli.md`.
pub(super) fn command_line_document() -> String {
    let mut root = klamm::cli::definition();
    root.build();
    let mut document = START.to_owned();
    for command in subcommands(&root) {
        let name = command.get_name();
        document += &format!("| [`klamm {name}`](#klamm-{name}) | {} |\n", escaped(&about(command)));
    }
    document.push_str(CONNECTION);
    let topic = root.find_subcommand("topic").expect("the command exists");
    topic.get_arguments().filter(|arg| arg.is_global_set()).for_each(|arg| document.push_str(&row(arg)));
    document.push_str(SHARED);
    for command in subcommands(&root) {
        section(&mut document, command, 2);
    }
    document
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|command| command.get_name() != "help")
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// Writes a command's section, followed by those of its subcommands.
fn section(document: &mut String, command: &Command, level: usize) {
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let name = command.get_bin_name().unwrap_or_default();
    *document += &format!("\n{} {name}\n\n{}.\n", "#".repeat(level), escaped(&about(command)));
    let aliases: Vec<String> = command.get_all_aliases().map(|alias| format!("`{alias}`")).collect();
    if !aliases.is_empty() {
        document.pop();
        *document += &format!(" Aliases: {}.\n", aliases.join(", "));
    }
    if !command.has_subcommands() {
        *document += &format!("\n```text\n{usage}\n```\n");
    }
    let own = |arg: &&Arg| {
        !arg.is_global_set() && !arg.is_hide_set() && !["help", "version"].contains(&arg.get_id().as_str())
    };
    let rows: String = command.get_arguments().filter(own).map(row).collect();
    if !rows.is_empty() {
        *document += &format!("\n| argument | |\n|---|---|\n{rows}");
    }
    let notes = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let at = notes.find("Example").unwrap_or(notes.len());
    let (text, examples) = notes.split_at(at);
    if !text.trim().is_empty() {
        *document += &format!("\n{}\n", text.trim());
    }
    if !examples.is_empty() {
        let lines: Vec<&str> = examples.lines().skip(1).map(str::trim).collect();
        *document += &format!("\n```sh\n{}\n```\n", lines.join("\n"));
    }
    for subcommand in subcommands(command) {
        section(document, subcommand, level + 1);
    }
}

/// The row of an argument, with its default and possible values as in the help.
fn row(arg: &Arg) -> String {
    let short = arg.get_short().filter(|_| arg.get_long().is_some());
    let name = short.map_or_else(String::new, |short| format!("-{short}, ")) + &arg.to_string();
    let mut help = escaped(&arg.get_help().map(ToString::to_string).unwrap_or_default());
    if arg.get_action().takes_values() {
        let defaults = arg.get_default_values().iter().map(|value| value.to_string_lossy());
        let defaults: Vec<_> = defaults.filter(|value| !value.is_empty()).collect();
        if !defaults.is_empty() {
            help += &format!(" [default: `{}`]", defaults.join(", "));
        }
        let values: Vec<String> = arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        if !values.is_empty() {
            help += &format!(" [possible values: {}]", values.join(", "));
        }
    }
    for alias in arg.get_all_aliases().unwrap_or_default() {
        help += &format!(" [alias: --{alias}]");
    }
    format!("| `{}` | {help} |\n", name.replace('|', "\\|"))
}

/// Escapes characters that Markdown would interpret.
fn escaped(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "\\<").replace('*', "\\*")
}

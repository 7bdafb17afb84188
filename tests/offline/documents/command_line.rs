//! The text of `docs/reference/cli.md`, rendered from the help.
//!
//! Invariants:
//! * each command has a section with its own options; options that are the same for many commands are listed once, at the top;
//! * what concerns a single command is written in its help, not here. A test compares the committed page with the rendering.

use clap::{Arg, Command};

const START: &str = "\
# Command line

Generated from `klamm --help`. `klamm man --output DIRECTORY` writes manual pages, and `klamm completion SHELL` prints a completion
script.

| command | |
|---|---|
";

const CONNECTION: &str = "
## Connect to a cluster

These commands work with clusters of Klamm and of Apache Kafka: `topic`, `produce`, `consume`, `group`, `lag`, `redrive`, `quota`, `acl`, `user`,
`cluster`, `txn`, `bench`, `debug`, `config show` and `config set`. They share these options, which can stand before, between or after the
names of commands:

| option | |
|---|---|
";

const SHARED: &str = "
`produce` and `debug` have no `-o`. After `consume`, `-o` is the position to start at, and `-J` prints JSON.

An address can start with a security protocol: `-b SASL_SSL://kafka.example.com:9093` also sets `security.protocol`, unless it is set
explicitly.

`-X` accepts the settings of librdkafka and of the Java clients, and ignores those that do not apply here. To avoid repeating settings,
write them to `~/.config/klamm/client.properties` (or under `$XDG_CONFIG_HOME`). The file has the format of the Java clients. Common
settings of Confluent's serializers and of Kafka Streams are ignored, too; any other name is an error.

```properties
bootstrap.servers=kafka.example.com:9093
security.protocol=sasl_ssl
ssl.ca.location=/etc/klamm/authority.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username=alice
sasl.password=…
```

If several sources have the same setting, the later one in this list applies: this file, `KLAMM_BROKERS`, `--client-config`, `-X`, `-b`.

## Profiles for several clusters

A profile is such a file with a name, in `~/.config/klamm/profiles/`. The file above is the profile `default`; other profiles inherit
nothing from it.

```sh
klamm profile set prod -b SASL_SSL://kafka.example.com:9093 sasl.mechanism=PLAIN sasl.username=alice sasl.password
klamm --profile prod lag        # for one command; ignores KLAMM_BROKERS and KLAMM_SCHEMA_REGISTRY
export KLAMM_PROFILE=prod       # for this shell
klamm profile use prod          # for all shells, until `klamm profile use default`
```

`profile set` stores the protocol of an address as `security.protocol`, so it also applies to other addresses. Without `--profile`,
`KLAMM_BROKERS` overrides the addresses of the profile.

## Settings with units

Settings of topics, brokers, groups, quotas and clients are written as `NAME=VALUE`. The command converts a value with a unit to the
number that Kafka's protocol needs, and suggests a name if the cluster rejects a misspelled one.

| the name has | values |
|---|---|
| the ending `ms`, `seconds`, `minutes` or `hours` | `500ms`, `30s`, `15min`, `12h`, `7d`, `1h30min` |
| `bytes` | `500MB` (powers of 1000), `2GiB` (powers of 1024) |
| a rate in bytes, such as `consumer_byte_rate` | `10MB/s`, `8MiB/s` |
| `retention`, or has no limit by default, such as `flush.ms` | also `forever` or `unlimited` |

Ambiguous units are rejected: `M` in a time (minutes or months), and `b` in a rate (bits or bytes).

## Conditions

| `--where` | matches a record if |
|---|---|
| `status=paid`, `total > 399` | this field of the JSON value compares so. The operators are `=`, `!=`, `<`, `<=`, `>` and `>=` |
| `customer.name ~ Ann`, `items[*].sku !~ ^A` | a part of the field matches the regular expression, or none does |
| `status=paid and (total > 399 or key=a)` | the combination is true; `and` binds more tightly than `or` |
| `key=TEXT`, `value=TEXT`, `header.NAME=TEXT` | the field equals the text; `!=` negates it |
| `key~REGEX`, … | a part of the field matches the regular expression; `!~` negates it |
| `$.customer.id` | the JSONPath (RFC 9535) finds a node in the value |
| `$.total > 100`, `$.customer.name == Ada` | the comparison is true for such a node |

* `id=7` matches the number and the text, `id=\"7\"` only the text. `total > 399` also compares numbers that are stored as text.
* A value with `and`, `or` or an operator needs quotes: `title=\"War and Peace\"`. There are no escape sequences.
* A record without the field does not match, not even with `!=`. If no record has it, `consume` and the console suggest another name.
* A field with a blank or a point in its name, or with the name `key`, `value`, `payload` or `header`, needs a JSONPath: `$['Order ID']`.

**If a condition starts with the key, the value, a header or a JSONPath, put it in parentheses to combine comparisons:** `(key=a or key=b)`.
Without parentheses, everything after the first operator is the text to compare with. So `key=a or key=b` looks for the key `a or key=b`,
and `key = a` looks for a key that starts with a blank. In both cases, a hint suggests the parentheses.

The JSON of an Avro record can name the branch of a union. Conditions ignore these names, so `$.email` also finds the field in
`{\"Updated\": {\"email\": …}}`.

Integers of up to 64 bits are compared exactly, also if the condition writes them with `.0`. Other numbers are doubles. A longer integer in
a condition is refused, and so is `9.007199254740993e15`, which would be rounded to another integer. The expression in
`match()` and `search()` must be a constant. Conditions have [limits](../operations/security.md#limits-for-text-from-users).

## Times

A time such as `2026-12-24T18:30` is in UTC, unless it has an offset: `2026-12-24T18:30:00.000+02:00`. The name of a time zone without an
offset is refused, and so is an offset of 24 hours or more. As a position, a time before 1970 is the start of a partition.

A number after `@` is milliseconds since 1970. One that looks like a time of this century in seconds, microseconds or nanoseconds, or like
`20261224`, is refused. In an age, `m` and `min` are minutes, and `M` is months.

### Read a range

```sh
klamm consume orders --from 10:00 --until 10:15                 # today, in UTC
klamm consume orders --from 10:00+02:00 --until 10:15+02:00
klamm consume orders --from '2026-12-24 23:50' --until 00:10    # the next 00:10 after the start
klamm consume orders -p 0 --from 100 --until 200                # offsets 100 to 199
```

If `--until` is a time, the command reads each partition until it finds a record with that time or a later one. It stops before that record,
even if older records follow. `--until` does not wait for new records. A group commits only what it has read up to there.

## CSV

```sh
klamm produce orders --csv --key-column id --numbers total orders.csv    # {\"id\":\"007\",\"total\":12.50}
```

The first row names the fields, and each further row becomes a JSON object. Cells stay text, except in the columns of `--numbers`, where
an empty cell is null. With an Avro or Protobuf schema, cells get the types of its fields, and lists and nested records are JSON in a cell.

The input is UTF-8, with or without a byte order mark. Empty rows are skipped, and text keeps its blanks. The command stops if it finds
another encoding, a row that does not fit the header, or a number with a decimal comma. It then writes the preceding rows, names the cause,
and exits with 2.

## Schemas: Avro, Protobuf, JSON Schema

With the URL of a schema registry, `consume` prints keys and values in Confluent's format as JSON, and `produce --schema` encodes JSON. The
registry can be Confluent's, Karapace or Apicurio (its URL ends with `/apis/ccompat/v6` or `v7`). Without one, a terminal shows `(Confluent
format, schema 42)`.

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
| Protobuf message | the field names of the schema, with default values, and 64-bit integers as numbers |
| Protobuf `Any` | `@type` and the fields of that type. If the schema lacks such a type, each `Any` of the record has `type_url`, and `value` in base64 |

**Avro unions.** `produce` selects the first branch that fits the value without rounding. To select a branch yourself, name it, as in
`{\"long\": 1}`. `consume` prints this form if the value alone would select another branch.

**Avro dates and timestamps.** Outside of the years 0 to 9999, `consume` prints a number instead of a string. `produce` accepts both forms.
A timestamp in the input can have an offset such as `+02:00`, unless it is a local timestamp.

### Schema lookup

* A record names its schema in the five bytes before the data, or with an ID or GUID in the header `__key_schema_id` or `__value_schema_id`.
  `produce --schema` refuses records with such a header; copy them with `--raw`.
* `-J` prints a decoded key or value as JSON, and adds `value_schema_id` and `value_schema_type`, or the same for the key. For a GUID, it
  has `value_schema_guid`.
* Each context of a registry has its own IDs. The command sends the subject `TOPIC-key` or `TOPIC-value` with an ID, so that the registry
  can find the right context. To select a context yourself, end the URL with `/contexts/.NAME`.
* A schema may refer to schemas that were soft-deleted. Protobuf imports below `google/type/` are built in, and need no reference.

### Schema errors and limits

* A record that does not match its schema is printed as it is, with a warning. So is one that is nested deeper than 64 levels, or whose JSON
  would exceed 32 MiB or 256 times its size (but at least 64 KiB).
* If the registry does not respond within 5 seconds, the command exits with 1. If it responds with the HTTP status 429 or 503, the command
  retries three times.
* If the registry denies access to a schema (403), only the records of that schema stay undecoded.
* Protobuf schemas with `edition` are not supported, nor is a GUID before the data. Their records stay undecoded.
* The commands do not register schemas, validate against a JSON Schema, or send a client certificate to the registry.

### Schema files

```sh
echo '{\"id\": 7}' | klamm produce orders --schema-file order.avsc
klamm consume payments --schema-file shop/payment.proto --message Refund --where 'total > 100'
```

`produce` writes plain Avro or Protobuf without a schema ID, which Confluent's deserializers cannot read. `consume` reads both forms, and
ignores the ID. An Avro file must be the schema that the records were written with, and define all its types. Protobuf imports are looked
up in the file's directory and those above it.

### Edit decoded records and write them back

`consume -J | produce -J --schema` writes the same bytes if the schema is the same. `consume -J` checks each record by encoding its JSON, and
adds fields where the JSON is not enough. Keys have the same fields with `key_`.

| field | is added | `produce -J` |
|---|---|---|
| `value_schema_message` | for a Protobuf message that is not the first of its schema | encodes that message, even with `--message`, if the schema has it |
| `value_original_base64` | if encoding can give other bytes, as for a Protobuf map with several entries or an Avro array in several blocks | writes this data, unless you have changed the JSON |
| `value_has_unknown_fields` | if a Protobuf record has fields that its schema lacks | refuses changed JSON or another schema, which would lose them. Remove the field to accept that |

**If you remove private data from the JSON, remove `value_original_base64` too.** Output without `-J` has only the JSON.

If `--schema` selects another schema than `value_schema_id`, the command converts the records and warns once. To copy a topic with several
schemas, use `--raw`. A number that does not fit its field is refused; only floats and doubles are rounded. Digits of a time
beyond its unit are cut off. A Protobuf message without a required field is refused.

## Output and exit codes

Results go to standard output, messages to standard error. `-o json` prints a table as one JSON document. Commands that delete something
show what they will delete, and ask for confirmation. `--yes` skips the question, `--dry-run` stops before it.

A terminal gets more than a pipe: values with units (`67 GiB`, `7d`, `10 MB/s`), the sizes of topics, lag in seconds, and one line that
confirms each change. Pipes and JSON get exact numbers, and further columns only by options such as `--sizes` and `--seconds`.
On a terminal, control characters in records are shown as `\\u{1b}`, except for tabs and line breaks; `consume --raw` prints them unchanged.

Without `-f`, `-J` or `--raw`, `consume` prints only values to a pipe. A terminal gets time, partition:offset, key and value, and the topic if
there can be several. Binary data is escaped, and `-` is null. A terminal also gets a message when an open transaction holds records back.

```text
2026-12-24T10:00:03.120Z  0:41  order-7  {\"status\": \"paid\"}
2026-12-24T10:00:04.007Z  2:17  -        \\x08\\x96\\x01
```

The error for an unknown topic or group names the most similar one. So does the message with which `produce` reports a topic that it has created.

| exit code | meaning |
|---|---|
| 0 | success |
| 1 | The request was rejected or failed, or a check found a problem: `klamm cluster health`, `klamm log verify`, `klamm lag --max` |
| 2 | invalid command line, input or configuration, or no confirmation |
| 3 | no broker could be reached |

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
| `key_base64`, `value_base64`, `payload_base64` | The same for bytes that are not valid UTF-8. |
| `headers_base64` | Like `headers`, with names and values in base64. `consume` adds it if a header is not UTF-8. If a line has both, they must agree. |

Other fields that `klamm consume -J` and `kcat -J` write, such as `topic` and `offset`, are ignored. Any other field is an error. At an
invalid line, the command writes the records before it, prints the number of the line, and exits with 2.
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
        *document += &format!(" Also: {}.\n", aliases.join(", "));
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

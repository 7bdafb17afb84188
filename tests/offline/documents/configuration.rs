//! The text of `docs/reference/configuration.md`, rendered from the tables of settings. A test compares it with the committed file.

use klamm::internal::config::{
    Check, Disposition, GROUP_SETTINGS, NATIVE_KEYS, Setting, TOPIC_SETTINGS, Update, Visibility, broker_settings,
    example_keys, is_fixed_at_start,
};
use std::collections::BTreeMap;
use std::fmt::Write;

const START: &str = "\
# Configuration

`tests/offline/documents/configuration.rs` generates this page from the text in that file, the tables in `src/config`, and
`config/klamm.toml`.

## Sources

`klamm serve` reads its settings from these sources. Later ones take precedence:

1. defaults
2. the file named by `--config`
3. environment variables
4. the command line

[config/klamm.toml](../../config/klamm.toml) shows Klamm's own keys, and [config/minimal.toml](../../config/minimal.toml) is the smallest
useful file. The keys of mirrors are in [mirrors.md](mirrors.md). `klamm config check FILE` lists the errors in a file, most of them with
line numbers.

The broker does not start if a TOML file or the command line has an unknown name. The exception is a mirror's client settings: with an
unknown name there, the broker starts, but the mirror cannot connect.

Some settings have two names: `partitions` in `[topics]` is Kafka's `num.partitions`. If one source gives the two names different values,
the broker does not start.

### server.properties

`--config` also accepts Kafka's `server.properties`: a file with `.properties` in its name and no sections, in UTF-8 or Latin-1. Unknown
names are ignored with a warning. Like a TOML file, it may also be in UTF-16 with a byte order mark, as Windows PowerShell writes it.

`klamm config import FILE` converts such a file to TOML. It comments out unknown names, and the
[settings without effect](#settings-without-effect) that the broker would mention.

### Environment variables

| variable | what it sets |
|---|---|
| `KAFKA_NUM_PARTITIONS` | `num.partitions`. As in Apache Kafka's image, write any setting in capitals, with `_` for `.`, `__` for `_` and `___` for `-` |
| `KLAMM_ADMIN_LISTEN` | `listen` in `[admin]`. Each key [below](#klamms-own-keys) that has no name in Kafka has such a variable: `KLAMM_`, its section and its name |
| `KAFKA_INITIAL_CONTROLLERS` | as in Bitnami's image, the first controllers as `ID@HOST:PORT:DIRECTORY` |
| `STORAGE_FORMAT_ARGS` | `--initial-controllers LIST`, `--standalone` or `--no-initial-controllers`, as for [`klamm format`](../operations/cluster-setup.md#format-a-data-directory) |
| `KAFKA_CREATE_TOPICS` | [topics to create](../operations/running.md#topics-at-the-start) |
| `CLUSTER_ID` | the cluster ID of a new data directory. An existing directory keeps its ID |
| `KAFKA_CLUSTER_ID`, `KAFKA_KRAFT_CLUSTER_ID` | as in Bitnami's image, the ID of a new cluster. A node that joins an existing cluster uses that cluster's ID instead |

The nodes listed in `KAFKA_INITIAL_CONTROLLERS` or `STORAGE_FORMAT_ARGS` form a new cluster as its first controllers. Other nodes join that
cluster: they use the listed addresses as the default for `controller.quorum.bootstrap.servers`. The directory IDs in the list have no
effect. If you set `controller.quorum.voters`, Klamm ignores the list.

`STORAGE_FORMAT_ARGS` accepts the options in the table and `--ignore-formatted`, which has no effect. Others are ignored with a warning.

Unknown `KAFKA_` variables are ignored with a warning. The usual ones for Kafka's scripts, such as `KAFKA_HEAP_OPTS`, cause no warning. The
[container image](../operations/containers.md) also accepts variables that begin with `KAFKA_CFG_`, as Bitnami's image does.

If `KAFKA_OPTS` contains `-Djava.security.auth.login.config=FILE`, the PLAIN users in this JAAS file can log in. A listener first looks for
a section prefixed with the listener's name in lower case, such as `internal.KafkaServer` for the listener `INTERNAL`. If there is none, it
uses the section `KafkaServer`. A listener's own setting, such as `listener.name.internal.plain.sasl.jaas.config`, takes precedence over the
file.

### Secrets

A text value in the configuration file, in a `KAFKA_` variable or in `--override` can refer to a secret that is stored elsewhere. The limits
are:

* References do not work in `KLAMM_` variables.
* In Klamm's own keys, references cannot stand for a number, size, duration, Boolean, fixed choice such as `\"strict\"`, or a listener's name.
* If a listener's `advertised` contains a reference, the address needs a port, as in `\"${env:HOST}:9092\"`.
* In a mirror's section, references work only in `brokers` and the client settings.

| reference | value |
|---|---|
| `${env:NAME}` | an environment variable |
| `${file:PATH:KEY}` | a value in a properties file |
| `${directory:PATH:FILE}` | the content of a file, such as a mounted secret |

If a reference in one of the broker's own passwords cannot be resolved, the broker does not start. An unresolved password of a mirror
affects only that mirror, which logs a warning and retries.

Unlike in Kafka, the providers `env`, `file` and `directory` work without `config.providers`. You can still use Kafka's settings
`config.providers.NAME.…` to define a provider under a different name, or to restrict the paths and variables that it reads. If you give
these settings with `--override`, they apply only to references on the command line.

Custom provider names and restrictions do not apply to settings that have no name in Kafka, such as `password` in `[admin]`. There, a
reference must use `env`, `file` or `directory`, and can read any path or variable.

## Klamm's own keys

| key | default | Kafka's name | description |
|---|---|---|---|
";

const EXCEPTIONS_START: &str = "
## Differences from Kafka

| settings | difference | reason |
|---|---|---|
";

/// The deliberate differences: settings, difference, reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    (
        "`listeners`",
        "default: 127.0.0.1:9092 instead of all addresses",
        "without a configuration there is no authentication, so other machines must not have access",
    ),
    ("`log.dir`", "default: `./klamm-data` instead of `/tmp/kafka-logs`", "files in `/tmp` may not survive a reboot"),
    (
        "`node.id`, `broker.id`, `process.roles`, `controller.listener.names`",
        "optional",
        "a single broker does not need them",
    ),
    (
        "`queued.max.request.bytes`",
        "default: the larger of 256 MiB and `socket.request.max.bytes`, instead of no limit. −1 means the default",
        "clients must not be able to exhaust the memory",
    ),
    (
        "`listeners`, `listener.security.protocol.map`, `ssl.…`, `sasl.…`",
        "a change needs a restart, except for the key store and trust store of a listener that the node does not use to reach other nodes",
        "Klamm opens listeners when it starts",
    ),
    (
        "unknown names",
        "rejected in a TOML file, on the command line and at run time. Kafka accepts them",
        "there are no plug-ins that could read them, and a typo would go unnoticed",
    ),
    (
        "`sasl.server.max.receive.size`",
        "default: 16 KiB instead of 512 KiB",
        "clients that have not authenticated need no more, unless their tokens have very many claims",
    ),
    (
        "`log.flush.scheduler.interval.ms`",
        "if it is not set, records are flushed at the age in `flush.ms` instead of never",
        "Kafka's default would disable `flush.ms`",
    ),
    (
        "`socket.listen.backlog.size`",
        "4096 if it is not set",
        "with Kafka's 50, a burst of connections can overflow the queue, and clients then retry only after a second",
    ),
    (
        "`socket.send.buffer.bytes`, `socket.receive.buffer.bytes`",
        "no effect",
        "the operating system tunes the buffers of each connection better than a constant",
    ),
    (
        "`offsets.topic.replication.factor`, `transaction.state.log.replication.factor`, `transaction.state.log.min.isr`",
        "no effect on a single broker",
        "with Kafka's defaults, a single node could not create these topics",
    ),
];

const BROKER_START: &str = "
## Broker settings

Use Kafka's names in `[kafka]`, in environment variables and with `--override NAME=VALUE`. Types and defaults are those of Kafka 4.3, unless
a setting's description or [Differences from Kafka](#differences-from-kafka) says otherwise. A few of the settings do not exist in Kafka
4.3. Times and sizes can have units, such as `7d`.

Settings marked *all brokers* can change at run time, with `klamm config set`, AlterConfigs or IncrementalAlterConfigs. So can the
[key and trust stores of a single listener](../operations/security.md#renew-a-certificate). Such changes survive restarts and take
precedence over the file, the environment and the command line.

You can also change a setting marked *all brokers* for just one broker. That value takes precedence over the value for all brokers.

| name | type | default | values | changes | description |
|---|---|---|---|---|---|
";

const CLUSTER_START: &str = "
### In a cluster

These settings are for the nodes of a cluster. A single broker accepts them too, but warns if `default.replication.factor` or
`min.insync.replicas` is above 1.

| name | type | default | values | changes | description |
|---|---|---|---|---|---|
";

const TOPIC_START: &str = "
## Topic settings

Set these when you create a topic, or later with AlterConfigs or IncrementalAlterConfigs. Where the column *default* names a broker setting,
the value of that setting is the default.

| name | type | default | values | description |
|---|---|---|---|---|
";

const GROUP_START: &str = "
## Group settings

Set these with IncrementalAlterConfigs on a GROUP resource, even before the group exists:
`klamm config set group billing consumer.session.timeout.ms=60000`. Broker settings such as `group.consumer.max.session.timeout.ms` limit
the values. Where the column *default* names a broker setting, the value of that setting is the default. [queues.md](../guide/queues.md)
explains the settings of share groups.

| name | type | default | values | description |
|---|---|---|---|---|
";

const IGNORED_START: &str = "
## Settings without effect

Klamm accepts and ignores the following settings of Kafka, so that existing files work. If you set one, the broker says so at startup, unless
the value is the default or describes what Klamm does anyway. In DescribeConfigs, the documentation of each setting says why it is ignored.

| settings | reason |
|---|---|
";

const REFUSED_START: &str = "
The following settings configure features that Klamm lacks, and it accepts only their defaults:

| settings | reason |
|---|---|
";

/// The text of `docs/reference/configuration.md`.
pub fn configuration_document() -> String {
    let mut document = String::from(START);
    for key in example_keys() {
        let kafka_name = key.kafka_name.as_deref().map_or_else(|| "–".into(), code);
        row(
            &mut document,
            &[&format!("`{}` `{}`", key.section, key.name), &code(key.default), &kafka_name, &key.description],
        );
    }
    document.push_str(EXCEPTIONS_START);
    for (names, difference, reason) in EXCEPTIONS {
        row(&mut document, &[names, difference, reason]);
    }
    broker_table(&mut document, BROKER_START, Disposition::Served);
    broker_table(&mut document, CLUSTER_START, Disposition::InCluster);
    inherited_settings(&mut document, TOPIC_START, &TOPIC_SETTINGS);
    inherited_settings(&mut document, GROUP_START, &GROUP_SETTINGS);
    settings_by_reason(&mut document, IGNORED_START, Disposition::Ignored);
    settings_by_reason(&mut document, REFUSED_START, Disposition::Refused);
    document
}

fn broker_table(document: &mut String, start: &str, disposition: Disposition) {
    document.push_str(start);
    for setting in documented().filter(|setting| setting.disposition == disposition) {
        let default = setting.default.map_or_else(|| "–".into(), code);
        let (kind, values, update) = (setting.kind.name(), values(setting.check), update(setting));
        row(document, &[&code(setting.name), kind, &default, &values, update, setting.documentation]);
    }
}

fn inherited_settings(document: &mut String, start: &str, settings: &[Setting]) {
    document.push_str(start);
    for setting in settings {
        let note = match setting.disposition {
            Disposition::Served => "",
            Disposition::InCluster => " Applies in a cluster.",
            Disposition::Ignored | Disposition::Refused => continue,
        };
        let default =
            setting.broker_name.or(setting.default).filter(|text| !text.is_empty()).map_or_else(|| "–".into(), code);
        let (kind, values) = (setting.kind.name(), values(setting.check));
        row(document, &[&code(setting.name), kind, &default, &values, &format!("{}{note}", setting.documentation)]);
    }
}

fn settings_by_reason(document: &mut String, start: &str, disposition: Disposition) {
    document.push_str(start);
    let all = || documented().chain(TOPIC_SETTINGS.iter()).chain(GROUP_SETTINGS.iter());
    let mut names_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for setting in all().filter(|setting| setting.disposition == disposition) {
        names_by_reason.entry(setting.documentation).or_default().push(setting.name);
    }
    let mut rows: Vec<(String, &str)> = Vec::new();
    for (reason, names) in names_by_reason {
        let others: Vec<&str> = all().map(|setting| setting.name).filter(|name| !names.contains(name)).collect();
        let mut short: Vec<String> = names.iter().map(|name| code(&with_wildcard(name, &names, &others))).collect();
        short.dedup();
        rows.push((short.join(", "), reason));
    }
    rows.sort();
    for (names, reason) in rows {
        row(document, &[&names, reason]);
    }
}

/// `PREFIX.*` for the shortest prefix that at least three of `names` have and none of `others`, or else the name itself.
fn with_wildcard(name: &str, names: &[&str], others: &[&str]) -> String {
    let mut prefixes = name.match_indices('.').map(|(dot, _)| &name[..=dot]);
    let prefix = prefixes.find(|prefix| {
        let has_prefix = |other: &&&str| other.starts_with(prefix);
        names.iter().filter(has_prefix).count() >= 3 && !others.iter().any(|other| other.starts_with(prefix))
    });
    prefix.map_or_else(|| name.into(), |prefix| format!("{prefix}*"))
}

/// The broker's settings that DescribeConfigs shows.
fn documented() -> impl Iterator<Item = &'static Setting> {
    broker_settings().iter().filter(|setting| setting.visibility != Visibility::Internal)
}

fn row(document: &mut String, cells: &[&str]) {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    writeln!(document, "| {} |", cells.join(" | ")).expect("writing to a string does not fail");
}

/// A value as code, which cannot be empty in Markdown.
fn code(text: &str) -> String {
    if text.is_empty() { "empty".into() } else { format!("`{text}`") }
}

fn update(setting: &Setting) -> &'static str {
    match setting.update {
        Update::PerBroker if !is_fixed_at_start(setting.name) => "single broker",
        Update::ClusterWide if !is_fixed_at_start(setting.name) => "all brokers",
        Update::ReadOnly | Update::PerBroker | Update::ClusterWide => "restart",
    }
}

fn values(check: Check) -> String {
    match check {
        Check::Any => String::new(),
        Check::AtLeast(least) => format!("{least} …"),
        Check::Between(least, most) => format!("{least} … {most}"),
        Check::BetweenOrUnset(least, most) => format!("{least} … {most}, -1"),
        Check::PositiveOrUnlimited => "1 …, -1".into(),
        Check::OneOf(texts) | Check::OneOfAnyCase(texts) => texts.join(", "),
        Check::NotEmpty => "not empty".into(),
        Check::FirstOffset => "latest, earliest, by_duration:…".into(),
        Check::ThrottledReplicas => "PARTITION:BROKER, or *".into(),
    }
}

#[test]
fn the_example_file_has_kafkas_names_of_the_keys() {
    let shown = example_keys();
    for key in NATIVE_KEYS {
        let section = format!("[{}]", key.section);
        let example = shown.iter().find(|example| example.section == section && example.name == key.key).unwrap();
        assert_eq!(example.kafka_name.as_deref(), key.setting().map(|setting| setting.name), "{section} {}", key.key);
    }
}

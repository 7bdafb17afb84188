//! Checks facts in the README and `docs/` against the code.
//!
//! * Every relative link leads to an existing file or directory, and to an existing heading.
//! * Every row of a table is one line.
//! * Every flag of `klamm` is in the help of one of its commands.
//! * Every environment variable of Klamm is read somewhere in `src` or `tests`.
//! * Every quoted setting is one of Kafka's.
//! * Every configuration example is valid.
//! * Generated pages match the tables in the code.
//!
//! `tests/offline/source/` checks the table of modules.

use klamm::internal::config::{BrokerConfig, Flags, GROUP_SETTINGS, TOPIC_SETTINGS, broker_settings};
use klamm::internal::wire::api::{APIS, NodeRole};
use klamm::internal::wire::extensions::{EXTENSIONS, Extension};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

#[path = "documents/command_line.rs"]
mod command_line;
#[path = "documents/configuration.rs"]
mod configuration;
#[path = "documents/getting_started.rs"]
mod getting_started;

/// Names that look like settings and are not: files, keys of files, features of the protocol, and values.
const NOT_SETTINGS: &[&str] = &[
    "auto.offset.reset",
    "aux.events",
    "basic.auth.user.info",
    "application.id",
    "application.server",
    "bootstrap.checkpoint",
    "bootstrap.servers",
    "controller.properties",
    "customer.name",
    "client.properties",
    "client.rack",
    "cluster.id",
    "console.tls",
    "ingest.enabled",
    "registry.enabled",
    "directory.id",
    "dlq.",
    "eligible.leader.replicas.version",
    "enable.auto.commit",
    "enable.idempotence",
    "fetch.max.wait.ms",
    "group.instance.id",
    "group.protocol",
    "group.version",
    "java.properties",
    "kafka.example.com",
    "metadata.recovery.strategy",
    "normalize.schemas",
    "klamm.boot",
    "klamm.durable",
    "klamm.epochs",
    "klamm.deleted",
    "klamm.bucket",
    "cluster.json",
    "manifest.json",
    "klamm.applied",
    "klamm.size",
    "memory.high",
    "memory.max",
    "klamm.topic",
    "klamm.check",
    "klamm.created",
    "klamm.checked",
    "klamm.checksums",
    "klamm.gaps",
    "klamm.synced",
    "klamm.undated",
    "klamm.stopped",
    "klamm.format.version",
    "klamm.ignores.case.version",
    "klamm.link.probes.version",
    "klamm.log.reports.version",
    "klamm.registration",
    "klamm.restored",
    "klamm.share.selection.version",
    "klamm.unconfirmed",
    "klamm.backup-ends",
    "kraft.version",
    "log.converted",
    "max.poll.interval.ms",
    "klamm.tiered",
    "max.poll.records",
    "message.timestamp.difference.max.ms",
    "meta.properties",
    "metadata.version",
    "partition.metadata",
    "rlmm.config.",
    "rsm.config.",
    "sasl.mechanism",
    "sasl.password",
    "sasl.username",
    "schema.registry.ssl.ca.location",
    "schema.registry.url",
    "security.protocol",
    "server.properties",
    "share.acknowledgement.mode",
    "share.acquire.mode",
    "sasl.oauthbearer.token.command",
    "share.version",
    "socket.timeout.ms",
    "ssl.ca.location",
    "streams.version",
    "tls.key",
    "topic.metadata.refresh.interval.ms",
    "transaction.version",
];

/// Extensions of file names.
const FILE_ENDINGS: &[&str] = &["crt", "json", "log", "md", "pem", "py", "rs", "toml", "txt", "xml", "yaml", "yml"];

/// Programs of other projects, whose flags are not checked.
const OTHER_PROGRAMS: &[&str] = &[
    "valgrind",
    "cargo",
    "config/debian/",
    "curl",
    "docker",
    "helm",
    "kcat",
    "kafka-",
    "kubectl",
    "maturin",
    "node",
    "systemctl",
];

/// Options of `cargo bench --bench brokers`, which docs/internals/benchmarks.md lists.
const BENCHMARK_FLAGS: &[&str] = &[
    "--binary",
    "--directory",
    "--earlier",
    "--jvm",
    "--klamm",
    "--long-runs",
    "--minio",
    "--mirror-maker",
    "--peer",
    "--row",
    "--runs",
    "--side",
    "--skip",
    "--tools",
];

/// Options of `kafka-producer-perf-test`, which docs/guide/benchmark.md names.
const PERF_TEST_FLAGS: &[&str] = &["--command-property", "--producer-props", "--throughput"];

/// A page, with its path from the root of the repository.
struct Document {
    path: PathBuf,
    text: String,
}

impl Document {
    fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// Returns all code: the lines of code blocks, and spans in the prose. Lines that end in a backslash are joined.
    fn code(&self) -> Vec<String> {
        let mut code = Vec::new();
        for (is_block, text) in self.parts() {
            if is_block {
                code.extend(text.replace("\\\n", " ").lines().map(str::to_owned));
            } else {
                code.extend(text.split('`').skip(1).step_by(2).map(|span| span.replace('\n', " ")));
            }
        }
        code
    }

    /// Returns the code blocks in this language.
    fn blocks(&self, language: &str) -> Vec<String> {
        let fence = format!("```{language}\n");
        self.text.split(fence.as_str()).skip(1).map(|rest| rest.split("```").next().unwrap().to_owned()).collect()
    }

    /// Returns prose and code blocks alternately, without the fences.
    fn parts(&self) -> Vec<(bool, String)> {
        let mut parts = vec![(false, String::new())];
        for line in self.text.lines() {
            let is_block = parts.last().unwrap().0;
            if line.starts_with("```") {
                parts.push((!is_block, String::new()));
            } else {
                let text = &mut parts.last_mut().unwrap().1;
                text.push_str(line);
                text.push('\n');
            }
        }
        parts
    }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn documents() -> Vec<Document> {
    let mut paths = vec![root().join("README.md"), root().join("CONTRIBUTING.md")];
    paths.extend(files(&root().join("docs"), "md"));
    assert!(paths.len() > 8, "too few pages were found");
    let read = |path: PathBuf| Document {
        text: std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display())),
        path: path.strip_prefix(root()).unwrap().to_owned(),
    };
    paths.into_iter().map(read).collect()
}

fn files(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, ending));
        } else if path.extension().is_some_and(|e| e == ending) {
            found.push(path);
        }
    }
    found
}

/// Returns the names that `found` returns for the pages and `is_known` rejects, one for each line.
fn unknown(found: impl Fn(&Document) -> Vec<String>, is_known: impl Fn(&str) -> bool) -> String {
    let mut lines = BTreeSet::new();
    for document in documents() {
        let unknown = found(&document).into_iter().filter(|name| !is_known(name));
        lines.extend(unknown.map(|name| format!("{}: {name}", document.name())));
    }
    lines.into_iter().collect::<Vec<_>>().join("\n")
}

fn assert_nothing(unknown: String) {
    assert!(unknown.is_empty(), "\n{unknown}");
}

/// Splits `text` into its longest runs of characters for which `belongs` is true.
fn words(text: &str, belongs: impl Fn(char) -> bool) -> impl Iterator<Item = &str> {
    text.split(move |c: char| !belongs(c)).filter(|word| !word.is_empty())
}

#[test]
fn every_relative_link_leads_to_an_existing_file() {
    let mut broken = Vec::new();
    for document in documents() {
        for link in links(&document) {
            let target = link.split('#').next().unwrap();
            let path = root().join(&document.path).parent().unwrap().join(target);
            if !target.is_empty() && !path.exists() {
                broken.push(format!("{}: {link}", document.name()));
            }
        }
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

#[test]
fn every_link_into_a_page_leads_to_a_heading() {
    let broken_links = |document: &Document| {
        let is_broken = |link: &String| {
            let Some((page, wanted)) = link.split_once('#') else { return false };
            let own = root().join(&document.path);
            let text = std::fs::read_to_string(if page.is_empty() { own } else { own.with_file_name(page) });
            !text.unwrap_or_default().lines().any(|line| line.starts_with('#') && anchor(line) == wanted)
        };
        links(document).into_iter().filter(is_broken).collect()
    };
    assert_nothing(unknown(broken_links, |_| false));
}

/// The name that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

#[test]
fn no_row_of_a_table_is_wrapped() {
    let rows =
        |document: &Document| document.text.lines().filter(|line| line.starts_with('|')).map(String::from).collect();
    assert_nothing(unknown(rows, |row| row.ends_with('|')));
}

fn links(document: &Document) -> Vec<String> {
    let prose = document.parts().into_iter().filter(|(is_block, _)| !is_block).map(|(_, text)| text);
    let prose: String = prose.collect();
    let targets =
        prose.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target.to_owned());
    targets.filter(|target| !target.contains("://")).collect()
}

#[test]
fn every_flag_exists() {
    let pages = tempfile::tempdir().unwrap();
    let written =
        Command::new(env!("CARGO_BIN_EXE_klamm")).args(["man", "--output"]).arg(pages.path()).status().unwrap();
    assert!(written.success());
    let help: String = files(pages.path(), "1").iter().map(|page| std::fs::read_to_string(page).unwrap()).collect();
    // Removes the markup for bold letters.
    let help = help.replace("\\fR", " ").replace('\\', "");
    let known: BTreeSet<&str> = words(&help, |c| c == '-' || c.is_ascii_lowercase()).collect();
    assert!(known.contains("--override"));
    assert_nothing(unknown(
        |document| document.code().iter().flat_map(|code| flags(code)).collect(),
        |flag| known.contains(flag) || BENCHMARK_FLAGS.contains(&flag) || PERF_TEST_FLAGS.contains(&flag),
    ));
}

/// Returns the flags of `klamm` in a piece of code. Arguments after ` -- ` of another program are ignored.
fn flags(code: &str) -> Vec<String> {
    let command = code.split('#').next().unwrap();
    let is_before = |word: &&str| matches!(*word, "$" | "until") || word.contains('=') && !word.starts_with('-');
    let mut words = command.split_whitespace().skip_while(is_before);
    let program = words.clone().next().unwrap_or_default();
    if OTHER_PROGRAMS.iter().any(|other| program.starts_with(other)) || command.contains("| kcat") {
        return Vec::new();
    }
    let mut flags = Vec::new();
    for word in words.by_ref().filter(|word| word.starts_with("--")) {
        flags.push(word.split(['=', ',', '[']).next().unwrap().to_owned());
    }
    flags
}

#[test]
fn every_environment_variable_is_read() {
    let mut sources = String::new();
    for path in ["src", "tests"].iter().flat_map(|folder| files(&root().join(folder), "rs")) {
        sources.push_str(&std::fs::read_to_string(path).unwrap());
    }
    sources.push_str(&std::fs::read_to_string(root().join("tests/interop/clients/harness.py")).unwrap());
    let read: BTreeSet<&str> = variables(&sources).collect();
    assert_nothing(unknown(
        |document| variables(&document.text).map(str::to_owned).collect(),
        |name| read.contains(name),
    ));
}

fn variables(text: &str) -> impl Iterator<Item = &str> {
    words(text, |c| c == '_' || c.is_ascii_uppercase()).filter(|word| word.starts_with("KLAMM_"))
}

#[test]
fn every_setting_exists_in_kafka() {
    let broker = broker_settings().iter().map(|setting| setting.name);
    let others = TOPIC_SETTINGS.iter().chain(GROUP_SETTINGS.iter()).map(|setting| setting.name);
    let known: BTreeSet<&str> = broker.chain(others).collect();
    let is_of_one_listener = |name: &str| {
        name.strip_prefix("listener.name.")
            .is_some_and(|rest| known.iter().any(|known| rest.ends_with(&format!(".{known}"))))
    };
    let is_known = |name: &str| known.contains(name) || is_of_one_listener(name) || NOT_SETTINGS.contains(&name);
    assert_nothing(unknown(settings, is_known));
}

/// Returns names that look like settings: a whole span up to `=`, or the value of `--override`.
fn settings(document: &Document) -> Vec<String> {
    let mut found = Vec::new();
    for code in document.code() {
        let overridden = code.split("--override ").skip(1).map(|rest| rest.split('=').next().unwrap());
        // Ignores the placeholders <NAME=VALUE> and NAME=VALUE.
        let overridden = overridden.filter(|name| name.starts_with(|c: char| c.is_ascii_lowercase()));
        let name = code.split([' ', '=']).next().unwrap().trim_matches('"');
        let ending = name.rsplit('.').next().unwrap();
        let is_setting = name.contains('.')
            && !name.starts_with('.')
            && !FILE_ENDINGS.contains(&ending)
            && name.chars().all(|c| c == '.' || c.is_ascii_lowercase());
        found.extend(overridden.chain(is_setting.then_some(name)).map(str::to_owned));
    }
    found
}

#[test]
fn every_configuration_example_is_valid() {
    let mut count = 0;
    for document in documents() {
        for block in document.blocks("toml") {
            count += 1;
            if let Err(error) = BrokerConfig::parse(&document.name(), &block, &Flags::default()) {
                panic!("{error}\n{block}");
            }
        }
    }
    assert!(count > 0, "the pages have configuration examples");
}

#[test]
fn names_that_do_not_exist_are_found() {
    let text = "See [x](nowhere.md) and [y](https://a.b/c).\n`--nonsense` `cargo test --all` `num.partitons=3`\n\
                ```sh\nKLAMM_NONSENSE=1 klamm serve --lissten x --override a.b=1 # --why\nkcat --x\n```\n";
    let document = Document { path: PathBuf::from("README.md"), text: text.into() };
    assert_eq!(links(&document), ["nowhere.md"]);
    let found: Vec<String> = document.code().iter().flat_map(|code| flags(code)).collect();
    assert_eq!(found, ["--nonsense", "--lissten", "--override"]);
    assert_eq!(settings(&document), ["num.partitons", "a.b"]);
    assert_eq!(variables(text).collect::<Vec<_>>(), ["KLAMM_NONSENSE"]);
}

#[test]
fn the_examples_of_queues_use_other_topics_than_the_first_steps() {
    let created =
        |page: &'static str| page.split("klamm topic create ").skip(1).filter_map(|rest| rest.split(' ').next());
    for topic in created(include_str!("../../docs/guide/getting-started.md")) {
        assert!(created(include_str!("../../docs/guide/queues.md")).all(|other| other != topic), "{topic}");
    }
}

#[test]
fn the_rust_example_of_the_guide_is_the_tested_one() {
    let page = std::fs::read_to_string(root().join("docs/guide/brokers-for-tests.md")).unwrap();
    assert!(page.contains(include_str!("documents/getting_started.rs")));
}

/// With `KLAMM_DOCUMENTS=write`, this test writes the pages instead.
#[test]
fn rendered_documents_match_the_tables() {
    let rendered = [
        ("internals/protocol-extensions.md", extensions_document()),
        ("reference/cli.md", command_line::command_line_document()),
        ("reference/configuration.md", configuration::configuration_document()),
    ];
    for (name, text) in rendered {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(name);
        if std::env::var("KLAMM_DOCUMENTS").is_ok_and(|wish| wish == "write") {
            std::fs::write(&path, &text).unwrap();
        }
        let committed = std::fs::read_to_string(&path).unwrap();
        let differs = committed.lines().zip(text.lines()).find(|(theirs, ours)| theirs != ours);
        assert!(committed == text, "docs/{name} differs at {differs:?}: update it with KLAMM_DOCUMENTS=write");
    }
}

fn extensions_document() -> String {
    let mut page = String::from(
        "# Protocol extensions

Klamm adds these tagged fields to Kafka's messages. Apache Kafka, its clients and earlier versions of Klamm skip them. This page is
generated from the table in `src/protocol/wire/extensions/mod.rs`.

A *query* has JSON in the request and in the response, which then describes no directory. Permissions are on the cluster, unless another
resource is named. Pings and the messages between controllers are no fields: they travel in Envelope requests.

| tag | API | contents | permission | since |
|---:|---|---|---|---|
",
    );
    for Extension { apis, tag, permission, since, contents } in EXTENSIONS {
        let apis: Vec<&str> = apis.iter().map(|api| api.name()).collect();
        page += &format!("| {tag} | {} | {} | {permission} | {since} |\n", apis.join(", "), contents.trim());
    }
    page
}

/// The table of a broker's APIs.
fn api_table() -> String {
    let mut table = String::from("| Key | API | Versions advertised | Versions served |\n|---:|---|---|---|\n");
    for api in APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker)) {
        let advertised = version_range(&api.advertised());
        let served = version_range(&api.versions);
        table += &format!("| {} | {} | {advertised} | {served} |\n", api.key.code(), api.key.name());
    }
    table
}

fn version_range(versions: &RangeInclusive<i16>) -> String {
    if versions.start() == versions.end() {
        versions.start().to_string()
    } else {
        format!("{}–{}", versions.start(), versions.end())
    }
}

/// The page ends with the table of APIs. With `KLAMM_DOCUMENTS=write`, this test updates it instead.
#[test]
fn the_rendered_api_table_of_compatibility_is_current() {
    let path = root().join("docs/reference/compatibility.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let table = api_table();
    let (before, _) = page.split_once(table.lines().next().unwrap()).expect("the page has the table of APIs");
    let updated = format!("{before}{table}");
    if std::env::var("KLAMM_DOCUMENTS").is_ok_and(|wish| wish == "write") {
        std::fs::write(&path, &updated).unwrap();
    } else {
        assert!(
            page == updated,
            "docs/reference/compatibility.md has an old table: update it with KLAMM_DOCUMENTS=write"
        );
    }
}

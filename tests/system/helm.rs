//! The Helm chart in `config/helm/`. The cases are in `tests/interop/clients/helm_*.py`.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::external::{conda, python, require};
use crate::support::cluster::under;
use crate::support::process::run;

const TIMEOUT: Duration = Duration::from_secs(900);

#[test]
fn the_chart_keeps_the_released_names_and_refuses_unsafe_values() {
    run_cases(python::program_in("confluent-kafka", "helm_templates"), None);
}

#[test]
fn the_rendered_commands_serve_clients_and_found_only_one_cluster() {
    run_cases(clusters_in_namespaces(), None);
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn the_procedures_of_the_manual_keep_all_records() {
    run_cases(clusters_in_namespaces(), Some("slow"));
}

fn clusters_in_namespaces() -> Command {
    crate::require_root();
    require("ip", "iproute2");
    require("nft", "nftables");
    require("openssl", "openssl");
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount-proc", "--pid", "--kill-child"]);
    under(unshare, &python::program_in("confluent-kafka", "helm_clusters"))
}

/// Runs a program with `helm` and `klamm` in its `PATH`. `filter` selects cases by a part of their names.
fn run_cases(mut program: Command, filter: Option<&str>) {
    let helm = conda::program("kubernetes-helm=4.2.0", "helm");
    let own = [helm.as_path(), Path::new(env!("CARGO_BIN_EXE_klamm"))].map(|path| path.parent().unwrap().to_owned());
    let inherited = env::var_os("PATH").unwrap_or_default();
    program.env("PATH", env::join_paths(own.into_iter().chain(env::split_paths(&inherited))).unwrap());
    let directory = tempfile::tempdir().unwrap();
    program.arg(directory.path()).args(filter);
    println!("{}", run(&mut program, b"", TIMEOUT).expect_success("the cases of the chart"));
}

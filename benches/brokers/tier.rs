//! What uploads cost clients, and how fast a consumer catches up from a MinIO on loopback.
//!
//! Each run starts a store and two brokers, of which one has a bucket. That one has a backlog to upload while its clients are measured.

use crate::admin::Admin;
use crate::peer::{self, Peer, Recipe, Served};
use crate::process::new_directory;
use crate::produce::{self, Load};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::report::Figure;
use crate::rows::{Bench, Row, figure, row};
use crate::wire::BATCH_64K;
use crate::{Result, fetch};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

const BUCKET: &str = "bench";
const KEY: &str = "bench-key";
const SECRET: &str = "bench-secret";
/// Written twice: as the backlog, and during its upload.
const LOAD: Load = Load { bytes_max: 500_000_000, ..Load::single(BATCH_64K, 5) };
const SETTINGS: &[(&str, &str)] = &[("segment.bytes", "67108864")];
/// As many as the broker downloads at once.
const DOWNLOADS: &str = "4";
const PAUSE: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(180);

pub const ROWS: &[Row] = &[row(
    "tier",
    "a tiered topic of up to 1 GB in 64 KiB batches",
    &[
        speed("producer without a bucket"),
        figure("producer during uploads", "% of that", Higher, Median, &[Value(90.0)]),
        speed("consumer without a bucket"),
        figure("consumer during uploads", "% of that", Higher, Median, &[Value(90.0)]),
        speed("uploads meanwhile"),
        speed("plain download"),
        figure("consumer that catches up", "% of that", Higher, Median, &[Value(80.0)]),
        figure("additional anonymous memory", "MB", Lower, Median, &[Value(100.0)]),
    ],
    measure,
)];

/// In MB/s.
struct ClientSpeeds {
    producer: f64,
    consumer: f64,
}

/// In MB/s.
struct TieredSpeeds {
    clients: ClientSpeeds,
    upload: f64,
    download: f64,
    catch_up: f64,
}

/// Starts a broker without a bucket, from whose command each run starts its own.
pub fn start_template(bench: &Bench) -> Result<Peer> {
    let options = "--listen 127.0.0.1:{port} --data-dir {data} --admin-listen ''";
    let command = format!("exec {} serve {options}", bench.binary().display());
    Peer::start(&Recipe { name: "klamm".into(), command }, &bench.root().join("tier"))
}

const fn speed(name: &'static str) -> Figure {
    figure(name, "MB/s", Higher, Median, &[])
}

fn measure(bench: &mut Bench, template: &Peer) -> Result<Vec<f64>> {
    let (_directory, data) = new_directory(bench)?;
    // A real store does not take the broker's disk.
    let memory = tempfile::tempdir_in("/dev/shm")?;
    let store = start_store(bench.minio.as_deref().ok_or("the row needs --minio")?, &memory.path().join("store"))?;
    let broker = Peer::start(template.recipe(), &data)?;
    let (plain, plain_memory) = with_backlog(bench, &broker, |topic| run_clients(&broker, topic))?;
    let command = format!(
        "unset AWS_ENDPOINT AWS_ENDPOINT_URL_S3 AWS_SESSION_TOKEN; \
         export AWS_ENDPOINT_URL=http://{} AWS_ACCESS_KEY_ID={KEY} AWS_SECRET_ACCESS_KEY={SECRET} NO_PROXY=127.0.0.1 \
         KLAMM_TIER_URL=s3://{BUCKET} KLAMM_TIER_INTERVAL=2s; {}",
        store.address,
        template.recipe().command
    );
    let broker = Peer::start(&Recipe { name: template.name.clone(), command }, &data.with_file_name("tiered"))?;
    let (tiered, tiered_memory) = with_backlog(bench, &broker, |topic| run_tiered(&broker, &store, topic))?;
    Ok(vec![
        plain.producer,
        100.0 * tiered.clients.producer / plain.producer,
        plain.consumer,
        100.0 * tiered.clients.consumer / plain.consumer,
        tiered.upload,
        tiered.download,
        100.0 * tiered.catch_up / tiered.download,
        tiered_memory - plain_memory,
    ])
}

/// It has a low priority, because a real store does not take the broker's cores.
fn start_store(program: &Path, data: &Path) -> Result<Peer> {
    fs::create_dir_all(data.join(BUCKET))?;
    let command = format!(
        "exec nice env -i HOME={{data}}.home MINIO_ROOT_USER={KEY} MINIO_ROOT_PASSWORD={SECRET} MINIO_BROWSER=off MINIO_UPDATE=off \
         {} server --address 127.0.0.1:{{port}} {{data}}",
        fs::canonicalize(program)?.display()
    );
    let store = Peer::spawn(&Recipe { name: "minio".into(), command }, data, peer::free_port()?)?;
    let health = format!("http://{}/minio/health/cluster", store.address);
    wait_until("MinIO is ready", || Ok(curl().arg(&health).status()?.success()))?;
    Ok(store)
}

/// Runs `action` with a topic that has records. Also returns the broker's peak of anonymous memory in MB.
fn with_backlog<T>(bench: &mut Bench, broker: &Peer, action: impl FnOnce(&str) -> Result<T>) -> Result<(T, f64)> {
    bench.with_topic(broker, 3 * LOAD.bytes_max, 1, SETTINGS, |topic| {
        produce::run(broker, topic, &LOAD)?;
        let (running, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            let sampler = scope.spawn(move || {
                let mut peak = 0;
                while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                    peak = broker.memory().map_or(peak, |memory| memory.anonymous.max(peak));
                }
                peak as f64 / 1e6
            });
            let result = action(topic);
            drop(running);
            Ok((result?, sampler.join().expect("the sampler does not panic")))
        })
    })
}

fn run_clients(broker: &Peer, topic: &str) -> Result<ClientSpeeds> {
    let producer = speed_of(produce::run(broker, topic, &LOAD)?);
    Ok(ClientSpeeds { producer, consumer: speed_of(fetch::whole(broker, topic, 1)?) })
}

fn run_tiered(broker: &Peer, store: &Peer, topic: &str) -> Result<TieredSpeeds> {
    let mut admin = Admin::connect(broker.address)?;
    let topics = store.data().join(BUCKET).join("topics");
    admin.set(Some(topic), "remote.storage.enable", "true")?;
    wait_until("uploads begin", || Ok(!logs_in(&topics).is_empty()))?;
    let before = logs_in(&topics).len();
    let since = Instant::now();
    let clients = run_clients(broker, topic)?;
    let parts_per_second = (logs_in(&topics).len() - before) as f64 / since.elapsed().as_secs_f64();

    admin.set(Some(topic), "local.retention.bytes", "0")?;
    let folder = broker.data().join(format!("{topic}-0"));
    let empty_segment = [folder.join(format!("{:020}.log", admin.log_ends(topic, 1)?))];
    wait_until("all records are offloaded", || Ok(logs_in(&folder) == empty_segment))?;
    let parts = logs_in(&topics);
    // Neither of the two measured readers should be the first.
    download(store, &parts)?;
    let download_time = download(store, &parts)?;
    let read = fetch::whole(broker, topic, 1)?;
    Ok(TieredSpeeds {
        clients,
        upload: parts_per_second * read.bytes as f64 / 1e6 / parts.len() as f64,
        download: speed_of(Served { time: download_time, ..read }),
        catch_up: speed_of(read),
    })
}

fn download(store: &Peer, parts: &[PathBuf]) -> Result<Duration> {
    let mut command = curl();
    command.args(["--parallel", "--parallel-immediate", "--parallel-max", DOWNLOADS, "--fail-early"]);
    command.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{KEY}:{SECRET}")]);
    command.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    for part in parts {
        command.arg(format!("http://{}/{}", store.address, part.strip_prefix(store.data())?.display()));
    }
    let since = Instant::now();
    let status = command.status()?;
    if status.success() { Ok(since.elapsed()) } else { Err(format!("curl ended with {status}").into()) }
}

fn curl() -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--no-progress-meter", "--fail", "--noproxy", "*", "--max-time", "60"]);
    command.stdout(Stdio::null());
    command
}

/// The segments of a broker, or the parts in MinIO, which has a directory for each object.
fn logs_in(path: &Path) -> Vec<PathBuf> {
    if path.extension().is_some_and(|ending| ending == "log") {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| logs_in(&entry.path())).collect()
}

fn speed_of(served: Served) -> f64 {
    served.bytes as f64 / 1e6 / served.time.as_secs_f64()
}

fn wait_until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !holds()? {
        if Instant::now() > deadline {
            return Err(format!("not within {TIMEOUT:?}: {what}").into());
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

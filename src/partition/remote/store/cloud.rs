//! S3, Google Cloud Storage and Azure Blob Storage, through the crate `object_store`.

use super::backend::{Backend, Condition, Listing, Objects, Request, Version};
use super::buffers::Buffers;
use crate::types::encoding::decode_with_latin_1;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{Certificate, ClientOptions, ObjectStore, ObjectStoreExt, PutMode, RetryConfig, UpdateVersion};
use std::io::{self, ErrorKind};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Lets the parts that travel at once pass a link of 1 Mbit/s.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);
const SILENCE_MAX: Duration = Duration::from_secs(30);
const CA_BUNDLE: &str = "AWS_CA_BUNDLE";

#[derive(Debug)]
pub(super) struct Cloud {
    store: Arc<dyn ObjectStore>,
    /// Has no limit on silence, because the store sends nothing during an upload.
    for_large_uploads: Arc<dyn ObjectStore>,
    /// For S3 with Object Lock. Other stores may refuse the header, so it is only used after a refusal.
    with_checksums: Option<Arc<dyn ObjectStore>>,
    needs_checksums: Arc<AtomicBool>,
    prefix: String,
    buffers: Buffers,
}

impl Cloud {
    /// Reads the credentials from the environment. Sends no request.
    pub(super) fn open(url: &str, buffers: Buffers) -> Result<Cloud, String> {
        let (scheme, path) = url.split_once("://").expect("the URL was checked");
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        if !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
            return Err("its name can have only letters, digits, '-', '.' and '_'".into());
        }
        let options = with_private_authorities(ClientOptions::new())?;
        let limited = options.clone().with_timeout(TRANSFER_TIMEOUT).with_read_timeout(SILENCE_MAX);
        let unlimited = options.with_timeout_disabled().with_read_timeout_disabled();
        let with_checksums =
            (scheme == "s3").then(|| connect(scheme, bucket, unlimited.clone(), Some(Checksum::SHA256)));
        Ok(Cloud {
            buffers,
            store: connect(scheme, bucket, limited, None)?,
            for_large_uploads: connect(scheme, bucket, unlimited, None)?,
            with_checksums: with_checksums.transpose()?,
            needs_checksums: Arc::default(),
            prefix: prefix.trim_end_matches('/').to_owned(),
        })
    }

    fn run<T, F: Future<Output = object_store::Result<T>> + Send>(
        &self,
        key: &str,
        work: impl FnOnce(Arc<dyn ObjectStore>, Path) -> F + Send + 'static,
    ) -> Request<T> {
        let store = self.store.clone();
        let path = Path::parse(format!("{}/{key}", self.prefix));
        Box::pin(async move { work(store, path.map_err(io::Error::other)?).await.map_err(|error| convert(&error)) })
    }
}

impl Backend for Cloud {
    fn get(&self, key: &str) -> Request<(Bytes, Version)> {
        let buffers = self.buffers.clone();
        self.run(key, |store, path| async move {
            let found = store.get(&path).await?;
            let version = Version(found.meta.e_tag.clone(), found.meta.version.clone());
            // The announced length can be anything.
            if found.meta.size > i32::MAX as u64 {
                return Err(object_store::Error::Generic {
                    store: "bucket",
                    source: "the object exceeds 2 GiB".into(),
                });
            }
            let mut bytes = buffers.take(found.meta.size as usize);
            let mut chunks = found.into_stream();
            while let Some(chunk) = chunks.try_next().await? {
                bytes.extend_from_slice(&chunk);
            }
            Ok((buffers.share(bytes), version))
        })
    }

    fn size(&self, key: &str) -> Request<u64> {
        self.run(key, |store, path| async move { Ok(store.head(&path).await?.size) })
    }

    fn put(&self, key: &str, bytes: Bytes, condition: Condition, limit: Option<Duration>) -> Request<Version> {
        let mode = match condition {
            Condition::Always => PutMode::Overwrite,
            Condition::Absent => PutMode::Create,
            Condition::Unchanged(Version(e_tag, version)) => PutMode::Update(UpdateVersion { e_tag, version }),
        };
        let send = |store: &Arc<dyn ObjectStore>, limit| {
            let (store, bytes, mode) = (store.clone(), bytes.clone(), mode.clone());
            let request =
                self.run(key, |_, path| async move { store.put_opts(&path, bytes.into(), mode.into()).await });
            async move {
                let written = tokio::time::timeout(limit, request).await??;
                io::Result::Ok(Version(written.e_tag, written.version))
            }
        };
        let plain =
            limit.map_or_else(|| send(&self.store, TRANSFER_TIMEOUT), |limit| send(&self.for_large_uploads, limit));
        let Some(store) = &self.with_checksums else { return Box::pin(plain) };
        let checked = send(store, limit.unwrap_or(SILENCE_MAX));
        let needs_checksums = self.needs_checksums.clone();
        Box::pin(async move {
            if !needs_checksums.load(Ordering::Relaxed) {
                match plain.await {
                    Err(error) if may_lack_checksum(&error.to_string()) => {}
                    other => return other,
                }
            }
            checked.await.inspect(|_| needs_checksums.store(true, Ordering::Relaxed))
        })
    }

    fn list(&self, folder: &str) -> Request<Listing> {
        self.run(folder, |store, path| async move {
            let found = store.list_with_delimiter(Some(&path)).await?;
            let name = |path: &Path| path.filename().unwrap_or_default().to_owned();
            Ok(Listing {
                objects: found.objects.iter().map(|object| (name(&object.location), object.size)).collect(),
                folders: found.common_prefixes.iter().map(name).collect(),
            })
        })
    }

    fn list_after(&self, folder: &str, name: String) -> Objects {
        let begin = self.run(folder, |store, path| async move {
            let found = if name.is_empty() {
                store.list(Some(&path))
            } else {
                store.list_with_offset(Some(&path), &Path::parse(format!("{path}/{name}"))?)
            };
            let prefix = format!("{path}/");
            // Azurite ignores the offset.
            let select = move |object: object_store::ObjectMeta| {
                let own =
                    object.location.as_ref().strip_prefix(&prefix).filter(|own| !own.contains('/') && **own > *name);
                future::ok(own.map(|own| (own.to_owned(), object.size)))
            };
            Ok(found.map_err(|error| convert(&error)).try_filter_map(select))
        });
        stream::once(begin).try_flatten().boxed()
    }

    fn delete(&self, key: &str) -> Request<()> {
        self.run(key, |store, path| async move { store.delete(&path).await })
    }
}

fn may_lack_checksum(error: &str) -> bool {
    error.starts_with("InvalidRequest") || error.starts_with("MissingContentMD5")
}

fn with_private_authorities(options: ClientOptions) -> Result<ClientOptions, String> {
    let Some(path) = std::env::var(CA_BUNDLE).ok().filter(|path| !path.trim().is_empty()) else { return Ok(options) };
    let text = std::fs::read(path.trim()).and_then(|bytes| Ok(decode_with_latin_1(&bytes)?));
    let text = text.map_err(|error| format!("could not read {CA_BUNDLE}: {error}"))?;
    let found = Certificate::from_pem_bundle(text.as_bytes());
    let found = found.ok().filter(|found| !found.is_empty()).ok_or(format!("{CA_BUNDLE} has no certificate in PEM"))?;
    Ok(found.into_iter().fold(options, ClientOptions::with_root_certificate))
}

fn connect(
    scheme: &str,
    bucket: &str,
    options: ClientOptions,
    checksum: Option<Checksum>,
) -> Result<Arc<dyn ObjectStore>, String> {
    // Few retries, so that the cause is reported soon. The work is repeated afterwards.
    let mut retry = RetryConfig { max_retries: 4, retry_timeout: Duration::from_secs(20), ..RetryConfig::default() };
    let store = match scheme {
        "s3" => {
            let builder = checksum.into_iter().fold(s3_builder(options)?, AmazonS3Builder::with_checksum_algorithm);
            builder.with_bucket_name(bucket).with_retry(retry).build().map(shared)
        }
        "gs" => {
            retry.backoff.init_backoff = super::RETRY_PAUSE;
            let builder = GoogleCloudStorageBuilder::new().with_client_options(options);
            let builder = variables("GOOGLE_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
            builder.with_bucket_name(bucket).with_retry(retry).build().map(shared)
        }
        _ => {
            let builder = MicrosoftAzureBuilder::from_env().with_client_options(options);
            let builder = variables("AZURE_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
            builder.with_container_name(bucket).with_retry(retry).build().map(shared)
        }
    };
    store.map_err(|error| match root_cause(&error) {
        cause if cause.contains("CA certificates") => {
            "the system has no CA certificates. Install the package ca-certificates, or set SSL_CERT_FILE".into()
        }
        _ => error.to_string(),
    })
}

fn shared(store: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(store)
}

fn s3_builder(options: ClientOptions) -> Result<AmazonS3Builder, String> {
    // Not every store has the request for several deletions.
    let mut builder = AmazonS3Builder::new().with_client_options(options).with_disable_bulk_delete(true);
    let mut endpoint = None;
    for (key, value) in variables::<AmazonS3ConfigKey>("AWS_") {
        let name = key.as_ref().to_ascii_uppercase();
        let is_endpoint = name.starts_with("AWS_ENDPOINT") && !name.ends_with("STS");
        let is_word = is_endpoint || ["REGION", "KEY_ID", "SESSION_TOKEN"].iter().any(|end| name.ends_with(end));
        if is_word && !value.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"') {
            return Err(format!("{name} contains white space, quotes or characters outside ASCII"));
        }
        if name.ends_with("CONTENT_TYPE") && value.contains(char::is_control) {
            return Err("AWS_DEFAULT_CONTENT_TYPE contains a line break or another control character".into());
        }
        if is_endpoint {
            endpoint = Some(value.clone());
        }
        builder = builder.with_config(key, value);
    }
    let Some(endpoint) = endpoint else { return Ok(builder) };
    let is_plain = endpoint.starts_with("http://");
    if !is_endpoint(&endpoint) {
        return Err("AWS_ENDPOINT_URL must be https://HOST[:PORT] or http://HOST[:PORT], without a login".into());
    }
    // With half of a pair, `object_store` would ask the metadata service of an instance.
    let logins: [&[_]; 3] = [
        &[AmazonS3ConfigKey::AccessKeyId],
        &[AmazonS3ConfigKey::WebIdentityTokenFile, AmazonS3ConfigKey::RoleArn],
        &[AmazonS3ConfigKey::ContainerCredentialsFullUri, AmazonS3ConfigKey::ContainerAuthorizationTokenFile],
    ];
    if !logins.iter().any(|keys| keys.iter().all(|key| builder.get_config_value(key).is_some())) {
        return Err(
            "with AWS_ENDPOINT_URL, also set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; ~/.aws is not read".into()
        );
    }
    Ok(builder.with_allow_http(is_plain))
}

/// `object_store` panics at each request to an invalid one.
fn is_endpoint(url: &str) -> bool {
    let Ok(uri) = url.parse::<ureq::http::Uri>() else { return false };
    let (Some(host), Some(authority)) = (uri.host(), uri.authority()) else { return false };
    let port = uri.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
    let is_name =
        !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
    matches!(uri.scheme_str(), Some("http" | "https")) && is_name && authority.as_str() == format!("{host}{port}")
}

/// The known variables with this prefix. Secrets from files often end in a line break, and templates leave empty values.
fn variables<K: FromStr>(prefix: &'static str) -> impl Iterator<Item = (K, String)> {
    std::env::vars_os().filter_map(move |(name, value)| {
        let key = name.to_str().filter(|name| name.starts_with(prefix))?.to_ascii_lowercase().parse().ok()?;
        Some((key, value.to_str().map(str::trim).filter(|value| !value.is_empty())?.to_owned()))
    })
}

fn root_cause(error: &object_store::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    causes.last().expect("it begins with the error").to_string()
}

fn convert(error: &object_store::Error) -> io::Error {
    let mut cause = root_cause(error);
    if cause.contains("UnknownIssuer") {
        cause += "; for a private CA, set SSL_CERT_FILE";
    }
    let kind = match error {
        object_store::Error::InvalidPath { .. } => {
            return io::Error::new(ErrorKind::InvalidData, format!("{cause}; delete that foreign object"));
        }
        object_store::Error::NotFound { .. } if !cause.contains("NoSuchBucket") => ErrorKind::NotFound,
        object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. } => {
            ErrorKind::AlreadyExists
        }
        _ => ErrorKind::Other,
    };
    // The rest of the response has a request id, which would make each failure a new one.
    let element = |name| Some(cause.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    match element("Code") {
        Some(code) => io::Error::new(kind, format!("{code} ({})", element("Message").unwrap_or_default())),
        None => io::Error::new(kind, cause),
    }
}

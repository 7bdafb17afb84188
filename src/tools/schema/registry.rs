//! Decodes and encodes records with the schemas of a registry, and caches the schemas.
//!
//! Invariants:
//! * the cache holds at most [`SCHEMAS_MAX`] schemas with [`TEXT_BYTES_MAX`] of text, or less under a memory limit. It evicts the oldest
//!   first, and always keeps the newest;
//! * a failure is repeated from the cache for [`PAUSE`]: a registry that is down costs one timeout, not one for each record;
//! * records with arbitrary ids cause at most [`FAILURES_MAX`] failed requests in each [`PAUSE`].

use super::api::{Api, Transport};
use super::codec::{Encoder, Schema};
use super::{Decoded, Error, Selector, Supplement, Tag, Tagged};
use crate::config::{MaxMemory, RegistryConfig};
use indexmap::IndexMap;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SCHEMAS_MAX: usize = 1000;
const TEXT_BYTES_MAX: usize = 16 << 20;
const PAUSE: Duration = Duration::from_secs(10);
const FAILURES_MAX: usize = 100;

/// A schema registry. Its methods block while they wait for the registry.
#[derive(Debug)]
pub struct Registry {
    pub(super) api: Api,
    cache: Mutex<Cache>,
}

/// A schema, and the subject that selects its context.
type Key = (Tag, Option<String>);

#[derive(Debug)]
struct Cache {
    text_bytes_max: usize,
    /// With the length of their text.
    schemas: IndexMap<Key, (Arc<Schema>, usize)>,
    failures: HashMap<Key, (Instant, Error)>,
}

impl Registry {
    /// Creates a client, without a request.
    ///
    /// # Errors
    /// The URL is invalid, or the trust store cannot be read.
    pub fn new(config: &RegistryConfig) -> Result<Registry, Error> {
        Ok(Registry { api: Api::new(config)?, cache: Mutex::default() })
    }

    /// Creates a client of the registry in a broker.
    pub fn built_in(transport: impl Transport + 'static) -> Registry {
        Registry { api: Api::built_in(Box::new(transport)), cache: Mutex::default() }
    }

    /// Lets each [call](Registry::call) wait up to two minutes at a rate limit, and repeat a failed GET three times.
    #[must_use]
    pub fn patient(mut self) -> Registry {
        self.api.is_patient = true;
        self
    }

    /// Lets a response have up to 256 MiB instead of 4, for a list of all schemas.
    #[must_use]
    pub fn with_long_lists(mut self) -> Registry {
        self.api.takes_long_lists = true;
        self
    }

    /// Keeps fewer compiled schemas, if the memory limit demands it.
    #[must_use]
    pub fn within(mut self, memory: MaxMemory) -> Registry {
        self.cache.get_mut().text_bytes_max = memory.schema_text_bytes();
        self
    }

    /// Sends a request of the REST API, and returns the JSON of its response.
    ///
    /// # Errors
    /// The registry is unavailable, or refuses it.
    pub fn call(&self, method: &str, path: &str, body: &str) -> Result<serde_json::Value, Error> {
        self.api.call(method, path, body)
    }

    /// Decodes a key or value in Confluent's format.
    ///
    /// # Errors
    /// The bytes are in another format, their schema is not available, or they do not match it.
    pub fn decode(&self, bytes: &[u8]) -> Result<Decoded, Error> {
        self.decode_tagged(&Tagged::from_prefix(bytes).ok_or(Error::NoSchemaId)?, None)
    }

    /// Decodes a key or value. Each context of a registry has its own ids, and `subject` lets the registry find the right one.
    ///
    /// # Errors
    /// The schema is not available, or the data does not match it.
    pub fn decode_tagged(&self, tagged: &Tagged<'_>, subject: Option<String>) -> Result<Decoded, Error> {
        self.schema((tagged.tag, subject))?.decode(tagged)
    }

    /// What [`Encoder::encode_again`] needs beside `json`, which [`decode_tagged`](Registry::decode_tagged) has returned.
    pub fn supplement(&self, tagged: &Tagged<'_>, subject: Option<String>, json: &[u8]) -> Supplement {
        match self.schema((tagged.tag, subject)) {
            Ok(schema) => schema.supplement(tagged, json),
            Err(_) => Supplement { original: tagged.with_prefix(), ..Supplement::default() },
        }
    }

    /// The encoder for a schema. `message` selects a message of a Protobuf schema other than the first.
    ///
    /// # Errors
    /// The schema is not available, or has no such message.
    pub fn encoder(&self, selector: &Selector, message: Option<&str>) -> Result<Encoder, Error> {
        let source = self.api.source(selector)?;
        let Tag::Id(id) = source.tag else { return Err(Error::NotFound(selector.to_string())) };
        Encoder::new(id, &source, message)
    }

    pub(super) fn schema(&self, key: Key) -> Result<Arc<Schema>, Error> {
        if let Some(cached) = self.cache.lock().get(&key, Instant::now()) {
            return cached;
        }
        let loaded = self.api.tagged(key.0, key.1.as_deref()).and_then(|source| {
            let text_bytes = source.text.len() + source.references.iter().map(|(_, text)| text.len()).sum::<usize>();
            Ok((Arc::new(Schema::compile(&source)?), text_bytes))
        });
        let mut cache = self.cache.lock();
        match &loaded {
            Ok(entry) => cache.insert(key, entry.clone()),
            Err(error) => drop(cache.failures.insert(key, (Instant::now(), error.clone()))),
        }
        loaded.map(|(schema, _)| schema)
    }
}

impl Default for Cache {
    fn default() -> Cache {
        Cache { text_bytes_max: TEXT_BYTES_MAX, schemas: IndexMap::new(), failures: HashMap::new() }
    }
}

impl Cache {
    /// `None` if the registry must be asked.
    fn get(&mut self, key: &Key, now: Instant) -> Option<Result<Arc<Schema>, Error>> {
        if let Some((schema, _)) = self.schemas.get(key) {
            return Some(Ok(schema.clone()));
        }
        self.failures.retain(|_, (at, _)| now.saturating_duration_since(*at) < PAUSE);
        let outage = || self.failures.values().find(|(_, error)| matches!(error, Error::Unavailable { .. }));
        if let Some((_, error)) = self.failures.get(key).or_else(outage) {
            return Some(Err(error.clone()));
        }
        let reason = || format!("it was not requested, because {FAILURES_MAX} other ids have just failed");
        (self.failures.len() >= FAILURES_MAX).then(|| Err(Error::Schema(key.0, reason())))
    }

    fn insert(&mut self, key: Key, entry: (Arc<Schema>, usize)) {
        self.schemas.insert(key, entry);
        let text_bytes = |cache: &Cache| cache.schemas.values().map(|(_, text_bytes)| text_bytes).sum::<usize>();
        while self.schemas.len() > SCHEMAS_MAX || (self.schemas.len() > 1 && text_bytes(self) > self.text_bytes_max) {
            self.schemas.shift_remove_index(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::SchemaId;

    fn key(id: u32) -> Key {
        (Tag::Id(SchemaId(id)), None)
    }

    #[test]
    fn the_cache_evicts_the_oldest_schemas_by_number_and_by_size() {
        let mut cache = Cache::default();
        for id in 1..=SCHEMAS_MAX as u32 + 1 {
            cache.insert(key(id), (Arc::new(Schema::Json), 1));
        }
        assert!(cache.get(&key(1), Instant::now()).is_none() && cache.get(&key(2), Instant::now()).is_some());
        cache.insert(key(5000), (Arc::new(Schema::Json), TEXT_BYTES_MAX - 1));
        assert_eq!(cache.schemas.len(), 2);
        cache.text_bytes_max = 100;
        cache.insert(key(5001), (Arc::new(Schema::Json), 101));
        assert_eq!(Vec::from_iter(cache.schemas.keys()), [&key(5001)]);
    }

    #[test]
    fn failures_expire_and_are_limited() {
        let mut cache = Cache::default();
        let now = Instant::now();
        cache.failures.insert(key(1), (now, Error::NotFound("schema 1".into())));
        assert!(matches!(cache.get(&key(1), now), Some(Err(Error::NotFound(_)))));
        assert!(cache.get(&key(2), now).is_none());
        cache.failures.extend((1..=FAILURES_MAX as u32).map(|id| (key(id), (now, Error::NoSchemaId))));
        assert!(matches!(cache.get(&key(5000), now), Some(Err(Error::Schema(..)))));
        assert!(cache.get(&key(1), now + PAUSE).is_none());
        cache.failures.insert(key(1), (now, Error::Unavailable { url: String::new(), reason: String::new() }));
        assert!(matches!(cache.get(&key(2), now), Some(Err(Error::Unavailable { .. }))));
    }
}

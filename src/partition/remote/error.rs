//! The errors of a bucket.

/// Why a bucket could not be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot use the bucket: {0}")]
    Settings(String),
    #[error("could not {action} {key} in the bucket: {cause}. Check the store, the URL and the credentials")]
    Request { action: &'static str, key: String, cause: String },
    #[error("there is no cluster.json at this URL. Check the bucket and the prefix")]
    NoBucket,
    #[error("the bucket lacks {0}. See \"A damaged bucket\" in docs/operations/object-storage.md")]
    Missing(String),
    #[error("{key} in the bucket is damaged: {what}. See \"A damaged bucket\" in docs/operations/object-storage.md")]
    Damaged { key: String, what: String },
    #[error("{key} in the bucket has format {found}, which needs a newer version of Klamm")]
    NewerFormat { key: String, found: u32 },
    /// A conditional write has lost a race. After a lost response, the winner may be its own first attempt.
    #[error("another writer has changed {0} in the bucket")]
    Conflict(String),
    #[error("the store ignores conditional writes, so a former leader could destroy records. Use another store")]
    Unconditional,
    #[error("could not cache records from the bucket in the data directory: {0}. Check its disk")]
    Cache(#[from] std::io::Error),
}

impl Error {
    pub fn damaged(key: &str, what: impl ToString) -> Error {
        Error::Damaged { key: key.to_owned(), what: what.to_string() }
    }

    /// Whether the store has responded, but without the right object.
    pub fn is_damage(&self) -> bool {
        matches!(self, Error::Missing(_) | Error::Damaged { .. })
    }
}

/// `None` for [damage](Error::is_damage) that is reported elsewhere, or does not matter.
pub fn intact<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_damage() => Ok(None),
        other => other.map(Some),
    }
}

//! A listing that is read page by page, so that its memory does not depend on the number of objects.

use super::backend::{Objects, Request};
use super::{Error, LISTING_TIMEOUT, Store};
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

/// S3 and Google Cloud Storage return so many for each request.
const PAGE_OBJECTS: usize = 1000;

/// The objects of a folder, in the order of their names. After an error, it continues where it was.
pub struct Pages {
    store: Arc<Store>,
    folder: String,
    /// The last name so far; `None` at the end.
    last: Option<String>,
    rest: Mutex<Option<Objects>>,
}

impl Store {
    /// Lists the objects in a folder whose names sort after `name`.
    pub fn pages(self: &Arc<Self>, folder: String, name: String) -> Pages {
        Pages { store: self.clone(), folder, last: Some(name), rest: Mutex::default() }
    }
}

impl Pages {
    /// The name after which the next page begins; `None` at the end.
    pub fn position(&self) -> Option<&str> {
        self.last.as_deref()
    }

    /// The next names and sizes. The last page can be empty.
    pub async fn next(&mut self) -> Result<Option<Vec<(String, u64)>>, Error> {
        let Pages { store, folder, last: Some(last), rest } = &*self else { return Ok(None) };
        let read = || -> Request<(Vec<_>, Objects)> {
            let mut objects = rest.lock().take().unwrap_or_else(|| store.backend.list_after(folder, last.clone()));
            Box::pin(async move { Ok(((&mut objects).take(PAGE_OBJECTS).try_collect().await?, objects)) })
        };
        store.writes.add(1);
        let (page, objects) =
            store.send(read, LISTING_TIMEOUT).await.map_err(|error| store.fail("list", folder, &error))?;
        if !std::iter::once(last).chain(page.iter().map(|(name, _)| name)).is_sorted() {
            return Err(store.fail("list", folder, &io::Error::other("the store does not sort its listings")));
        }
        *rest.lock() = Some(objects);
        self.last = page.last().filter(|_| page.len() == PAGE_OBJECTS).map(|(name, _)| name.clone());
        Ok(Some(page))
    }
}

//! The calls of one handle. Each runs on its caller's thread, which may wait for the disk between two pieces, while
//! what is under way goes on on the runtime's.
use crate::fail::{is_bare, needs_checksum, of_create, of_delete, Fail};
use crate::options::{self, Options, Store};
use crate::parts::{part_bytes, Parts};
use crate::patience::{self, Patience};
use crate::progress::Progress;
use bytes::Bytes;
use futures_util::StreamExt;
use object_store::list::PaginatedListOptions;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, GetOptions, GetResult, GetResultPayload, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions,
};
use std::collections::HashSet;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

const PARTS_UNDER_WAY: usize = 2;
const DELETE_TIMEOUT_MS: u64 = 60_000;
const CLEANING_UP: Duration = Duration::from_secs(5);
const CLEANING_UP_IF_CANCELED: Duration = Duration::from_millis(500);

pub struct Handle {
    options: Options,
    store: Arc<dyn Store>,
    with_checksums: OnceLock<Arc<dyn Store>>, // for uploads, once the bucket has asked for them
    bucket_exists: AtomicBool,                // known from a response that named a missing object
    runtime: &'static Runtime,
    canceled: watch::Sender<bool>,
    progress: Option<Arc<Progress>>,
}

pub struct Found {
    pub name: String,
    pub size: u64,
    pub modified_ms: i64,
    pub metadata: Vec<(String, String)>,
}

impl Handle {
    pub fn open(pairs: Vec<(String, String)>) -> Result<Handle, Fail> {
        let runtime = rq_runtime::runtime().map_err(Fail::Failed)?;
        let _context = runtime.enter(); // HTTP clients look for it
        let options = Options::new(pairs);
        let progress = options.stall_timeout().map(|limit| Arc::new(Progress::new(limit)));
        let store = options::open(&options, progress.clone()).map_err(|fail| match fail {
            Fail::Failed(text) => Fail::BadOptions(text),
            other => other,
        })?;
        let canceled = watch::Sender::new(false);
        let bucket_exists = AtomicBool::new(false);
        Ok(Handle { options, store, with_checksums: OnceLock::new(), bucket_exists, runtime, canceled, progress })
    }

    pub fn cancel(&self) {
        self.canceled.send_replace(true);
    }

    fn run<T>(&self, work: impl Future<Output = Result<T, Fail>>) -> Result<T, Fail> {
        self.runtime.block_on(async {
            let mut canceled = self.canceled.subscribe();
            tokio::select! {
                biased;
                _ = canceled.wait_for(|canceled| *canceled) => Err(Fail::Canceled),
                result = work => result,
                () = self.stalled() => Err(Fail::Timeout),
            }
        })
    }

    async fn stalled(&self) {
        let Some(progress) = &self.progress else { return std::future::pending().await };
        progress.note(); // the time between two steps was the caller's
        progress.stalled().await;
    }

    fn note_progress(&self) {
        if let Some(progress) = &self.progress {
            progress.note();
        }
    }

    /// Repeats `attempt` with checksums if the bucket requires them.
    fn uploading<T>(&self, attempt: impl Fn(&dyn Store) -> Result<T, Fail>) -> Result<T, Fail> {
        if let Some(store) = self.with_checksums.get() {
            return attempt(&**store);
        }
        match attempt(&*self.store) {
            Err(fail) if needs_checksum(&fail) => {
                let store = {
                    let _context = self.runtime.enter();
                    options::open(&self.options.with_checksums(), self.progress.clone())?
                };
                attempt(&**self.with_checksums.get_or_init(|| store))
            }
            result => result,
        }
    }

    pub fn create(&self, name: &str, content: Bytes) -> Result<(), Fail> {
        let path = Path::parse(name).map_err(object_store::Error::from)?;
        let attributes = [(Attribute::ContentType, "application/octet-stream")].into_iter().collect();
        let options = PutOptions { mode: PutMode::Create, attributes, ..Default::default() };
        self.uploading(|store| {
            let put = store.put_opts(&path, content.clone().into(), options.clone());
            self.run(async { put.await.map(drop).map_err(of_create) })
        })
    }

    /// The callbacks run outside the runtime, so they may make other calls on this handle.
    pub fn put(
        &self,
        name: &str,
        metadata: Vec<(String, String)>,
        size_max: u64,
        next: impl FnMut() -> Result<Bytes, Fail>,
        before_commit: impl FnOnce() -> Result<(), Fail>,
    ) -> Result<(), Fail> {
        let path = Path::parse(name).map_err(object_store::Error::from)?;
        let mut attributes: Attributes =
            metadata.into_iter().map(|(key, value)| (Attribute::Metadata(key.into()), value)).collect();
        attributes.insert(Attribute::ContentType, "application/octet-stream".into());
        let mut parts = Parts::new(next, part_bytes(size_max));
        let (first, ended) = parts.read()?;
        if ended {
            before_commit()?;
            let options = PutOptions { attributes, ..Default::default() };
            return self.uploading(|store| {
                self.run(async { Ok(store.put_opts(&path, first.clone(), options.clone()).await.map(drop)?) })
            });
        }
        // Sending a part again counts as progress, so retries need a limit. A shorter one keeps the store's error.
        let patience = Patience(self.progress.as_ref().map_or(patience::LIMIT, |progress| progress.limit * 3 / 4));
        let options = PutMultipartOptions { attributes, ..Default::default() }.with_retry_policy(Arc::new(patience));
        // The first part is sent alone, because only it can still be sent again with a checksum.
        let upload = self.uploading(|store| {
            let upload = self.run(async { Ok(store.put_multipart_opts(&path, options.clone()).await?) })?;
            self.or_abort(upload, |upload| self.run(async { Ok(upload.put_part(first.clone()).await?) }))
        })?;
        drop(first);
        self.or_abort(upload, |upload| {
            self.send(upload, parts)?;
            before_commit()?;
            self.run(async { Ok(upload.complete().await.map(drop)?) })
        })
        .map(drop)
    }

    fn or_abort(
        &self,
        mut upload: Box<dyn MultipartUpload>,
        step: impl FnOnce(&mut dyn MultipartUpload) -> Result<(), Fail>,
    ) -> Result<Box<dyn MultipartUpload>, Fail> {
        let Err(fail) = step(&mut *upload) else { return Ok(upload) };
        // Parts that belong to nothing cost money until somebody removes them.
        let _ = self.runtime.block_on(async { tokio::time::timeout(CLEANING_UP, self.abort(upload)).await });
        Err(fail)
    }

    async fn abort(&self, mut upload: Box<dyn MultipartUpload>) {
        let canceled = async {
            let _ = self.canceled.subscribe().wait_for(|canceled| *canceled).await;
            tokio::time::sleep(CLEANING_UP_IF_CANCELED).await;
        };
        tokio::select! {
            _ = upload.abort() => {}
            () = canceled, if self.progress.is_some() => {}
        }
    }

    fn send(
        &self,
        upload: &mut dyn MultipartUpload,
        mut parts: Parts<impl FnMut() -> Result<Bytes, Fail>>,
    ) -> Result<(), Fail> {
        let mut under_way = JoinSet::new();
        loop {
            let (payload, ended) = parts.read()?;
            self.run(async {
                under_way.spawn(upload.put_part(payload));
                while under_way.len() >= PARTS_UNDER_WAY || (ended && !under_way.is_empty()) {
                    if let Some(sent) = under_way.join_next().await {
                        sent.map_err(|error| Fail::Failed(error.to_string()))??;
                        self.note_progress();
                    }
                }
                Ok(())
            })?;
            if ended {
                return Ok(());
            }
        }
    }

    pub fn get(
        &self,
        name: &str,
        timeout_ms: u64,
        found: impl FnOnce(&Found) -> Result<(), Fail>,
        mut sink: impl FnMut(&[u8]) -> Result<(), Fail>,
    ) -> Result<(), Fail> {
        let path = Path::parse(name).map_err(object_store::Error::from)?;
        self.run(within(timeout_ms, async {
            let result = self.store.get(&path).await?;
            found(&with_metadata(&result))?;
            self.note_progress();
            // Without the feature "fs" there is no other kind.
            #[allow(irrefutable_let_patterns)]
            let GetResultPayload::Stream(mut stream) = result.payload
            else {
                return Err(Fail::Callback);
            };
            while let Some(piece) = stream.next().await {
                sink(&piece?)?;
                self.note_progress();
                tokio::task::yield_now().await; // lets a limit or a cancellation end a fast stream
            }
            Ok(())
        }))
    }

    pub fn head(
        &self,
        name: &str,
        timeout_ms: u64,
        found: impl FnOnce(&Found) -> Result<(), Fail>,
    ) -> Result<(), Fail> {
        let path = Path::parse(name).map_err(object_store::Error::from)?;
        self.run(within(timeout_ms, async {
            let head = GetOptions { head: true, ..Default::default() };
            match self.store.get_opts(&path, head).await.map_err(Fail::from) {
                Ok(result) => found(&with_metadata(&result)),
                // The same with a body says why.
                Err(fail) if is_bare(&fail) => Err(self.store.get(&path).await.err().map_or(fail, Fail::from)),
                // Only a body tells a missing object from a missing bucket. Once is enough: a bucket that is removed
                // later has lost its objects too.
                Err(Fail::NotFound(_)) if !self.bucket_exists.load(Ordering::Relaxed) => {
                    let result = self.store.get(&path).await.map_err(Fail::from);
                    self.bucket_exists.store(matches!(result, Err(Fail::NotFound(_))), Ordering::Relaxed);
                    found(&with_metadata(&result?))
                }
                Err(fail) => Err(fail),
            }
        }))
    }

    pub fn list(
        &self,
        prefix: &str,
        timeout_ms: u64,
        mut found: impl FnMut(&Found) -> Result<(), Fail>,
    ) -> Result<(), Fail> {
        self.run(within(timeout_ms, async {
            let mut page_token = None;
            let mut seen = HashSet::new();
            loop {
                let options = PaginatedListOptions { delimiter: Some("/".into()), page_token, ..Default::default() };
                let page = match self.store.list_paginated(Some(prefix), options).await.map_err(Fail::from) {
                    Err(Fail::NotFound(text)) => Err(Fail::Failed(text)), // the bucket, not an object
                    other => other,
                }?;
                for object in &page.result.objects {
                    found(&plain(object))?;
                }
                for directory in &page.result.common_prefixes {
                    found(&Found { name: format!("{directory}/"), size: 0, modified_ms: 0, metadata: Vec::new() })?;
                }
                self.note_progress();
                // Some stores send an empty token on the last page.
                let Some(token) = page.page_token.filter(|token| !token.is_empty()) else { return Ok(()) };
                if !seen.insert(token.clone()) {
                    return Err(Fail::Failed(
                        "the listing does not end: the store repeats a continuation token".into(),
                    ));
                }
                page_token = Some(token);
            }
        }))
    }

    pub fn copy(&self, from: &str, to: &str, before_commit: impl Fn() -> Result<(), Fail>) -> Result<(), Fail> {
        let source = Path::parse(from).map_err(object_store::Error::from)?;
        let target = Path::parse(to).map_err(object_store::Error::from)?;
        before_commit()?;
        match self.run(async { Ok(self.store.copy(&source, &target).await?) }) {
            // S3 rejects CopyObject above 5 GiB, and some compatible stores do not implement it.
            Err(Fail::Failed(_) | Fail::Denied(_)) => self.download_and_upload(&source, to, before_commit),
            result => result,
        }
    }

    fn download_and_upload(
        &self,
        from: &Path,
        to: &str,
        before_commit: impl FnOnce() -> Result<(), Fail>,
    ) -> Result<(), Fail> {
        let result = self.run(async { Ok(self.store.get(from).await?) })?;
        let object = with_metadata(&result);
        let mut stream = result.into_stream();
        let next = || loop {
            match self.run(async { Ok(stream.next().await.transpose()?) })? {
                Some(chunk) if chunk.is_empty() => {}
                chunk => return Ok(chunk.unwrap_or_default()),
            }
        };
        self.put(to, object.metadata, object.size, next, before_commit)
    }

    pub fn delete(&self, name: &str) -> Result<(), Fail> {
        let path = Path::parse(name).map_err(object_store::Error::from)?;
        match self.run(within(DELETE_TIMEOUT_MS, async { self.store.delete(&path).await.map_err(of_delete) })) {
            Err(Fail::NotFound(_)) => Ok(()),
            result => result,
        }
    }
}

async fn within<T>(timeout_ms: u64, work: impl Future<Output = Result<T, Fail>>) -> Result<T, Fail> {
    if timeout_ms == 0 {
        return work.await;
    }
    tokio::time::timeout(Duration::from_millis(timeout_ms), work).await.unwrap_or(Err(Fail::Timeout))
}

fn plain(object: &ObjectMeta) -> Found {
    Found {
        name: object.location.to_string(),
        size: object.size,
        modified_ms: object.last_modified.timestamp_millis(),
        metadata: Vec::new(),
    }
}

fn with_metadata(result: &GetResult) -> Found {
    let mut found = plain(&result.meta);
    for (key, value) in &result.attributes {
        if let Attribute::Metadata(key) = key {
            found.metadata.push((key.to_string(), value.to_string()));
        }
    }
    found
}

//! Files in object stores (S3, Google Cloud Storage, Azure) on the crate object_store, behind ../../objects_abi.h.
#![allow(clippy::missing_safety_doc, unsafe_op_in_unsafe_fn)] // the contract stands in objects_abi.h

mod abi;
mod fail;
mod google;
mod handle;
mod options;
mod parts;
mod patience;
mod profile;
mod progress;
mod request_timeout;

use abi::*;
use bytes::Bytes;
use fail::Fail;
use handle::Handle;
use std::ffi::c_void;
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::sync::Mutex;

/// Only shared references are taken to it: cancel() comes while another thread is in a call.
pub struct RqObjects {
    handle: Option<Handle>,
    error: Mutex<String>,
}

impl RqObjects {
    /// Runs `work` to its end, on this thread. A panic is an error like others: nothing outlives a call.
    fn run(&self, work: impl FnOnce(&Handle) -> Result<(), Fail>) -> i32 {
        let Some(handle) = &self.handle else { return 6 };
        let (code, text) = told(guarded(|| work(handle)));
        if let Ok(mut error) = self.error.lock() {
            *error = text;
        }
        code
    }
}

fn guarded<T>(work: impl FnOnce() -> Result<T, Fail>) -> Result<T, Fail> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| Err(Fail::Failed(rq_runtime::panic_text(&*panic))))
}

fn told(result: Result<(), Fail>) -> (i32, String) {
    match result {
        Ok(()) => (0, String::new()),
        Err(Fail::NotFound(text)) => (1, text),
        Err(Fail::Canceled) => (2, "canceled".to_string()),
        Err(Fail::Timeout) => (3, "timeout".to_string()),
        Err(Fail::Callback) => (4, String::new()),
        Err(Fail::Failed(text)) => (5, text),
        Err(Fail::BadOptions(text)) => (6, text),
        Err(Fail::Denied(text)) => (7, text),
        Err(Fail::Exists(text)) => (8, text),
        Err(Fail::Unsupported(text)) => (9, text),
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_open(options: *const Pair, size: usize, out: *mut *mut RqObjects) -> i32 {
    let (handle, result) = match guarded(|| Handle::open(pairs(options, size))) {
        Ok(handle) => (Some(handle), Ok(())),
        Err(fail) => (None, Err(fail)),
    };
    let (code, text) = told(result);
    *out = Box::into_raw(Box::new(RqObjects { handle, error: Mutex::new(text) }));
    code
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_close(objects: *mut RqObjects) {
    let objects = Box::from_raw(objects);
    let _ = catch_unwind(AssertUnwindSafe(|| drop(objects)));
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_cancel(objects: *const RqObjects) {
    if let Some(handle) = &(*objects).handle {
        handle.cancel();
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_error(objects: *const RqObjects) -> Text {
    // The text stays where it is until the next call, whose caller is the one who asks here.
    (*objects).error.lock().map_or(Text::of(&[]), |error| Text::of(error.as_bytes()))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_put(
    objects: *const RqObjects,
    name: Text,
    metadata: *const Pair,
    metadata_size: usize,
    size_max: u64,
    source: Source,
    before_commit: Check,
    context: *mut c_void,
) -> i32 {
    let next = move || {
        let mut piece = Text::of(&[]);
        match source(context, &mut piece) {
            0 => Ok(Bytes::copy_from_slice(piece.bytes())),
            _ => Err(Fail::Callback),
        }
    };
    let check = move || accepted(before_commit(context));
    (*objects).run(|handle| handle.put(&name.string(), pairs(metadata, metadata_size), size_max, next, check))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_create(objects: *const RqObjects, name: Text, content: Text) -> i32 {
    (*objects).run(|handle| handle.create(&name.string(), Bytes::copy_from_slice(content.bytes())))
}

fn show(found: Found, context: *mut c_void, object: &handle::Found) -> Result<(), Fail> {
    let metadata: Vec<Pair> = object
        .metadata
        .iter()
        .map(|(key, value)| Pair { key: Text::of(key.as_bytes()), value: Text::of(value.as_bytes()) })
        .collect();
    let object = Object {
        name: Text::of(object.name.as_bytes()),
        size: object.size,
        modified_ms: object.modified_ms,
        metadata: metadata.as_ptr(),
        metadata_size: metadata.len(),
    };
    accepted(found(context, &object))
}

fn accepted(code: i32) -> Result<(), Fail> {
    if code == 0 {
        Ok(())
    } else {
        Err(Fail::Callback)
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_get(
    objects: *const RqObjects,
    name: Text,
    timeout_ms: u64,
    found: Found,
    sink: Option<Sink>,
    context: *mut c_void,
) -> i32 {
    let name = name.string();
    let found = move |object: &handle::Found| show(found, context, object);
    (*objects).run(|handle| match sink {
        Some(sink) => handle.get(&name, timeout_ms, found, |piece| accepted(sink(context, Text::of(piece)))),
        None => handle.head(&name, timeout_ms, found),
    })
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_list(
    objects: *const RqObjects,
    prefix: Text,
    timeout_ms: u64,
    found: Found,
    context: *mut c_void,
) -> i32 {
    (*objects).run(|handle| handle.list(&prefix.string(), timeout_ms, |object| show(found, context, object)))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_copy(
    objects: *const RqObjects,
    from: Text,
    to: Text,
    before_commit: Check,
    context: *mut c_void,
) -> i32 {
    (*objects).run(|handle| handle.copy(&from.string(), &to.string(), || accepted(before_commit(context))))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_objects_delete(objects: *const RqObjects, name: Text) -> i32 {
    (*objects).run(|handle| handle.delete(&name.string()))
}

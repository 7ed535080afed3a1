//! Encryption of the history archive with the crate `age`, behind ../../age_abi.h.
#![allow(clippy::missing_safety_doc, unsafe_op_in_unsafe_fn)] // age_abi.h has the contract

mod streams;

use age::secrecy::ExposeSecret;
use age::x25519::Identity;
use std::panic::{AssertUnwindSafe, catch_unwind};
use streams::{Decryption, Encryption, Failure, Transform};

pub struct Keys(Vec<Identity>);

pub struct Stream {
    keys: *const Keys,
    transform: Box<dyn Transform>,
    output: Vec<u8>,
}

unsafe fn bytes<'a>(data: *const u8, size: usize) -> &'a [u8] {
    if size == 0 {
        return &[];
    }
    std::slice::from_raw_parts(data, size)
}

fn new_stream(keys: *const Keys, transform: Box<dyn Transform>) -> *mut Stream {
    Box::into_raw(Box::new(Stream { keys, transform, output: Vec::new() }))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_age_generate(identity: *mut u8, capacity: usize) -> usize {
    #[allow(deprecated)] // earlier releases and Debian's age read only X25519 keys
    let Ok(secret) = catch_unwind(|| Identity::generate().to_string()) else { return 0 };
    let text = secret.expose_secret().as_bytes();
    if text.len() > capacity {
        return 0;
    }
    std::ptr::copy_nonoverlapping(text.as_ptr(), identity, text.len());
    text.len()
}

#[unsafe(no_mangle)]
pub extern "C" fn rq_age_keys_new() -> *mut Keys {
    Box::into_raw(Box::new(Keys(Vec::new())))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_age_keys_add(keys: *mut Keys, identity: *const u8, size: usize) -> bool {
    let text = bytes(identity, size);
    let Ok(Some(identity)) = catch_unwind(|| std::str::from_utf8(text).ok()?.parse().ok()) else { return false };
    (*keys).0.push(identity);
    true
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_age_keys_free(keys: *mut Keys) {
    drop(Box::from_raw(keys));
}

#[unsafe(no_mangle)]
pub extern "C" fn rq_age_encrypt(keys: *const Keys) -> *mut Stream {
    new_stream(keys, Box::<Encryption>::default())
}

#[unsafe(no_mangle)]
pub extern "C" fn rq_age_decrypt(keys: *const Keys) -> *mut Stream {
    new_stream(keys, Box::<Decryption>::default())
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_age_update(
    stream: *mut Stream,
    input: *const u8,
    size: usize,
    last: bool,
    output: *mut *const u8,
    output_size: *mut usize,
) -> i32 {
    let stream = &mut *stream;
    stream.output.clear();
    let update = || stream.transform.update(&(*stream.keys).0, bytes(input, size), last, &mut stream.output);
    if let Err(failure) = catch_unwind(AssertUnwindSafe(update)).unwrap_or(Err(Failure::Internal)) {
        return failure as i32;
    }
    *output = stream.output.as_ptr();
    *output_size = stream.output.len();
    0
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rq_age_stream_free(stream: *mut Stream) {
    drop(Box::from_raw(stream));
}

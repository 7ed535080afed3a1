//! The structs of objects_abi.h.
use std::ffi::c_void;

#[repr(C)]
#[derive(Clone, Copy)]
pub struct Text {
    pub data: *const u8,
    pub size: usize,
}
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Pair {
    pub key: Text,
    pub value: Text,
}
#[repr(C)]
pub struct Object {
    pub name: Text,
    pub size: u64,
    pub modified_ms: i64,
    pub metadata: *const Pair,
    pub metadata_size: usize,
}
pub type Source = extern "C" fn(context: *mut c_void, piece: *mut Text) -> i32;
pub type Check = extern "C" fn(context: *mut c_void) -> i32;
pub type Found = extern "C" fn(context: *mut c_void, object: *const Object) -> i32;
pub type Sink = extern "C" fn(context: *mut c_void, piece: Text) -> i32;

impl Text {
    pub fn of(from: &[u8]) -> Text {
        Text { data: from.as_ptr(), size: from.len() }
    }
    /// What is no UTF-8 is replaced. The pointer must name readable memory.
    pub unsafe fn string(&self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }
    pub unsafe fn bytes(&self) -> &[u8] {
        slice(self.data, self.size)
    }
}

pub unsafe fn slice<'a, T>(data: *const T, size: usize) -> &'a [T] {
    if size == 0 {
        return &[];
    }
    std::slice::from_raw_parts(data, size)
}

pub unsafe fn pairs(data: *const Pair, size: usize) -> Vec<(String, String)> {
    slice(data, size).iter().map(|pair| (pair.key.string(), pair.value.string())).collect()
}

//! The one Rust library that programs link: the C functions of these crates. The linker takes what a program calls.
extern crate rq_encryption as _;
extern crate rq_objects as _;
extern crate rq_raft_engine as _;

//! The one thread that serves the networks of all crates here. It is made when first asked for and lives as long as the
//! process: a program that asks for nothing pays nothing.
use std::any::Any;
use std::sync::OnceLock;
use tokio::runtime::{Builder, Runtime};

static RUNTIME: OnceLock<Result<Runtime, String>> = OnceLock::new();

/// Where futures run. A caller may also wait for one on its own thread: `runtime()?.block_on(...)`.
pub fn runtime() -> Result<&'static Runtime, String> {
    RUNTIME.get_or_init(start).as_ref().map_err(Clone::clone)
}

fn start() -> Result<Runtime, String> {
    // An error says that somebody chose another before: fine as well. Not aws-lc, which has algorithms against quantum
    // computers, too: it is minutes of C to build.
    #[allow(deprecated)]
    let _ = rustls::crypto::ring::default_provider().install_default();
    Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(4) // names are looked up there; they end when they have nothing to do
        .thread_name("cloud")
        .on_thread_start(yield_to_requests)
        .enable_all()
        .build()
        .map_err(|error| format!("can't start a thread for networks: {error}"))
}

/// As yield_to_requests() of base/thread_name.h.
fn yield_to_requests() {
    // Linux counts it by thread. What it returns says nothing that anybody could act on.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, 10) };
}

/// What a panic said.
pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    match (panic.downcast_ref::<&str>(), panic.downcast_ref::<String>()) {
        (Some(text), _) => text.to_string(),
        (_, Some(text)) => text.clone(),
        _ => "panic".to_string(),
    }
}

// The report of a crash: SIGSEGV, SIGBUS, SIGILL, SIGFPE and SIGABRT write the signal, the thread and its stack trace
// to standard error. The signal then ends the process as it would without a handler: same exit status, same core dump.
//
// The addresses come first, as offsets for addr2line, and need no heap. Function names follow if the process is still
// able to look them up within two seconds. If several threads crash, only the first one reports. Threads that
// log meanwhile block, so the report is not interrupted.
#pragma once

namespace rq::ops {

// Once, on the main thread, before other threads start. A signal that has a handler (a sanitizer's) keeps it.
void report_fatal_signals();

}  // namespace rq::ops

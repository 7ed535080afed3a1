// An alternate stack for signal handlers, so that a thread can still report the overflow of its own stack.
#pragma once

namespace rq {

// Gives the calling thread one until it exits, unless it has one. It takes no memory until a handler runs on it.
// name_this_thread() calls this. If the system refuses, handlers run on the thread's ordinary stack.
void use_signal_stack();

}  // namespace rq

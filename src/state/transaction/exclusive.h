// An entry that depends on the whole state before it in the log.
#pragma once

#include <functional>

#include "base/result.h"
#include "transaction/gate.h"

namespace rq::transaction {

// Takes the write lock and all tables, and calls `propose` once every write that has entered the gate is applied or has
// failed. No other write enters until `propose` returns. It gets an error without an effect if Gate::end_all() comes
// first. It is called once, on any thread, and must not block.
void enter_exclusively(Gate& gate, std::function<void(Result<Gate::Pass>)> propose);

}  // namespace rq::transaction

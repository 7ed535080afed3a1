// How a RequestRun encodes its results. Pure.
#pragma once

#include "executor/request_run.h"

namespace rq::executor {

sql::Format response_format(const EntryRun& entry, const pb::Request& request, RequestRun::Answer answer);

}  // namespace rq::executor

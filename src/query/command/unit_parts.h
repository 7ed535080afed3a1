// The parts of a large transaction (pb::Unit::parts). Each is a pb::Request with only `statements` and `unit.steps`,
// compressed as one zstd frame, so no node needs all statements in memory. Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "command/command.pb.h"

namespace rq::command {

// Both throw std::bad_alloc like any other allocation.
std::string compress_part(const pb::Request& part);
Result<pb::Request> decompress_part(std::string_view bytes);  // Errc::Corrupt

}  // namespace rq::command

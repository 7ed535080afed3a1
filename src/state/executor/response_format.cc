#include "executor/response_format.h"

#include "command/render.h"
#include "executor/once.h"
#include "executor/settings.h"

namespace rq::executor {
namespace {

// A stored response must be the same on all nodes, whichever encoders they have.
sql::Format stored_format(const EntryRun& entry, const pb::Request& request, RequestRun::Answer answer) {
  sql::Format format = sql::format_of(request, nullptr);
  format.render &= ~static_cast<std::uint32_t>(command::kTimings);
  format.describes = stores_session(request, entry.writer.settings());
  format.advises = false;
  // With exact values, this bit only adds a field that Release 6 lacks.
  if ((format.render & command::kExact) != 0) format.render &= ~static_cast<std::uint32_t>(command::kBlobArray);
  // Under older rules, the error for a result above 1 GiB or for a late value that cannot be encoded is stored. So
  // every node has to encode and count all rows, whatever its disk can take.
  const bool bounded = apply_rules(entry.writer.settings()) >= kBoundedResponses;
  format.limits.ignores_lack_of_room = !bounded;
  if (answer == RequestRun::Answer::StoreOnly) {
    format.limits.bytes_kept = entry.stored_bytes_max;
    if (bounded) format.limits.bytes_max = entry.stored_bytes_max;
  }
  return format;
}

sql::Format client_format(const EntryRun& entry, const pb::Request& request) {
  sql::Format format = sql::format_of(request, entry.encoders);
  format.omits_insert_id = entry.omits_insert_id;
  format.limits.bytes_max = entry.result_bytes_max;
  return format;
}

}  // namespace

sql::Format response_format(const EntryRun& entry, const pb::Request& request, RequestRun::Answer answer) {
  const bool is_stored = answer == RequestRun::Answer::Store || answer == RequestRun::Answer::StoreOnly;
  return is_stored ? stored_format(entry, request, answer) : client_format(entry, request);
}

}  // namespace rq::executor

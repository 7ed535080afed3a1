#include "archive/place.h"

namespace rq::archive {

Result<std::optional<Stored>> find_file(Place& place, const std::string& name, std::chrono::nanoseconds timeout) {
  Result<Stored> file = place.head(name, timeout);
  if (!file && file.error().code == Errc::NotFound) return std::optional<Stored>();
  if (!file) return fail(file.error());
  file->name = name;  // an object store may spell it differently
  return std::optional(*std::move(file));
}

}  // namespace rq::archive

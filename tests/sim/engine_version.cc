#include "sim/engine_version.h"

#include <sqlite3.h>

#include <utility>

namespace rq::sim {
namespace {

unsigned current = 0;

int configure(sqlite3* db, char** error, const sqlite3_api_routines* /*api*/) {
  return current % 2 == 0 ? SQLITE_OK : sqlite3_exec(db, "PRAGMA secure_delete=FAST", nullptr, nullptr, error);
}

}  // namespace

EngineVersion::EngineVersion(unsigned version) : before_(std::exchange(current, version)) {
  if (version != 0) sqlite3_auto_extension(reinterpret_cast<void (*)()>(configure));  // a repetition has no effect
}

EngineVersion::~EngineVersion() { current = before_; }

}  // namespace rq::sim

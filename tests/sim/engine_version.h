// Versions of SQLite in one process. Connections that are opened within the scope of an odd version clear what they
// delete, so they leave other unused bytes in pages than those of an even version.
#pragma once

namespace rq::sim {

class EngineVersion {
 public:
  explicit EngineVersion(unsigned version);
  ~EngineVersion();
  EngineVersion(const EngineVersion&) = delete;
  EngineVersion& operator=(const EngineVersion&) = delete;

 private:
  const unsigned before_;
};

}  // namespace rq::sim

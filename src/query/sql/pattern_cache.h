// PatternCache: the regular expressions that were used most recently. SQLite keeps a compiled pattern only until its
// statement is reset, and one with Unicode classes takes a large part of a second to compile.
//
// Threads: any. A pattern is compiled without the lock.
#pragma once

#include <re2/re2.h>

#include <cstddef>
#include <list>
#include <memory>
#include <mutex>
#include <string_view>

namespace rq::sql {

class PatternCache {
 public:
  explicit PatternCache(std::size_t capacity) : capacity_(capacity) {}
  // Never null; check ok(). An invalid pattern is not kept.
  std::shared_ptr<const RE2> compile(std::string_view pattern);

 private:
  const std::size_t capacity_;
  std::mutex mutex_;                              // guards recent_
  std::list<std::shared_ptr<const RE2>> recent_;  // newest first
};

}  // namespace rq::sql

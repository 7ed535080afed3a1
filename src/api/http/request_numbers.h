// RequestNumbers: the `request_number` of the latest numbered request on each open connection. A driver that gets no
// response asks for it (docs/design/0028-drivers.md#dead-connections).
//
// A number is known from the arrival of the request's head, and also while the response is being sent.
// Threads: any. A request costs no lock, except for the first numbered one of its connection.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <set>
#include <string_view>

#include "base/mutex.h"

namespace rq::http {

class RequestNumbers {
  using Numbers = std::list<std::atomic<std::uint64_t>>;

 public:
  // The entry of one connection, used by one thread at a time. It must not outlive `all`.
  class Entry {
   public:
    Entry() = default;
    ~Entry() { clear(); }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    void note(RequestNumbers& all, std::string_view target);
    void clear();

   private:
    RequestNumbers* all_ = nullptr;  // null: it has no number
    Numbers::iterator number_;
  };

  // Those of `numbers` that a connection has.
  [[nodiscard]] std::set<std::uint64_t> among(const std::set<std::uint64_t>& numbers) const;

 private:
  mutable Mutex mutex_;
  Numbers numbers_ RQ_GUARDED_BY(mutex_);  // the list, but not its elements
};

}  // namespace rq::http

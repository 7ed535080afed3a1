// WriteList: a short list of any number of write requests, for an operator. Pure.
//
// Up to its limit it has every request. Beyond that, it has the last of each kind, which is a user with statements that
// differ only in values. If there are too many kinds, those that appeared first are omitted: an application's usual
// statements appear right away, and must not hide a single mistake.
//
// Memory: the limit times a few kilobytes, and 40 bytes for each kind.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/json_tree.h"
#include "history/requests.h"
#include "history/write_filter.h"

namespace rq::history {

struct ListedWrite {
  WriteId id;
  std::int64_t time_ms = 0;
  std::string user;
  std::vector<std::string> tables;
  std::vector<std::string> lines;  // a few statements with their values, abridged
  std::size_t omitted = 0;         // further statements that write
  std::uint64_t similar = 0;       // earlier requests that it stands for
  bool stopped = false;
};

class WriteList {
 public:
  // The statements to which the filter points come first in a long request. It must outlive the list.
  WriteList(const WriteFilter& filter, std::size_t limit) : filter_(filter), limit_(limit) {}

  void add(const Mark& mark, const std::vector<Write>& writes, std::size_t which);  // in the order of the log
  [[nodiscard]] std::vector<ListedWrite> listed() const;                            // in that order too
  // "writes", "matches", "omitted_kinds", and unless the list is empty "range" with the IDs of the first and last.
  void put(JsonTree& tree) const;

 private:
  struct Kind {
    std::size_t hash = 0;
    ListedWrite last;
  };

  const WriteFilter& filter_;
  const std::size_t limit_;
  std::uint64_t count_ = 0;
  WriteRange range_;
  std::vector<ListedWrite> all_;  // until the limit is exceeded
  std::deque<Kind> kinds_;        // by their first request
  std::unordered_set<std::size_t> seen_kinds_;
};

}  // namespace rq::history

// DefaultDatabases: where the other members send each user's requests that name no database. While one of them
// disagrees with this node, the user is refused here. So of two nodes whose files differ, only the one that has not
// changed can serve the user, and only until it learns of the other.
//
// Threads: any.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "health/health.pb.h"

namespace rq::health {

class DefaultDatabases {
 public:
  struct Users {
    explicit Users(const pb::health::Access& access);
    std::map<std::string, std::string, std::less<>> databases;  // by user; empty: `main`
    bool admits_strangers = false;                              // to `main`
    bool only_main = true;
  };
  using ByNode = std::map<std::string, std::shared_ptr<const Users>>;

  void set(ByNode nodes);  // those that respond
  [[nodiscard]] bool only_main() const { return only_main_; }
  // A node that would send the user elsewhere than to `database`; empty: none.
  [[nodiscard]] std::string dissenter(std::string_view user, std::string_view database) const;

 private:
  std::atomic<bool> only_main_{true};
  mutable std::mutex mutex_;  // guards nodes_
  ByNode nodes_;
};

}  // namespace rq::health

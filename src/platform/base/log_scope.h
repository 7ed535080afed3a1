// The database that a thread works for. Its name is added to the thread's log lines; the database `main` has none.
//
// A thread inherits it through start_thread(), and a task of Workers from whoever posted it. Threads that serve all
// databases set it around each piece of work.
#pragma once

#include <string_view>
#include <thread>
#include <utility>

namespace rq {
namespace log {

class Scope {
 public:
  Scope() = default;  // of the database `main`
  // The name is kept until the process ends, so that a scope can be copied freely.
  static Scope of(std::string_view database);
  static Scope current();
  [[nodiscard]] std::string_view database() const { return database_; }

 private:
  std::string_view database_;
};

// Makes a scope the current one of this thread while it exists.
class InScope {
 public:
  explicit InScope(Scope scope);
  ~InScope();
  InScope(const InScope&) = delete;
  InScope& operator=(const InScope&) = delete;

 private:
  const Scope before_;
};

// `work`, to be called in `scope` on any thread.
template <class Work>
auto in_scope(Scope scope, Work work) {
  return [scope, work = std::move(work)](auto&&... arguments) mutable {
    const InScope entered(scope);
    return work(std::forward<decltype(arguments)>(arguments)...);
  };
}

}  // namespace log

template <class Work>
std::thread start_thread(Work work) {
  return std::thread(log::in_scope(log::Scope::current(), std::move(work)));
}

}  // namespace rq

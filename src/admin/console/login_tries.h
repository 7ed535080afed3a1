// LoginTries: nobody guesses passwords at full speed. After some wrong ones for a name, each next try for it has to
// wait. Sessions that are open, and programs that send the password with each request, aren't held up. Pure; one thread
// at a time.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <string>

#include "base/clock.h"

namespace rq::console {

class LoginTries {
 public:
  static constexpr int kFree = 5;  // wrong ones in a row
  static constexpr auto kFirstWait = std::chrono::seconds(1), kLongestWait = std::chrono::seconds(30);
  static constexpr std::size_t kNames = 10'000;

  // How long this name has to wait, rounded up; 0: a try is free, and counts as a wrong one until right() is called.
  std::chrono::seconds begin(const std::string& name, SteadyTime now);
  void right(const std::string& name) { names_.erase(name); }

 private:
  struct Name {
    int tries = 0;
    SteadyTime free_at, last;
  };
  void make_room();
  std::map<std::string, Name> names_;
};

}  // namespace rq::console

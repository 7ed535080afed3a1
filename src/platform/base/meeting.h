// Meeting: of one who has asked for something and the answer, which may come while he is still asking, on any thread.
// Whoever comes second goes on; nobody waits.
#pragma once

#include <atomic>

namespace rq {

class Meeting {
 public:
  void arrange() { there_.store(0); }                                  // before the question
  [[nodiscard]] bool is_second() { return there_.fetch_add(1) == 1; }  // each of the two asks once, when it is there
  [[nodiscard]] bool has_answer() const { return there_.load() != 0; }  // for the asker, before its is_second()

 private:
  std::atomic<int> there_{0};
};

}  // namespace rq

#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "base/result.h"

namespace rq::coordination {

// A callback that runs exactly once: with Errc::NotOpen if its last copy is destroyed first, as when the node stops.
template <class T>
class Once {
 public:
  explicit Once(std::function<void(Result<T>)> done) : state_(std::make_shared<State>()) {
    state_->done = std::move(done);
  }
  void operator()(Result<T> result) const {
    if (const auto done = std::exchange(state_->done, nullptr)) done(std::move(result));
  }

 private:
  struct State {
    ~State() {
      if (done) done(fail(Errc::NotOpen));
    }
    std::function<void(Result<T>)> done;
  };
  std::shared_ptr<State> state_;
};

}  // namespace rq::coordination

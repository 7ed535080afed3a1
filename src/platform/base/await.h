// await(): a blocking call made of an operation that reports to a callback. Not for network threads.
#pragma once

#include <atomic>
#include <chrono>
#include <future>
#include <memory>

#include "base/result.h"

namespace rq {

// `start` receives the callback, which may be called once, from any thread, even after this has returned.
// Errc::Canceled: `stopping` was set first.
template <class T, class Start>
Result<T> await(const std::atomic<bool>& stopping, const Start& start) {
  auto promise = std::make_shared<std::promise<Result<T>>>();
  std::future<Result<T>> future = promise->get_future();
  start([promise](Result<T> result) { promise->set_value(std::move(result)); });
  while (future.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready)
    if (stopping) return fail(Errc::Canceled);
  return future.get();
}

}  // namespace rq

#include "relay/collector.h"

#include "base/rope.h"
#include "base/spill.h"
#include "http/large_body.h"

namespace rq::relay {
namespace {

// Its steps run one after the other, on the net thread and the spill threads.
class Collector final : public http::BodySink, public std::enable_shared_from_this<Collector> {
 public:
  explicit Collector(std::function<void(Result<Collected>)> done) : done_(std::move(done)) {}

  void write(std::string&& piece, std::function<void()> taken) override {
    post_spill_io([self = shared_from_this(), piece = std::move(piece), taken = std::move(taken)] {
      self->items_.add(piece);
      (void)self->bytes_.store(piece);  // reading fails if this did
      taken();
    });
  }

  void end() override {
    const auto granted = [self = shared_from_this()](Result<MemoryBudget::Reservation> memory) {
      if (!memory) return self->done_(fail(memory.error()));
      self->memory_ = *std::move(memory);
      post_spill_io([self] { self->deliver(); });
    };
    waiter_ = process_budget().wait(items_.cost(bytes_.size(), process_budget().largest()),
                                    steady_now() + http::Limits().memory_wait, granted);
  }

 private:
  void deliver() {
    Result<std::string> bytes = bytes_.read(0, bytes_.size());
    bytes_ = {};
    if (bytes) return done_(Collected{*std::move(bytes), std::move(memory_)});
    done_(fail(Errc::Busy, "cannot store the request body in a temporary file: " + bytes.error().text() +
                               "; nothing was executed, retry later"));
  }

  const std::function<void(Result<Collected>)> done_;
  Rope bytes_;
  http::ItemCounter items_;
  MemoryBudget::Waiter waiter_;
  MemoryBudget::Reservation memory_;
};

}  // namespace

std::shared_ptr<http::BodySink> collect(NetThread thread, std::function<void(Result<Collected>)> done) {
  return std::make_shared<Collector>(on_thread(thread, std::move(done)));
}

}  // namespace rq::relay

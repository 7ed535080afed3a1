#include "backup/stream.h"

#include <atomic>

namespace rq::backup {
namespace {

class Stream final : public ByteSource {
 public:
  Stream(std::unique_ptr<Source> source, Workers& workers) : state_(std::make_shared<State>()), workers_(workers) {
    state_->source = std::move(source);
  }
  ~Stream() override {
    state_->given_up.store(true);
    state_->source->cancel();
    workers_.post([state = std::move(state_)]() mutable { state.reset(); });
  }
  void next(std::function<void(Result<Piece>)> done) override {
    const bool posted = workers_.post([state = state_, done] {
      done(state->given_up.load() ? Result<Piece>(fail(Errc::Canceled)) : state->source->next());
    });
    if (!posted) done(fail(Errc::NotOpen));
  }

 private:
  struct State {
    std::unique_ptr<Source> source;
    std::atomic<bool> given_up{false};
  };
  std::shared_ptr<State> state_;
  Workers& workers_;
};

}  // namespace

std::shared_ptr<ByteSource> stream(std::unique_ptr<Source> source, Workers& workers) {
  return std::make_shared<Stream>(std::move(source), workers);
}

}  // namespace rq::backup

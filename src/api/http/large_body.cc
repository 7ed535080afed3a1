#include "http/large_body.h"

#include <algorithm>

#include "base/spill.h"
#include "http/body_parser.h"
#include "http/server_parts.h"

namespace rq::http {
namespace {

// A body of at most this fraction of Limits::collected_bytes is accepted even if larger ones have used them up.
constexpr std::size_t kAlwaysCollected = 256;

class LargeBody final : public BodySink, public std::enable_shared_from_this<LargeBody> {
 public:
  LargeBody(ServerImpl& server, std::shared_ptr<Exchange> exchange, std::size_t announced)
      : server_(server), limits_(server.limits()), exchange_(std::move(exchange)), announced_(announced),
        buffer_(*limits_.budget, MemoryBudget::Use::Buffer) {}
  ~LargeBody() override { server_.collected.fetch_sub(size_, std::memory_order_relaxed); }
  LargeBody(const LargeBody&) = delete;
  LargeBody& operator=(const LargeBody&) = delete;

  // False: the request was rejected, because it will never fit.
  bool may_fit() {
    if (cost() <= limits_.budget->largest()) return true;
    const Error why = limits_.budget->refuse(cost());
    reject(announced_ > kWriteBytesMax ? write_too_large() : why);  // more memory would not help that one
    return false;
  }

  void write(std::string&& piece, std::function<void()> taken) override {
    size_ += piece.size();
    const std::size_t collected = server_.collected.fetch_add(piece.size(), std::memory_order_relaxed) + piece.size();
    counter_.add(piece);
    if (!may_fit()) return taken();
    if (collected > limits_.collected_bytes && size_ > limits_.collected_bytes / kAlwaysCollected)
      reject(limits_.budget->refuse(cost()));
    else if (!file_ && grow_in_memory())
      memory_ += piece;
    else
      return spill(std::move(piece), taken);
    taken();
  }

  void end() override {
    const auto granted = [self = shared_from_this()](Result<MemoryBudget::Reservation> memory) {
      if (!memory) return self->exchange_->on_net_thread([self, why = memory.error()] { self->reject(why); });
      self->exchange_->memory = *std::move(memory);
      self->exchange_->on_net_thread([self] { self->deliver(); });
    };
    waiter_ = limits_.budget->wait(cost(), std::chrono::steady_clock::now() + limits_.memory_wait, granted);
  }

 private:
  std::size_t cost() const { return counter_.cost(std::max(announced_, size_), limits_.budget->largest()); }

  // Frees the body at once: the client may take long to send the rest.
  void reject(const Error& why) {
    server_.collected.fetch_sub(std::exchange(size_, 0), std::memory_order_relaxed);
    std::string().swap(memory_);
    buffer_.release();
    file_.reset();
    server_.service().reject(exchange_, why);
  }

  bool grow_in_memory() {
    if (size_ <= memory_.capacity()) return true;
    const std::size_t capacity = announced_ != 0 ? announced_ : 2 * size_;
    if (!buffer_.try_grow(capacity)) return false;  // the old string exists until it is copied
    memory_.reserve(capacity);
    return buffer_.try_resize(capacity);
  }

  void spill(std::string&& piece, const std::function<void()>& taken) {
    on_worker(
        [this, piece = std::move(piece)]() -> Result<> {
          if (!file_) {
            RQ_TRY(file_, SpillFile::create());
            RQ_CHECK(file_->append(memory_));
            std::string().swap(memory_);
            buffer_.release();
          }
          RQ_CHECK(file_->append(piece));
          return {};
        },
        [taken](bool) { taken(); });
  }

  void deliver() {
    const auto handle = [this](bool loaded) {
      if (!loaded) return;
      exchange_->request.body = std::move(memory_);
      buffer_.release();
      server_.service().handle(exchange_);
    };
    if (!file_) return handle(true);
    on_worker(
        [this] {
          memory_.resize(size_);
          return std::exchange(file_, nullptr)->read(0, memory_);
        },
        handle);
  }

  // Runs `work`, rejects the request if that fails, and calls `then` on the net thread with whether it succeeded.
  void on_worker(std::function<Result<>()> work, std::function<void(bool)> then) {
    post_spill_io([self = shared_from_this(), work = std::move(work), then = std::move(then)] {
      self->exchange_->on_net_thread([self, done = work(), then] {
        if (!done)
          self->reject({Errc::Busy, "cannot store the request body in a temporary file: " + done.error().text() +
                                        "; nothing was executed, retry later"});
        then(done.has_value());
      });
    });
  }

  ServerImpl& server_;
  const Limits& limits_;
  const std::shared_ptr<Exchange> exchange_;
  const std::size_t announced_;
  std::size_t size_ = 0;
  ItemCounter counter_;
  MemoryBudget::Waiter waiter_;
  // While on_worker() is in progress these three belong to the worker.
  MemoryBudget::Reservation buffer_;  // for memory_
  std::string memory_;
  std::shared_ptr<SpillFile> file_;
};

}  // namespace

std::shared_ptr<BodySink> collect_large_body(ServerImpl& server, const std::shared_ptr<Exchange>& exchange,
                                             std::size_t announced) {
  auto body = std::make_shared<LargeBody>(server, exchange, announced);
  return body->may_fit() ? body : nullptr;
}

void ItemCounter::add(std::string_view piece) {
  for (std::size_t at = 0; at < piece.size() && place_ != Place::NotJson; ++at) {
    if (place_ == Place::String) {
      while (at < piece.size() && piece[at] != '"' && piece[at] != '\\') ++at;
      if (at < piece.size()) place_ = piece[at] == '"' ? Place::Structure : Place::Escape;
      continue;
    }
    const char c = piece[at];
    if (place_ == Place::Escape) {
      place_ = Place::String;
    } else if (c == '[' || c == '{') {
      place_ = Place::Structure;
      in_blob_ = ++depth_ >= 3 && c == '[';
    } else if (place_ == Place::Start) {
      if (static_cast<unsigned char>(c) > ' ') place_ = Place::NotJson;
    } else if (c == '"') {
      place_ = Place::String;
      in_blob_ = false;
    } else if (c == ']' || c == '}') {
      --depth_;
      in_blob_ = false;
    } else if (c == ',' && !in_blob_) {
      ++items_;
      if (depth_ == 1) ++statements_;
      parameters_ = depth_ == 1 ? 0 : parameters_ + 1;
      parameters_max_ = std::max(parameters_max_, parameters_);
    }
  }
}

// The packed parameters of a statement are one item, and one statement at a time is unpacked.
std::size_t ItemCounter::cost(std::size_t body_bytes, std::size_t largest) const {
  const std::size_t unpacked = request_cost(body_bytes, items_);
  if (unpacked <= largest) return unpacked;
  return std::min(unpacked, request_cost(body_bytes, 2 * statements_ + parameters_max_));
}

std::optional<std::size_t> excessive_cost(std::string_view body) {
  if (body.size() <= kUnreservedBytes) return std::nullopt;
  const std::size_t largest = process_budget().largest();
  if (request_cost(body.size(), body.size()) <= largest) return std::nullopt;  // no need to count
  ItemCounter counter;
  counter.add(body);
  const std::size_t cost = request_cost(body.size(), counter.items());
  return cost > largest ? std::optional(cost) : std::nullopt;
}

}  // namespace rq::http

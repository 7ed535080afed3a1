// Service: Hrana over HTTP (docs/reference/hrana.md), without the HTTP: a body comes in, a body goes out.
//
// A stream that keeps texts, or a transaction, is with the node that its baton names: other nodes pass the request on.
// If that one is dead the transaction goes on here. Threads: answer() on a net thread; `done` is called once, on any.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/byte_source.h"
#include "base/clock.h"
#include "base/rope.h"
#include "base/types.h"
#include "hrana/baton.h"
#include "hrana/conversation.h"
#include "hrana/protocol.h"
#include "hrana/streams.h"
#include "session/backend.h"

namespace rq::hrana {

struct Question {
  Form form = Form::Pipeline;
  std::string body;
  Caller caller;  // with the version
};

struct Reply {
  int status = 200;
  bool lines = false;  // the body has the entries of a cursor, to be read through RowsToLines
  Rope body;
  std::shared_ptr<ByteSource> more = {};  // what follows `body`; null: nothing
};
using Done = std::function<void(Reply&&)>;

struct PassedOn {
  std::optional<Reply> reply;  // nullopt: that node gave none
  bool open = false;           // and may have done something
  std::string why = {};        // it responded, but its results could not be fetched
};

// The body of all that isn't 200.
Reply refusal(int status, std::string_view message, std::string_view code, WriteEffect effect = WriteEffect::None);

class Service {
 public:
  struct Around {
    session::Backend& backend;
    const Clock& clock;
    Rng& rng;
    RaftId self;
    std::function<BatonKeys()> keys;
    // Has the node that keeps a stream answer.
    std::function<void(RaftId node, const Question& question, std::function<void(PassedOn&&)> done)> pass_on;
  };
  explicit Service(Around around) : around_(std::move(around)), streams_(around_.self, around_.clock, around_.rng) {}

  void answer(Question question, Done done) { answer(std::move(question), std::move(done), Way::Any); }
  // Another node has passed it on: it goes no further.
  void answer_here(Question question, Done done) { answer(std::move(question), std::move(done), Way::Here); }

  const Streams& streams() const { return streams_; }

 private:
  enum class Way : std::uint8_t { Any, Here };
  void answer(Question question, Done done, Way way);
  void run(const Question& question, Body&& body, const std::optional<pb::Baton>& baton, const Done& done);

  const Around around_;
  Streams streams_;
};

}  // namespace rq::hrana

// A Reader of the journal as all members together hold it: journal_exchange.h. With no patience next() never blocks:
// what others are asked meanwhile is there at a later call.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/cluster.pb.h"
#include "cluster/view.h"
#include "database/journal_answers.h"
#include "journal/journal.h"
#include "transport/transport.h"

namespace rq::database {

class JournalReader final : public journal::Reader {
 public:
  JournalReader(const cluster::View& view, journal::Journal& own, transport::Transport& transport, const Clock& clock,
                StoppedEntries stopped, Index after)
      : view_(view), own_(own), transport_(transport), clock_(clock), stopped_(std::move(stopped)), after_(after) {}
  Result<journal::Piece> next(std::chrono::milliseconds patience) override;
  void cancel() override;

 private:
  // What other threads bring; they may outlive the reader.
  struct Shared {
    std::mutex mutex;
    std::condition_variable changed;
    bool canceled = false;
    std::uint64_t asked = 0;  // number of the question whose answer counts
    std::optional<Result<std::string>> answer;
    std::unique_ptr<journal::Reader> own;  // made by the reader's thread, canceled by any
  };
  // For the record that this member lacks: one member after the other is asked.
  struct Search {
    Error why;                          // this member lacks it
    std::vector<replica::Member> left;  // of this round
    std::optional<replica::Member> asked;
    bool in_doubt = false;  // somebody didn't answer in this round
    Index goes_on;          // the lowest index behind which somebody has all; 0: nobody does
    SteadyTime give_up;
    std::optional<SteadyTime> again;  // when the next round begins
  };

  Result<journal::Piece> next_here(SteadyTime deadline);
  Result<std::optional<journal::Piece>> next_elsewhere(SteadyTime deadline);
  void begin_search(const Error& why);
  void begin_round();
  void ask(const replica::Member& member);
  void heard();
  void take(const pb::ReadJournalResponse& response);
  Result<std::optional<journal::Piece>> give_up();
  journal::Piece pass(journal::Piece&& piece);
  Result<> wait(SteadyTime deadline, const std::function<bool()>& over);

  const cluster::View& view_;
  journal::Journal& own_;
  transport::Transport& transport_;
  const Clock& clock_;
  const StoppedEntries stopped_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();

  Index after_;               // the newest record that was read as a whole
  std::uint32_t number_ = 0;  // of the next piece, of the record behind it
  std::optional<Search> search_;
  std::optional<RaftId> source_;  // who had the last ones
  std::deque<journal::Piece> fetched_;
  std::string part_;  // of the next piece, which came in parts
};

}  // namespace rq::database

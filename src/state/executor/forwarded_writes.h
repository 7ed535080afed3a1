// ForwardedWrites: lets a follower learn from its own log what became of a write whose response from the leader was
// lost (docs/design/0027-failover.md).
//
// The write carries a tag, and may enter the log only in one term. The executor encodes the result of each entry with a
// tag that is watched here. Neither that result nor its absence is final until this member has passed a Barrier.
//
// Threads: any. Crash behavior: nothing is stored; the client's connection ends with the process.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <utility>

#include "base/types.h"
#include "command/outcome.h"
#include "executor/listener.h"

namespace rq::executor {

// What a leader reports after Replica::read_index().
struct Barrier {
  Term term;
  Index applied;  // the index of that read: no entry up to here can be stopped any more
  Index commit;   // after the read: the releases of those entries precede it
};

class ForwardedWrites : public std::enable_shared_from_this<ForwardedWrites> {
 public:
  enum class Verdict : std::uint8_t {
    Pending,  // the leader of its term may still propose it, or stop it
    Applied,
    NeverApplied,
    Unknown,  // this member has not run every entry that could be the write
  };

  class Watch final : public SqlWaiter {
   public:
    Watch(std::shared_ptr<ForwardedWrites> all, std::uint64_t tag, Term term)
        : all_(std::move(all)), tag_(tag), term_(term) {}
    ~Watch() override;
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;

    [[nodiscard]] std::uint64_t tag() const { return tag_; }
    [[nodiscard]] Term term() const { return term_; }
    // Only after this member has applied Barrier::commit.
    [[nodiscard]] Verdict verdict(const Barrier& barrier) const;
    command::Outcome take_outcome();  // after Verdict::Applied

    void applied(command::Outcome&& outcome) override;
    void failed(const Error& error) override;

   private:
    friend class ForwardedWrites;
    const std::shared_ptr<ForwardedWrites> all_;
    const std::uint64_t tag_;
    const Term term_;
    // Guarded by all_->mutex_.
    std::uint64_t gaps_before_ = 0;
    std::optional<command::Outcome> outcome_;
    bool failed_ = false;
  };

  // `first_tag`: random, so that no other node or process uses the same tags.
  explicit ForwardedWrites(std::uint64_t first_tag) : next_tag_(first_tag) {}

  // Call it before the write is sent. The watch ends with its last reference.
  std::shared_ptr<Watch> watch(Term term);

  // For the executor.
  std::shared_ptr<Watch> find(std::uint64_t tag);  // null: it is not watched here
  void note_gap();                                 // the state changes other than by running the next entry

 private:
  std::mutex mutex_;  // guards all below
  std::unordered_map<std::uint64_t, std::weak_ptr<Watch>> watches_;
  std::uint64_t next_tag_;
  std::uint64_t gaps_ = 0;
};

}  // namespace rq::executor

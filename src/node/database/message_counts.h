// MessageCounts: how many messages of Raft this node has sent, by member and kind, and for whom it voted. For pictures
// of a cluster at work.
//
// Threads: count() on the raft thread; all() from any.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <vector>

#include "base/types.h"
#include "raft/engine.h"

namespace rq::database {

class MessageCounts {
 public:
  enum Kind : std::uint8_t { Append, Reply, Heartbeat, Vote, Snapshot };  // Append: with entries
  static constexpr std::size_t kKinds = 5, kMembers = 64;                 // of more members some aren't counted

  void count(const raft::Message& message) {
    note_vote(message);
    std::size_t at = 0;
    while (at < kMembers && of_[at].to.load(std::memory_order_relaxed) != message.to.value) {
      if (of_[at].to.load(std::memory_order_relaxed) == 0)
        of_[at].to.store(message.to.value, std::memory_order_relaxed);
      else
        ++at;
    }
    if (at < kMembers) of_[at].sent[kind_of(message)].fetch_add(1, std::memory_order_relaxed);
  }

  struct Sent {
    RaftId to;
    std::array<std::uint64_t, kKinds> of{};
  };
  std::vector<Sent> all() const {
    std::vector<Sent> out;
    for (const Member& member : of_) {
      if (member.to.load(std::memory_order_relaxed) == 0) break;
      Sent sent{.to = RaftId{member.to.load(std::memory_order_relaxed)}};
      for (std::size_t i = 0; i < kKinds; ++i) sent.of[i] = member.sent[i].load(std::memory_order_relaxed);
      out.push_back(sent);
    }
    return out;
  }

  struct Ballot {
    Term term;
    RaftId for_whom;  // 0: no vote since the start
  };
  Ballot last_vote() const {
    return {Term{vote_term_.load(std::memory_order_relaxed)}, RaftId{voted_for_.load(std::memory_order_relaxed)}};
  }

  static Kind kind_of(const raft::Message& message) {
    using Type = raft::MessageType;
    switch (message.type) {
      case Type::Append:  // without entries it only tells what is committed
        return message.entries.empty() ? Heartbeat : Append;
      case Type::AppendResponse:
        return Reply;
      case Type::RequestVote:
      case Type::RequestVoteResponse:
      case Type::RequestPreVote:
      case Type::RequestPreVoteResponse:
      case Type::TransferLeader:
      case Type::TimeoutNow:
        return Vote;
      case Type::Snapshot:
        return Snapshot;
      case Type::Heartbeat:
      case Type::HeartbeatResponse:
      case Type::ReadIndex:
      case Type::ReadIndexResponse:
      case Type::HoldReport:
        return Heartbeat;
    }
    return Heartbeat;
  }

 private:
  // Who asks for votes has its own.
  void note_vote(const raft::Message& message) {
    const bool asks = message.type == raft::MessageType::RequestVote;
    if (!asks && (message.type != raft::MessageType::RequestVoteResponse || message.reject)) return;
    voted_for_.store((asks ? message.from : message.to).value, std::memory_order_relaxed);
    vote_term_.store(message.term.value, std::memory_order_relaxed);
  }

  struct Member {
    std::atomic<std::uint64_t> to{0};
    std::array<std::atomic<std::uint64_t>, kKinds> sent{};
  };
  std::array<Member, kMembers> of_{};
  std::atomic<std::uint64_t> vote_term_{0}, voted_for_{0};
};

}  // namespace rq::database

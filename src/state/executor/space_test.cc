#include "executor/space.h"

#include "executor/test_rig.h"
#include "raft/supervisor.h"

namespace rq::executor {
namespace {

constexpr std::int64_t kMebibyte = 1 << 20;
constexpr const char* kGrow = "INSERT INTO t VALUES(zeroblob(2000000))";
constexpr const char* kRewrite = "UPDATE t SET v = randomblob(2000000)";

// A leader that stops every request that it is asked about, on a disk with a fixed room.
class StoppingLeader final : public Space, public raft::Supervisor {
 public:
  // The error of the entry, or nothing if it has committed.
  std::optional<Errc> apply(const Room& room, const std::string& sql) {
    room_ = room;
    stopped_ = false;
    const test::Entry entry = test::entry_of(rig_.next(), {test::execute({sql})});
    const std::vector<std::string_view> proposals(entry.proposals.begin(), entry.proposals.end());
    raft::Group group{entry.index, Term{1}, entry.wall_ms, entry.seed, proposals, {}};
    group.supervisor = this;
    const Result<> applied = rig_.executor().apply(group);
    return applied ? std::nullopt : std::optional(applied.error().code);
  }
  void open() {
    rig_.options().space = this;
    rig_.open();
    rig_.run(test::execute({"CREATE TABLE t(v)", kGrow}));
  }
  std::string rows() { return rig_.rows("SELECT count(*) FROM t"); }

  Room room() override { return room_; }
  void claim(std::int64_t /*bytes*/) override {}
  void freed(std::int64_t /*bytes*/) override {}

  std::optional<raft::Stops> begin(raft::Run& /*run*/, raft::Run::Kind /*kind*/, Index /*index*/,
                                   Term /*term*/) override {
    return raft::Stops();
  }
  bool abandoned() override { return stopped_; }
  Verdict finish() override { return stopped_ ? Verdict::Abandon : Verdict::Commit; }
  void wait() override {}
  bool may_exceed_disk() override {
    stopped_ = true;
    return false;
  }
  void end() override {}

 private:
  Room room_{.here = 1000 * kMebibyte, .quorum = 1000 * kMebibyte};
  bool stopped_ = false;
  test::Rig rig_;
};

TEST(Space, AWriteIsStoppedIfTheLeaderOrAQuorumHasNoRoomForIt) {
  StoppingLeader leader;
  leader.open();
  EXPECT_EQ(leader.apply({.here = 100 * kMebibyte, .quorum = kMebibyte}, kGrow), Errc::Canceled);
  EXPECT_EQ(leader.apply({.here = kMebibyte, .quorum = 100 * kMebibyte}, kGrow), Errc::Canceled);
  EXPECT_EQ(leader.rows(), "1\n");
  EXPECT_EQ(leader.apply({.here = 8 * kMebibyte, .quorum = 8 * kMebibyte}, kGrow), std::nullopt);
  EXPECT_EQ(leader.rows(), "2\n");
}

TEST(Space, OnlyAWriteThatDoesNotEnlargeTheDatabaseCommitsWithTheReserve) {
  StoppingLeader leader;
  leader.open();
  const Room only_reserve{.reserve = 16 * kMebibyte};
  EXPECT_EQ(leader.apply(only_reserve, kGrow), Errc::Canceled);
  EXPECT_EQ(leader.apply({}, kRewrite), Errc::Canceled);
  EXPECT_EQ(leader.apply(only_reserve, kRewrite), std::nullopt);
}

TEST(Space, WithCopyOnWriteTheCheckpointMustFitToo) {
  StoppingLeader leader;
  leader.open();
  EXPECT_EQ(leader.apply({.reserve = 3 * kMebibyte, .copies_on_write = true}, kRewrite), Errc::Canceled);
  EXPECT_EQ(leader.apply({.reserve = 3 * kMebibyte}, kRewrite), std::nullopt);
}

}  // namespace
}  // namespace rq::executor

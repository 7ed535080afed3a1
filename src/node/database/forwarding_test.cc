#include "database/forwarding.h"

#include <gtest/gtest.h>

namespace rq::database {
namespace {

using What = NextStep::What;

pb::Request request_of(pb::Request::Kind kind, const char* sql = "DELETE FROM t") {
  pb::Request request;
  request.set_kind(kind);
  request.add_statements()->set_sql(sql);
  return request;
}

NextStep forwarded(Errc code, pb::Request::Kind kind, WriteEffect effect = WriteEffect::Unknown) {
  return after_forwarding_failed({code, "text", effect}, request_of(kind));
}

TEST(Forwarding, WhatHadNoEffectIsTriedAgain) {
  for (const auto kind : {pb::Request::EXECUTE, pb::Request::QUERY, pb::Request::REQUEST})
    for (const Errc code :
         {Errc::NotLeader, Errc::LeaderNotFound, Errc::TransferInProgress, Errc::Unreachable, Errc::Closed})
      EXPECT_EQ(forwarded(code, kind, WriteEffect::None).what, What::Park);
}

TEST(Forwarding, TheEffectDecidesAndNotTheCode) {
  EXPECT_EQ(forwarded(Errc::NotLeader, pb::Request::EXECUTE).what, What::Tell);
  EXPECT_EQ(after_local_failure({Errc::NotLeader, {}}, request_of(pb::Request::EXECUTE), false).what, What::Tell);
}

TEST(Forwarding, AQueryLeavesNoDoubtOnAnyRoute) {
  EXPECT_FALSE(leaves_doubt({Errc::Timeout, {}}, request_of(pb::Request::REQUEST, "SELECT 1; VALUES(2)")));
  for (const char* sql : {"SELECT 1; DELETE FROM t", "WITH x AS (SELECT 1) DELETE FROM t", "PRAGMA foreign_keys=ON"})
    EXPECT_TRUE(leaves_doubt({Errc::Timeout, {}}, request_of(pb::Request::REQUEST, sql))) << sql;
}

TEST(Forwarding, AWriteWhoseFateIsOpenIsNot) {
  for (const auto kind : {pb::Request::EXECUTE, pb::Request::REQUEST})
    for (const Errc code :
         {Errc::Closed, Errc::Canceled, Errc::LeadershipLost, Errc::Timeout, Errc::Busy, Errc::Internal, Errc::Io})
      EXPECT_EQ(forwarded(code, kind).what, What::Tell);
  EXPECT_EQ(forwarded(Errc::Canceled, pb::Request::EXECUTE).error.code, Errc::LeadershipLost);
  EXPECT_EQ(forwarded(Errc::Timeout, pb::Request::EXECUTE).error, (Error{Errc::Timeout, "text"}));
}

TEST(Forwarding, AReadIsTriedAgainUnlessItsTimeIsOver) {
  for (const Errc code : {Errc::Closed, Errc::Canceled, Errc::LeadershipLost})
    EXPECT_EQ(forwarded(code, pb::Request::QUERY).what, What::Park);
  EXPECT_EQ(forwarded(Errc::Timeout, pb::Request::QUERY).what, What::Tell);
}

TEST(Forwarding, AWriteThatIsDoneOnceIsTriedAgain) {
  pb::Request request;
  request.mutable_once()->set_key("key");
  for (const Errc code : {Errc::Closed, Errc::Canceled, Errc::LeadershipLost})
    EXPECT_EQ(after_forwarding_failed({code, {}}, request).what, What::Park);
  EXPECT_EQ(after_forwarding_failed({Errc::KeyReused, {}}, request).what, What::Tell);
  EXPECT_EQ(after_local_failure({Errc::LeadershipLost, {}}, request, false).what, What::Park);
}

TEST(Forwarding, WhatThisNodeCannotRunGoesToTheLeader) {
  const pb::Request request = request_of(pb::Request::EXECUTE);
  EXPECT_EQ(after_local_failure(without_effect(Errc::NotLeader), request, false).what, What::Forward);
  EXPECT_EQ(after_local_failure(without_effect(Errc::TransferInProgress), request, false).what, What::Park);
  // clients hear at once that there is none
  EXPECT_EQ(after_local_failure(without_effect(Errc::LeaderNotFound), request, false).what, What::Tell);
  EXPECT_EQ(after_local_failure(without_effect(Errc::LeaderNotFound), request, true).what, What::Park);
  EXPECT_EQ(after_local_failure({Errc::LeadershipLost, {}}, request, true).what, What::Tell);
  EXPECT_EQ(told_after_waiting({Errc::NotLeader, {}}).code, Errc::LeaderNotFound);
  EXPECT_EQ(told_after_waiting({Errc::Unreachable, "text"}), (Error{Errc::Unreachable, "text"}));
}

}  // namespace
}  // namespace rq::database

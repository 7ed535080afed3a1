#include "session/resend.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace rq::session {
namespace {

TEST(Resend, WhatEndsATransaction) {
  const Nesting by_begin(std::vector<std::string>{}), by_savepoint(std::vector<std::string>{"a", "b"});
  const auto verdicts = [&](const char* script) {
    std::string out;
    for (const Nesting* open : {&by_begin, &by_savepoint, static_cast<const Nesting*>(nullptr)})
      out += may_end_transaction(split(script), open) ? 'y' : 'n';
    return out;
  };
  for (const char* script : {"COMMIT", "SELECT 1; end transaction", "ROLLBACK; SELECT 1"})
    EXPECT_EQ(verdicts(script), "yyy") << script;
  for (const char* script : {"", "SELECT 'COMMIT'", "EXPLAIN COMMIT", "ROLLBACK TO a"})
    EXPECT_EQ(verdicts(script), "nnn") << script;
  EXPECT_EQ(verdicts("RELEASE A"), "nyy");
  EXPECT_EQ(verdicts("RELEASE b"), "nny");
}

TEST(Resend, AQueryIsAReadOnAnyRoute) {
  const auto kind = [](const char* sql) {
    pb::Request request;
    request.set_kind(pb::Request::REQUEST);
    request.add_statements()->set_sql(sql);
    return kind_of(request);
  };
  EXPECT_EQ(kind("SELECT 1; VALUES(2)"), routing::Kind::Read);
  for (const char* sql : {"SELECT 1; DELETE FROM t", "WITH x AS (SELECT 1) DELETE FROM t", "PRAGMA foreign_keys=ON"})
    EXPECT_EQ(kind(sql), routing::Kind::Write) << sql;
}

}  // namespace
}  // namespace rq::session

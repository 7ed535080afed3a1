#include "auth/revocation.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <future>

namespace rq::auth {
namespace {

// Both hashes are of the password "secret".
const std::string kBcrypt = R"("password_hash":"$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW")";
const std::string kYescrypt = R"("password_hash":"$y$j75$abcdefgh$uMUXG79B2cFpoAYyDccUnsaH/aGTyBYMlnQidzyag01")";
const std::string kPlain = R"("password":"secret")";

class Revocation : public ::testing::Test {
 protected:
  void TearDown() override { std::filesystem::remove(path_); }
  void load(const std::string& password, const std::string& permissions) {
    std::ofstream(path_) << R"([{"username":"u",)" << password << R"(,"perms":[)" << permissions << "]}]";
    if (!authority_) authority_ = *Authority::open(path_);
    ASSERT_TRUE(authority_->reload());
  }
  RevocationCheck admit(const std::string& password = "secret", std::string_view needed = "query") {
    std::promise<void> verified;
    authority_->identify("u", password, [&verified](const Result<Caller>&) { verified.set_value(); });
    verified.get_future().wait();
    return revocation_check(*authority_, "u", password, [needed](const Caller& caller) { return caller.may(needed); });
  }

 private:
  const std::string path_ = std::filesystem::temp_directory_path() / ("rq-revocation-" + std::to_string(::getpid()));
  std::unique_ptr<Authority> authority_;
};

TEST_F(Revocation, IsPermanent) {
  load(kPlain, R"("query")");
  const RevocationCheck revoked = admit();
  EXPECT_FALSE(revoked());
  load(kPlain, R"("execute")");
  EXPECT_TRUE(revoked());
  load(kPlain, R"("query")");
  EXPECT_TRUE(revoked());
  EXPECT_FALSE(admit()());
}

TEST_F(Revocation, ARunningQueryEndsWhenItsUserLosesAnyTable) {
  for (const std::string wider : {R"("read@main:cards")", R"("query")"}) {
    load(kPlain, R"("read@main:orders")");
    const RevocationCheck revoked = admit("secret", kRead);
    EXPECT_FALSE(revoked());
    load(kPlain, R"("read@main:orders",)" + wider);
    EXPECT_FALSE(revoked());
    load(kPlain, R"("read@main:orders")");
    EXPECT_TRUE(revoked()) << wider;
  }
}

TEST_F(Revocation, AVerifiedHashSurvivesOtherChanges) {
  load(kBcrypt, R"("query","load")");
  const RevocationCheck revoked = admit();
  load(kBcrypt, R"("all")");
  EXPECT_FALSE(revoked());
}

TEST_F(Revocation, RotationRevokesOnlyTheRemovedPassword) {
  const std::string fresh = R"("password_hash":"$2b$04$abcdefghijklmnopqrstuurTZKnsCpdhPMNWlRdPk3q0UABjRqRLq")";
  for (const std::string& old : {kPlain, kBcrypt}) {
    load(old, R"("query")");
    const RevocationCheck old_revoked = admit();
    load(fresh + R"(,"secondary_)" + old.substr(1), R"("query")");
    const RevocationCheck fresh_revoked = admit("pw-bcrypt");
    EXPECT_FALSE(old_revoked());
    load(fresh, R"("query")");
    EXPECT_TRUE(old_revoked());
    EXPECT_FALSE(fresh_revoked());
  }
}

TEST_F(Revocation, AnotherHashCountsAsAnotherPassword) {
  load(kBcrypt, R"("query")");
  const RevocationCheck revoked = admit();
  load(kYescrypt, R"("query")");
  EXPECT_TRUE(revoked());
}

}  // namespace
}  // namespace rq::auth

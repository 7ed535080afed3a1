#include "auth/authority.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <future>
#include <thread>

#include "auth/sessions.h"

namespace rq::auth {
namespace {

// bcrypt of "secret".
constexpr const char* kHashed =
    R"([{"username":"h","password_hash":"$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW",)"
    R"("perms":["query"]}])";

class AuthorityTest : public ::testing::Test {
 protected:
  void SetUp() override { std::filesystem::create_directories(dir_); }
  void TearDown() override { std::filesystem::remove_all(dir_); }
  void write(std::string_view text) { std::ofstream(path_) << text; }
  void open(std::string_view text) {
    write(text);
    auto made = Authority::open(path_);
    ASSERT_TRUE(made) << made.error().text();
    authority_ = *std::move(made);
  }
  Caller wait(const std::string& user, const std::string& password) {
    std::promise<Caller> promise;
    authority_->identify(user, password, [&](Result<Caller> caller) { promise.set_value(*std::move(caller)); });
    return promise.get_future().get();
  }
  const std::filesystem::path dir_ = std::filesystem::temp_directory_path() / ("rq-auth-" + std::to_string(::getpid()));
  const std::string path_ = (dir_ / "auth.json").string();
  std::unique_ptr<Authority> authority_;
};

TEST_F(AuthorityTest, KnowsPlainPasswordsAtOnce) {
  open(R"([{"username":"u","password":"p","perms":["query"]},{"username":"*","perms":["ready"]}])");
  EXPECT_TRUE(authority_->identify("u", "p")->may("query"));
  EXPECT_FALSE(authority_->identify("u", "p")->may("execute"));
  EXPECT_FALSE(authority_->identify("u", "wrong")->may("query"));
  EXPECT_FALSE(authority_->identify("u", "")->may("query"));
  EXPECT_FALSE(authority_->identify("nobody", "p")->may("query"));
  EXPECT_FALSE(authority_->identify("", "")->may("query"));
  EXPECT_TRUE(authority_->identify("u", "wrong")->may("ready"));  // everybody may, whatever was sent
  EXPECT_TRUE(authority_->anybody().may("ready"));
  EXPECT_EQ(authority_->password_of("u"), "p");
  EXPECT_EQ(authority_->password_of("nobody"), "");
}

TEST_F(AuthorityTest, ALoginThatOverlapsAReloadIsJudgedByTheNewFile) {
  const SystemClock clock;
  for (const std::string password : {"p", "changed"}) {
    open(R"([{"username":"u","password":"p"}])");
    Sessions& sessions = Sessions::of(*authority_);
    bool reloaded = false;
    sessions.allow(clock, [&, test = std::this_thread::get_id()] {
      if (std::this_thread::get_id() != test && !std::exchange(reloaded, true)) {  // the key is being derived
        write(R"([{"username":"u","perms":["query"],"password":")" + password + "\"}]");
        EXPECT_TRUE(authority_->reload());
      }
      return 7;
    });
    std::promise<Result<std::string>> done;
    sessions.open("u", "p", std::chrono::seconds(60), [&](const Result<std::string>& token) { done.set_value(token); });
    const Result<std::string> token = done.get_future().get();
    EXPECT_EQ(token && wait("u", *token).may("query"), password == "p");
    authority_.reset();
  }
}

TEST_F(AuthorityTest, ALoginAfterAReloadDoesNotFailWhileTheOldKeyIsBeingDerived) {
  const SystemClock clock;
  open(R"([{"username":"u","password":"p"}])");
  Sessions& sessions = Sessions::of(*authority_);
  bool reloaded = false;
  std::promise<Result<std::string>> done;
  const auto logged_in = [&](const Result<std::string>& token) { done.set_value(token); };
  sessions.allow(clock, [&, test = std::this_thread::get_id()] {
    if (std::this_thread::get_id() != test && !std::exchange(reloaded, true)) {
      write(R"([{"username":"u","password":"changed"}])");
      EXPECT_TRUE(authority_->reload());
      sessions.open("u", "changed", std::chrono::seconds(60), logged_in);
    }
    return 7;
  });
  sessions.open("u", "p", std::chrono::seconds(60), [](const Result<std::string>& token) { EXPECT_FALSE(token); });
  EXPECT_TRUE(done.get_future().get());
  authority_.reset();
}

TEST_F(AuthorityTest, ALoginDoesNotFailWhileTheClusterGetsItsSecret) {
  const SystemClock clock;
  open(R"([{"username":"u","password":"p"}])");
  Sessions& sessions = Sessions::of(*authority_);
  std::atomic<std::uint64_t> key = 7;
  sessions.allow(clock, [&, test = std::this_thread::get_id()] {
    return std::this_thread::get_id() == test ? key.load() : key.exchange(8);
  });
  std::promise<Result<std::string>> done;
  sessions.open("u", "p", std::chrono::seconds(60), [&](const Result<std::string>& token) { done.set_value(token); });
  const Result<std::string> token = done.get_future().get();
  ASSERT_TRUE(token) << token.error().text();
  EXPECT_EQ(wait("u", *token).name(), "u");
  authority_.reset();
}

TEST_F(AuthorityTest, ComputesAHashOnceAndRemembersBothAnswers) {
  open(kHashed);
  EXPECT_FALSE(authority_->identify("h", "secret"));
  EXPECT_TRUE(wait("h", "secret").may("query"));
  EXPECT_TRUE(authority_->identify("h", "secret")->may("query"));
  EXPECT_FALSE(authority_->identify("h", "wrong"));
  EXPECT_FALSE(wait("h", "wrong").may("query"));
  EXPECT_FALSE(authority_->identify("h", "wrong")->may("query"));
  EXPECT_TRUE(authority_->identify("h", "secret")->may("query"));
  EXPECT_EQ(authority_->password_of("h"), "");
}

// Every combination of the four keys: absent, empty or set. A hash replaces the plain text of its own password only.
TEST_F(AuthorityTest, AcceptsExactlyThePrimaryAndTheSecondaryPassword) {
  struct Key {
    std::string name, value, password;
  };
  const std::array<Key, 4> keys = {
      {{"password", "one", "one"},
       {"password_hash", "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW", "secret"},
       {"secondary_password", "two", "two"},
       {"secondary_password_hash", "$2b$04$abcdefghijklmnopqrstuurTZKnsCpdhPMNWlRdPk3q0UABjRqRLq", "pw-bcrypt"}}};
  open("[]");
  for (int combination = 0; combination < 81; ++combination) {
    std::string file = R"([{"username":"u","perms":["query"])";
    std::array<std::optional<std::string>, 2> valid;
    if (combination == 1) valid[0] = "";  // only "password":""
    int digits = combination;
    for (std::size_t i = 0; i < keys.size(); ++i, digits /= 3) {
      if (digits % 3 != 0) file += ",\"" + keys[i].name + "\":\"" + (digits % 3 == 2 ? keys[i].value : "") + "\"";
      if (digits % 3 == 2) valid[i / 2] = keys[i].password;
    }
    write(file + "}]");
    ASSERT_TRUE(authority_->reload());
    for (const std::string& password : {keys[0].password, keys[1].password, keys[1].value, keys[2].password,
                                        keys[3].password, keys[3].value, std::string()}) {
      const bool expected = valid[0] == password || valid[1] == password;
      EXPECT_EQ(wait("u", password).may("query"), expected) << file << " " << password;
      const std::optional<Caller> remembered = authority_->identify("u", password);
      EXPECT_TRUE(remembered && remembered->may("query") == expected) << file << " " << password;
    }
  }
}

TEST_F(AuthorityTest, BoundsWhatWaits) {
  open(kHashed);
  std::atomic<int> busy = 0, answered = 0;
  for (int i = 0; i < 500; ++i)
    authority_->identify("h", "wrong" + std::to_string(i), [&](const Result<Caller>& caller) {
      if (!caller)
        busy += caller.error().code == Errc::Busy ? 1 : 0;
      else
        EXPECT_FALSE(caller->may("query"));
      ++answered;
    });
  authority_->stop();
  EXPECT_EQ(answered, 500);
  EXPECT_GT(busy, 0);
}

TEST_F(AuthorityTest, LoadsAChangedFileAndKeepsTheOldOneIfItIsWrong) {
  open(R"([{"username":"u","password":"p","perms":["query"]}])");
  const Caller before = *authority_->identify("u", "p");
  write(R"([{"username":"u","password":"longer","perms":["execute"]}])");
  authority_->reload_if_changed();
  EXPECT_FALSE(authority_->identify("u", "p")->may("query"));
  EXPECT_TRUE(authority_->identify("u", "longer")->may("execute"));
  EXPECT_TRUE(before.may("query"));  // a request under way goes on
  write("[{");
  authority_->reload_if_changed();
  EXPECT_FALSE(authority_->reload());
  EXPECT_TRUE(authority_->identify("u", "longer")->may("execute"));
  std::filesystem::remove(path_);
  authority_->reload_if_changed();
  EXPECT_TRUE(authority_->identify("u", "longer")->may("execute"));
  write(kHashed);
  authority_->reload_if_changed();
  EXPECT_FALSE(authority_->identify("u", "longer")->may("execute"));
  EXPECT_TRUE(wait("h", "secret").may("query"));
  write(R"([])");
  EXPECT_TRUE(authority_->reload());
  EXPECT_FALSE(authority_->identify("h", "secret")->may("query"));  // what was remembered is forgotten
}

TEST_F(AuthorityTest, SaysWhyThereIsNoFile) {
  EXPECT_EQ(Authority::open(path_).error().text(), "open " + path_ + ": no such file or directory");
}

}  // namespace
}  // namespace rq::auth

#include "auth/authority.h"

#include <openssl/rand.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <deque>
#include <fstream>
#include <map>
#include <mutex>
#include <set>
#include <vector>

#include "auth/sessions.h"
#include "auth/sha256.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/loop.h"

namespace rq::auth {
namespace {

constexpr std::size_t kFileBytesMax = 64u << 20;
constexpr std::size_t kJobsMax = 64;       // different questions that wait
constexpr std::size_t kWaitersMax = 4096;  // callers with the same question
constexpr std::size_t kWrongRemembered = 4096;
constexpr std::size_t kWarningsMax = 100;   // logged for one load of the file
constexpr std::size_t kEndedMax = 100'000;  // each took a right password and a log-out

constexpr auto kLookEvery = std::chrono::seconds(1);  // whether the file was changed
constexpr auto kLogSecondaryEvery = std::chrono::minutes(1);  // for each user

using Done = std::function<void(Result<Caller>)>;

struct FileState {
  timespec changed{};
  off_t size = 0;
  ino_t inode = 0;
  bool operator==(const FileState& other) const {
    return changed.tv_sec == other.changed.tv_sec && changed.tv_nsec == other.changed.tv_nsec && size == other.size &&
           inode == other.inode;
  }
};

std::optional<FileState> state_of(const std::string& path) {
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0) return std::nullopt;
  return FileState{facts.st_mtim, facts.st_size, facts.st_ino};
}

struct Loaded {
  std::string text;
  CredentialStore users;
};

Result<Loaded> load(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return fail(Errc::Io, "open " + path + ": " + errno_text(errno));
  std::string text;
  for (char piece[16384]; file.read(piece, sizeof piece) || file.gcount() > 0;) {
    text.append(piece, static_cast<std::size_t>(file.gcount()));
    if (text.size() > kFileBytesMax) return fail(Errc::TooLarge, path + " is larger than 64 MiB");
  }
  if (file.bad()) return fail(Errc::Io, "read " + path + ": " + errno_text(errno));
  RQ_TRY(CredentialStore users, CredentialStore::parse(text));
  const std::vector<std::string>& warnings = users.warnings();
  for (std::size_t i = 0; i < std::min(warnings.size(), kWarningsMax); ++i)
    log::warn("auth", path + ": " + warnings[i]);
  if (warnings.size() > kWarningsMax)
    log::warn("auth", path + ": " + std::to_string(warnings.size() - kWarningsMax) + " more warnings are not shown");
  return Loaded{std::move(text), std::move(users)};
}

std::int64_t wall_ms() { return unix_ms(SystemClock().wall()); }

// A session is signed for this, so it ends with the token that the user logged in with.
std::string session_subject(std::string_view username, const Token* token) {
  return token == nullptr ? std::string(username) : std::string(username) + '\0' + token->id();
}

const Token* find_token(const User& user, std::string_view secret) {
  if (user.tokens.empty()) return nullptr;
  const auto found = std::ranges::find(user.tokens, token_hash(secret), &Token::hash);
  return found == user.tokens.end() || found->expired(wall_ms()) ? nullptr : &*found;
}

// Each layer identifies a request again, so repetitions within a second skip the shared mutex.
void note_use(ReplicatedUsers& users, const Token& token) {
  thread_local std::string last_hash;
  thread_local std::int64_t last_second = 0;
  const std::int64_t now_ms = wall_ms();
  if (std::exchange(last_second, now_ms / 1000) == now_ms / 1000 && last_hash == token.hash) return;
  last_hash = token.hash;
  users.note_use(token.id(), now_ms);
}

void warn_of_ignored_passwords(const CredentialStore& before, const CredentialStore& file, const Access& access) {
  const CredentialStore merged = file.with(access, 0);
  for (const auto& [name, user] : file.users()) {
    const User *const earlier = before.find(name), *const valid = merged.find(name);
    const bool is_new = earlier == nullptr || earlier->passwords != user.passwords;
    if (is_new && (valid == nullptr || valid->passwords.empty()))
      log::warn("auth",
                "ignored a new password in the users file, because the cluster has dropped this user or "
                "accepts only its tokens; use another name, user=" +
                    name);
  }
}

class FileAuthority final : public Authority, public Sessions {
 public:
  FileAuthority(std::string path, std::optional<FileState> seen, Loaded loaded)
      : path_(std::move(path)), seen_(seen), text_(std::move(loaded.text)),
        file_(std::make_shared<const CredentialStore>(std::move(loaded.users))) {
    merge();
    RQ_ASSERT(RAND_bytes(key_.data(), static_cast<int>(key_.size())) == 1);
    loop_.wake_within(kLookEvery);
  }
  ~FileAuthority() override { stop(); }

  Caller anybody() const override { return {current(), nullptr}; }
  std::optional<Caller> identify(std::string_view username, std::string_view password) override;
  void identify(const std::string& username, const std::string& password, Done done) override;
  std::string password_of(std::string_view username) const override {
    const auto store = file();
    const User* user = store->find(username);
    return user == nullptr ? std::string() : user->passwords.front().text;
  }
  ReplicatedUsers& replicated() override { return replicated_; }
  std::shared_ptr<const CredentialStore> file() const override {
    const std::lock_guard lock(mutex_);
    return file_;
  }
  bool has_had_table_grants() const override { return had_table_grants_; }
  bool reload() override;
  void reload_if_changed() override;
  void stop() override;

  // Sessions
  void allow(const Clock& clock, std::function<std::uint64_t()> cluster_key) override {
    clock_ = &clock;
    cluster_key_ = std::move(cluster_key);
  }
  void open(const std::string& username, std::string_view before, std::chrono::seconds time,
            std::function<void(Result<std::string>)> done) override;
  bool end(std::string_view username, std::string_view token, std::chrono::seconds time) override;
  std::vector<EndedSession> ended() const override;
  bool learn(const std::vector<EndedSession>& ended) override;
  void who(const std::string& username, const std::string& password,
           std::function<void(Result<std::optional<User>>)> done) override;
  User everybody() const override {
    const auto store = current();
    const User* const user = store->everybody();
    return user == nullptr ? User() : *user;
  }

 private:
  struct Match {
    std::shared_ptr<const CredentialStore> store;
    const User* user = nullptr;  // null: nobody that it knows
    const Token* token = nullptr;
  };
  struct Job {
    std::shared_ptr<const CredentialStore> store;
    const User* user = nullptr;
    std::string password;
    std::vector<Done> waiters;
  };
  struct Signing {  // of one state of the file in one cluster
    std::shared_ptr<const CredentialStore> store;
    std::uint64_t cluster_key = 0;
    SessionKey key;
  };
  std::optional<Match> match(std::string_view username, std::string_view password);
  Match match_session(const Signing& signing, std::string_view username, std::string_view session) const;
  void merge();  // with mutex_ held
  void merge_if_outdated();
  std::int64_t unix_seconds() const {
    return std::chrono::duration_cast<std::chrono::seconds>(clock_->wall().time_since_epoch()).count();
  }
  bool has_sessions() const { return clock_ != nullptr && cluster_key_() != 0; }
  std::shared_ptr<const Signing> signing() const;
  void wait_for_key(std::function<void()> then);
  void derive_key(std::unique_lock<std::mutex>& lock);
  std::shared_ptr<const CredentialStore> current() const {
    const std::lock_guard lock(mutex_);
    return store_;
  }
  Match accept(std::shared_ptr<const CredentialStore> store, const User& user, const Password& matched);
  Digest digest(std::string_view text, std::string_view password) const;
  Digest question_of(const User& user, std::string_view password) const;
  bool is_verified(const std::string& hash, std::string_view password) const;
  void forget_removed_hashes();  // with mutex_ held
  Pause pass();
  void check_password(std::unique_lock<std::mutex>& lock);

  const std::string path_;
  const Clock* clock_ = nullptr;  // null: no sessions
  std::function<std::uint64_t()> cluster_key_;
  Digest key_{};  // of the digests: they mean nothing outside of this process
  ReplicatedUsers replicated_{[this] { merge_if_outdated(); }};
  std::atomic<bool> had_table_grants_{false};
  mutable std::mutex mutex_;             // guards all below
  std::optional<FileState> seen_;
  std::string text_;  // of the file
  std::shared_ptr<const CredentialStore> file_, store_;  // the second also has the cluster's users
  std::uint64_t merged_version_ = 0;
  std::int64_t next_expiry_ms_ = INT64_MAX;  // of the tokens in store_
  std::map<std::string, Digest, std::less<>> right_;  // by hash: of the password that matched it last
  std::set<Digest> wrong_;                            // questions whose password matched none of the hashes
  std::map<std::string, std::chrono::steady_clock::time_point> log_secondary_after_;  // by user
  std::map<Digest, Job> jobs_;
  std::deque<Digest> order_;
  std::shared_ptr<const Signing> signing_;       // of the last state that somebody asked for
  std::map<std::string, std::int64_t, std::less<>> ended_;  // until when they have to be remembered, by id
  std::vector<std::function<void()>> want_key_;  // called when there is one, or at the stop
  bool stopping_ = false;
  SteadyTime next_look_ = std::chrono::steady_clock::now() + kLookEvery;
  Loop loop_{{"auth"}, [this] { return pass(); }};
};

void FileAuthority::merge() {
  const ReplicatedUsers::Version version = replicated_.current();
  store_ = version.number == 0 ? file_
                               : std::make_shared<const CredentialStore>(file_->with(*version.access, wall_ms()));
  merged_version_ = version.number;
  next_expiry_ms_ = INT64_MAX;
  for (const auto& [name, user] : store_->users()) {
    if (has_table_grants(user.permissions)) had_table_grants_ = true;
    for (const Token& token : user.tokens)
      if (token.expires_ms != 0) next_expiry_ms_ = std::min(next_expiry_ms_, token.expires_ms);
  }
}

// An expiry replaces the store too, which is what open work looks for (revocation.h).
void FileAuthority::merge_if_outdated() {
  const std::lock_guard lock(mutex_);
  if (replicated_.current().number != merged_version_ || wall_ms() >= next_expiry_ms_) merge();
}

FileAuthority::Match FileAuthority::match_session(const Signing& signing, std::string_view username,
                                                  std::string_view session) const {
  std::unique_lock lock(mutex_);
  const auto store = store_;
  const User* const user = store->find(username);
  if (user == nullptr || signing.store != file_ || ended_.contains(id_of_session(session))) return {store};
  lock.unlock();
  const auto signed_for = [&](const Token* token) {
    return signing.key.is_good(session, session_subject(username, token), clock_->wall());
  };
  if (!user->passwords.empty() && signed_for(nullptr)) return {store, user};
  for (const Token& token : user->tokens)
    if (!token.expired(wall_ms()) && signed_for(&token)) return {store, user, &token};
  return {store};
}

// A digest is only compared and never revealed, so nobody can extend one. HMAC would protect against only that.
Digest FileAuthority::digest(std::string_view text, std::string_view password) const {
  return sha256({bytes_of(key_), text, std::string_view("\0", 1), password});
}

// Covers all of the user's passwords: a password that was wrong may be right after a second one was added.
Digest FileAuthority::question_of(const User& user, std::string_view password) const {
  std::string text;
  for (const Password& valid : user.passwords) text += valid.hash + ' ';
  return digest(text + '\0' + user.name, password);
}

// The log shows the operator whether the secondary password can be removed.
FileAuthority::Match FileAuthority::accept(std::shared_ptr<const CredentialStore> store, const User& user,
                                           const Password& matched) {
  if (&matched != &user.passwords.front()) {
    const auto now = std::chrono::steady_clock::now();
    std::unique_lock lock(mutex_);
    if (auto& after = log_secondary_after_[user.name]; now >= after) {
      after = now + kLogSecondaryEvery;
      lock.unlock();
      log::info("auth", "a client used the secondary password, user=" + user.name);
    }
  }
  return Match{std::move(store), &user};
}

std::optional<Caller> FileAuthority::identify(std::string_view username, std::string_view password) {
  const std::optional<Match> found = match(username, password);
  if (found && found->token != nullptr) note_use(replicated_, *found->token);
  return found ? std::optional(Caller(found->store, found->user, found->token)) : std::nullopt;
}

// nullopt: it takes the thread.
std::optional<FileAuthority::Match> FileAuthority::match(std::string_view username, std::string_view password) {
  const auto store = current();
  if (username.empty()) return Match{store};
  const User* user = store->find(username);
  if (const Token* token = user == nullptr ? nullptr : find_token(*user, password)) return Match{store, user, token};
  if (replicated_.may_lack(password)) return std::nullopt;
  if (user == nullptr) {
    (void)equal_in_constant_time(password, "\x01");  // takes as long as for a user who exists
    return Match{store};
  }
  const bool is_token = is_session(password) && has_sessions();
  if (is_token) {
    const auto signing = this->signing();
    if (!signing) return std::nullopt;
    if (Match found = match_session(*signing, username, password); found.user != nullptr) return found;
  }
  bool has_hash = false;
  for (const Password& valid : user->passwords) {
    has_hash |= !valid.hash.empty();
    if (valid.hash.empty() ? equal_in_constant_time(password, valid.text) : is_verified(valid.hash, password))
      return accept(store, *user, valid);
  }
  if (!has_hash || is_token) return Match{store};  // no hash is computed for an expired token
  const Digest question = question_of(*user, password);
  const std::lock_guard lock(mutex_);
  return wrong_.contains(question) ? std::optional(Match{store}) : std::nullopt;
}

bool FileAuthority::is_verified(const std::string& hash, std::string_view password) const {
  const Digest given = digest(hash, password);
  const std::lock_guard lock(mutex_);
  const auto right = right_.find(hash);
  return right != right_.end() && right->second == given;
}

void FileAuthority::identify(const std::string& username, const std::string& password, Done done) {
  if (std::optional<Caller> caller = identify(username, password)) return done(*std::move(caller));
  if (replicated_.may_lack(password))
    return done(fail_without_effect(Errc::Busy, "this node does not have the newest users yet; retry, or use another"));
  if (is_session(password) && has_sessions())
    return wait_for_key([this, username, password, done = std::move(done)] {
      std::optional<Caller> caller = identify(username, password);
      caller ? done(*std::move(caller)) : done(fail(Errc::Busy, "the users file was just reloaded; retry"));
    });
  {
    const std::lock_guard lock(mutex_);
    const User* user = store_->find(username);
    if (!stopping_ && user != nullptr) {
      const Digest question = question_of(*user, password);
      const auto same = jobs_.find(question);
      if (same != jobs_.end() ? same->second.waiters.size() < kWaitersMax : jobs_.size() < kJobsMax) {
        if (same == jobs_.end()) order_.push_back(question);
        Job& job = jobs_[question];
        if (same == jobs_.end()) job = {.store = store_, .user = user, .password = password};
        job.waiters.push_back(std::move(done));
        return loop_.wake();
      }
    }
  }
  done(fail(Errc::Busy, "too many passwords are being checked"));
}

std::shared_ptr<const FileAuthority::Signing> FileAuthority::signing() const {
  const std::uint64_t cluster_key = cluster_key_();
  const std::lock_guard lock(mutex_);
  return signing_ && signing_->store == file_ && signing_->cluster_key == cluster_key ? signing_ : nullptr;
}

void FileAuthority::wait_for_key(std::function<void()> then) {
  {
    const std::lock_guard lock(mutex_);
    if (!stopping_ && want_key_.size() < kWaitersMax) {
      want_key_.push_back(std::move(then));
      return loop_.wake();
    }
  }
  then();  // finds none
}

void FileAuthority::derive_key(std::unique_lock<std::mutex>& lock) {
  const auto store = file_;
  const std::string text = text_;
  lock.unlock();
  const std::uint64_t cluster_key = cluster_key_();
  const auto made = std::make_shared<const Signing>(Signing{store, cluster_key, SessionKey::derive(text, cluster_key)});
  lock.lock();
  if (store != file_) return;  // the file was reloaded meanwhile: the waiters need the next key
  signing_ = made;
  const auto waiters = std::exchange(want_key_, {});
  lock.unlock();
  for (const auto& waiter : waiters) (void)contained("auth", waiter);
  lock.lock();
}

void FileAuthority::open(const std::string& username, std::string_view before, std::chrono::seconds time,
                         std::function<void(Result<std::string>)> done) {
  std::string id(id_of_session(before));
  if (id.empty()) id = hex_text(SystemRng().next());
  const std::uint64_t key = has_sessions() ? cluster_key_() : 0;
  const auto answer = [=, this, password = std::string(before), checked = current(), done = std::move(done)] {
    const auto signing = has_sessions() ? this->signing() : nullptr;
    // The file was reloaded meanwhile, and the password may have changed. Or a new cluster has got its secret.
    if (current() != checked || (key != 0 && key != cluster_key_()))
      return who(username, password, [=, this](const Result<std::optional<User>>& user) {
        if (!user || !*user) return done(fail(Errc::Busy, "the users file was just reloaded; retry"));
        open(username, password, time, done);
      });
    if (!signing)
      return done(fail(Errc::Busy, "cannot log in: this node has not joined a cluster or is stopping; retry"));
    const Match found = match(username, password).value_or(Match());
    if (found.user == nullptr && (is_session(password) || version_of_token(password) != 0))
      return done(fail(Errc::Busy, "the users were just changed; retry"));
    done(signing->key.token(session_subject(username, found.token), id, clock_->wall() + time));
  };
  has_sessions() && !signing() ? wait_for_key(answer) : answer();
}

bool FileAuthority::end(std::string_view username, std::string_view token, std::chrono::seconds time) {
  const auto signing = has_sessions() ? this->signing() : nullptr;
  if (!signing || match_session(*signing, username, token).user == nullptr) return false;
  return learn({{std::string(id_of_session(token)), unix_seconds() + time.count()}});
}

std::vector<EndedSession> FileAuthority::ended() const {
  const std::lock_guard lock(mutex_);
  std::vector<EndedSession> out;
  for (const auto& [id, until] : ended_) out.push_back({id, until});
  return out;
}

bool FileAuthority::learn(const std::vector<EndedSession>& ended) {
  if (clock_ == nullptr) return false;
  const std::int64_t now = unix_seconds();
  const std::lock_guard lock(mutex_);
  std::erase_if(ended_, [now](const auto& one) { return one.second < now; });
  bool news = false;
  for (const EndedSession& one : ended)
    if (one.until >= now && ended_.size() < kEndedMax) news |= ended_.emplace(one.id, one.until).second;
  return news;
}

void FileAuthority::who(const std::string& username, const std::string& password,
                        std::function<void(Result<std::optional<User>>)> done) {
  identify(username, password, [this, username, password, done = std::move(done)](const Result<Caller>& caller) {
    if (!caller) return done(fail(caller.error()));
    const std::optional<Match> found = match(username, password);  // its hash is known now
    if (!found) return done(fail(Errc::Busy, "the users file was just reloaded; retry"));
    done(found->user == nullptr ? std::nullopt : std::optional(*found->user));
  });
}

Pause FileAuthority::pass() {
  // The file comes first: a steady flow of passwords to check must not delay a revocation.
  if (std::chrono::steady_clock::now() >= next_look_) {
    reload_if_changed();
    merge_if_outdated();
    next_look_ = std::chrono::steady_clock::now() + kLookEvery;
  }
  std::unique_lock lock(mutex_);
  if (want_key_.empty() && order_.empty()) return next_look_ - std::chrono::steady_clock::now();
  want_key_.empty() ? check_password(lock) : derive_key(lock);
  return Pause::zero();
}

void FileAuthority::check_password(std::unique_lock<std::mutex>& lock) {
  const Digest question = order_.front();
  order_.pop_front();
  const auto store = jobs_.at(question).store;
  const User* user = jobs_.at(question).user;
  const std::string password = jobs_.at(question).password;
  lock.unlock();
  const Password* right = nullptr;
  const bool known = contained("auth", [&] {
    for (const Password& valid : user->passwords)
      if (right == nullptr && valid.matches(password)) right = &valid;
  });
  lock.lock();
  std::vector<Done> waiters = std::move(jobs_.at(question).waiters);
  jobs_.erase(question);
  if (wrong_.size() >= kWrongRemembered) wrong_.clear();
  if (right != nullptr && !right->hash.empty())
    right_[right->hash] = digest(right->hash, password);
  else if (right == nullptr && known)
    wrong_.insert(question);
  lock.unlock();
  const Match found = right == nullptr ? Match{store} : accept(store, *user, *right);
  for (Done& done : waiters)
    (void)contained("auth", [&] {
      known ? done(Caller(found.store, found.user))
            : done(fail(Errc::Busy, "the password could not be checked; retry"));
    });
}

void FileAuthority::forget_removed_hashes() {
  decltype(right_) kept;
  for (const auto& [name, user] : store_->users())
    for (const Password& valid : user.passwords) kept.insert(right_.extract(valid.hash));
  right_ = std::move(kept);
}

bool FileAuthority::reload() {
  const std::optional<FileState> seen = state_of(path_);
  Result<Loaded> fresh = load(path_);
  const std::lock_guard lock(mutex_);
  seen_ = seen;
  if (!fresh) {
    log::error("rqlited", "failed to reload credentials (" + fresh.error().text() + "), keeping those loaded before");
    return false;
  }
  // What is unchanged stays verified, or its open streams and transactions would be revoked (revocation.h).
  if (fresh->text != text_) {
    warn_of_ignored_passwords(*file_, fresh->users, *replicated_.current().access);
    text_ = std::move(fresh->text);
    file_ = std::make_shared<const CredentialStore>(std::move(fresh->users));
    merge();
  }
  forget_removed_hashes();
  wrong_.clear();
  log_secondary_after_.clear();
  log::info("rqlited", "reloaded credentials from " + path_);
  return true;
}

void FileAuthority::reload_if_changed() {
  const std::optional<FileState> seen = state_of(path_);
  {
    const std::lock_guard lock(mutex_);
    if (seen == seen_) return;
    if (!seen) {  // it may be on its way: between the two steps of a replacement
      seen_ = seen;
      return;
    }
  }
  (void)reload();
}

void FileAuthority::stop() {
  std::map<Digest, Job> left;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  loop_.stop();
  for (const auto& waiter : std::exchange(want_key_, {})) waiter();
  left.swap(jobs_);
  order_.clear();
  for (auto& [question, job] : left)
    for (Done& done : job.waiters) done(fail(Errc::Busy, "node is stopping"));
}

}  // namespace

std::vector<std::string> Caller::tables() const {
  std::vector<std::string> all;
  for (const User* const user : {store_->everybody(), user_})
    if (user != nullptr) std::ranges::move(granted_tables(user->permissions, database_), std::back_inserter(all));
  return all;
}

Sessions& Sessions::of(Authority& authority) {
  auto* const sessions = dynamic_cast<Sessions*>(&authority);
  RQ_ASSERT(sessions != nullptr);
  return *sessions;
}

Result<std::unique_ptr<Authority>> Authority::open(const std::string& path) {
  const std::optional<FileState> seen = state_of(path);
  RQ_TRY(Loaded loaded, load(path));
  return std::unique_ptr<Authority>(std::make_unique<FileAuthority>(path, seen, std::move(loaded)));
}

}  // namespace rq::auth

#include "auth/database_authority.h"

#include <utility>

#include "auth/sessions.h"

namespace rq::auth {
namespace {

class DatabaseAuthority final : public Authority, public Sessions {
 public:
  DatabaseAuthority(Authority& users, std::string database, std::weak_ptr<const void> owner)
      : users_(users), sessions_(Sessions::of(users)), database_(std::move(database)), owner_(std::move(owner)) {}

  [[nodiscard]] Caller anybody() const override { return users_.anybody().in(database_); }
  std::optional<Caller> identify(std::string_view username, std::string_view password) override {
    std::optional<Caller> caller = users_.identify(username, password);
    return caller ? std::optional(std::move(*caller).in(database_)) : std::nullopt;
  }
  void identify(const std::string& username, const std::string& password,
                std::function<void(Result<Caller>)> done) override {
    users_.identify(username, password, [this, owner = owner_.lock(), done = std::move(done)](Result<Caller> caller) {
      if (owner) done(caller ? std::move(*caller).in(database_) : std::move(caller));
    });
  }
  [[nodiscard]] std::string password_of(std::string_view username) const override {
    return users_.password_of(username);
  }
  ReplicatedUsers& replicated() override { return users_.replicated(); }
  [[nodiscard]] std::shared_ptr<const CredentialStore> file() const override { return users_.file(); }
  [[nodiscard]] bool has_had_table_grants() const override { return users_.has_had_table_grants(); }
  bool reload() override { return users_.reload(); }
  void reload_if_changed() override { users_.reload_if_changed(); }
  void stop() override {}

  // A session is valid in all databases, and signed with the key of `main`.
  void allow(const Clock& /*clock*/, std::function<std::uint64_t()> /*cluster_key*/) override {}
  void open(const std::string& username, std::string_view before, std::chrono::seconds time,
            std::function<void(Result<std::string>)> done) override {
    sessions_.open(username, before, time, [owner = owner_.lock(), done = std::move(done)](Result<std::string> token) {
      if (owner) done(std::move(token));
    });
  }
  bool end(std::string_view username, std::string_view token, std::chrono::seconds time) override {
    return sessions_.end(username, token, time);
  }
  [[nodiscard]] std::vector<EndedSession> ended() const override { return sessions_.ended(); }
  bool learn(const std::vector<EndedSession>& ended) override { return sessions_.learn(ended); }
  void who(const std::string& username, const std::string& password,
           std::function<void(Result<std::optional<User>>)> done) override {
    sessions_.who(username, password,
                  [this, owner = owner_.lock(), done = std::move(done)](Result<std::optional<User>> found) {
                    if (!owner) return;
                    std::optional<User>* const user = found ? &*found : nullptr;
                    if (user != nullptr && user->has_value()) *user = scoped(std::move(user->value()));
                    done(std::move(found));
                  });
  }
  [[nodiscard]] User everybody() const override { return scoped(sessions_.everybody()); }

 private:
  [[nodiscard]] User scoped(User user) const {
    user.permissions = permissions_in(user.permissions, database_);
    return user;
  }

  Authority& users_;
  Sessions& sessions_;
  const std::string database_;
  const std::weak_ptr<const void> owner_;
};

}  // namespace

std::unique_ptr<Authority> database_authority(Authority& users, std::string database, std::weak_ptr<const void> owner) {
  return std::make_unique<DatabaseAuthority>(users, std::move(database), std::move(owner));
}

}  // namespace rq::auth

#include "ops/databases_check.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <span>

#include "base/database_name.h"
#include "base/go_text.h"
#include "ops/history_check.h"

namespace rq::ops {
namespace {

using Level = Finding::Level;
using Names = std::set<std::string>;

constexpr std::int64_t kBlockedSeconds = 5;
constexpr std::int64_t kUnrestorableSeconds = 300;

// A part of a JSON document. One that is missing, or has another type than expected, reads as empty.
class Field {
 public:
  explicit Field(const rapidjson::Value* value = nullptr) : value_(value) {}

  Field operator[](const std::string& name) const {
    if (value_ == nullptr || !value_->IsObject()) return Field();
    const auto found = value_->FindMember(name.c_str());
    return Field(found == value_->MemberEnd() ? nullptr : &found->value);
  }
  explicit operator bool() const { return value_ != nullptr; }
  [[nodiscard]] bool is_true() const { return value_ != nullptr && value_->IsTrue(); }
  [[nodiscard]] std::int64_t number() const { return value_ != nullptr && value_->IsInt64() ? value_->GetInt64() : 0; }
  [[nodiscard]] std::string text() const { return value_ != nullptr && value_->IsString() ? value_->GetString() : ""; }
  // The strings of an array, or the keys of an object.
  [[nodiscard]] Names names() const {
    Names out;
    if (value_ != nullptr && value_->IsArray())
      for (const rapidjson::Value& item : value_->GetArray()) out.insert(Field(&item).text());
    if (value_ != nullptr && value_->IsObject())
      for (const auto& member : value_->GetObject()) out.insert(member.name.GetString());
    return out;
  }

 private:
  const rapidjson::Value* value_;
};

std::string joined(const Names& names) {
  std::string out;
  for (const std::string& name : names) out.append(out.empty() ? "" : ", ").append(name);
  return out;
}

bool is_near(std::int64_t used, std::int64_t limit) { return limit > 0 && used >= limit - limit / 10; }

bool has_jobs(const Field& copy) { return copy["auto_backups"] || copy["history"] || copy["cdc"]; }

class DatabasesCheck {
 public:
  explicit DatabasesCheck(const StatusOfPeer& status_of) : status_of_(status_of) {}

  std::vector<Finding> run(const Field& block) {
    Names names = block["by_name"].names();
    names.erase(std::string(kMainDatabase));
    main_has_jobs_ = has_jobs(block["by_name"][std::string(kMainDatabase)]["copy"]);
    std::size_t healthy = 0;
    for (const std::string& name : names) {
      const std::size_t before = findings_.size();
      check(name, block["by_name"][name]);
      const auto is_ok = [](const Finding& finding) { return finding.level == Level::Ok; };
      healthy += std::ranges::all_of(std::span(findings_).subspan(before), is_ok) ? 1U : 0U;
    }
    for (const auto& [node, led] : unchecked_)
      findings_.push_back({.level = Level::Warning,
                           .area = "databases",
                           .text = "the check of backups, archiving and CDC is skipped for " + joined(led) +
                                   ": the status of the leader " + node + " is not readable from here",
                           .advice = "run doctor on " + node,
                           .skipped = true});
    area_ = "databases";
    check_catalog_backups(block["by_name"][std::string(kMainDatabase)]);
    for (const std::string& id : block["unlisted"].names()) findings_.push_back(unlisted_directory("databases/" + id));
    check_limits(block);
    if (healthy > 0)
      add(Level::Ok, std::to_string(healthy) + " of " + std::to_string(names.size()) +
                         " databases besides main are ready and have no findings");
    return std::move(findings_);
  }

 private:
  void add(Level level, std::string text, std::string advice = {}) {
    findings_.push_back({.level = level, .area = area_, .text = std::move(text), .advice = std::move(advice)});
  }

  void check(const std::string& name, const Field& database) {
    area_ = "database " + name;
    check_copy(name, database);
    if (!check_state(name, database["state"].text())) return;
    check_members(name, database);
    check_quota(name, database);
    check_leader_jobs(name, database);
  }

  // Returns whether it is ready.
  bool check_state(const std::string& name, const std::string& state) {
    if (state == "lost")
      add(Level::Bad, "it is lost: no remaining node has a copy",
          "drop it with DELETE /databases/" + name + ", create it again, and load a backup");
    else if (state == "recovering")
      add(Level::Bad, "it is recovering from quorum loss and serves no requests",
          "wait a few seconds; if the state persists, start or remove the nodes that are down, and read the logs");
    else if (state != "ready")
      add(Level::Warning, "its state is " + state,
          "wait a few seconds; if the state persists, start the nodes that are down, and read the log of main's "
          "leader");
    return state == "ready";
  }

  void check_copy(const std::string& name, const Field& database) {
    const Field copy = database["copy"];
    if (copy["quarantined"].is_true())
      add(Level::Bad, "this node's copy is quarantined, because it is corrupt or has diverged",
          "it resynchronizes automatically; GET /d/" + name + "/db/proof shows whether that needs an operator");
    else if (const std::string error = database["error"].text(); !error.empty())
      add(Level::Bad, "this node's copy has failed: " + error,
          "read the lines with database=" + name +
              " in the log; stop the node and run doctor again to check its files");
    if (const std::int64_t seconds = copy["apply_running_seconds"].number(); seconds >= kBlockedSeconds)
      add(Level::Bad, "a write has blocked all others for " + go_duration_text(std::chrono::seconds(seconds)),
          "to stop it, run rqlite -d " + name + ", find its ID with .activity and run .cancel ID; otherwise wait");
  }

  void check_members(const std::string& name, const Field& database) {
    const Names voters = database["voters"].names(), down = database["down"].names();
    const auto live = static_cast<std::size_t>(
        std::ranges::count_if(voters, [&down](const std::string& node) { return !down.contains(node); }));
    const std::size_t quorum = voters.size() / 2 + 1;
    const std::string seen = std::to_string(live) + " of " + std::to_string(voters.size()) + " voters reachable, " +
                             std::to_string(quorum) + " needed";
    const std::string restart = "start " + joined(down) + ", or remove a permanently lost node with .remove ID";
    if (!down.empty() && live < quorum)
      return add(Level::Bad, "no quorum: " + seen,
                 "start " + joined(down) + "; after a permanent loss, run POST /databases/" + name +
                     "/recover, which can lose recent writes");
    if (database["leader"].text().empty())
      return add(Level::Warning, "this node knows no leader",
                 "an election may be in progress: retry in a few seconds, then run doctor on " + joined(voters));
    const std::string move = "from " + joined(voters) + " to " + joined(database["nodes"].names());
    if (database["moving"].is_true() && !down.empty())
      add(Level::Warning, "its move " + move + " may be stuck, because these nodes are down: " + joined(down),
          restart + ", or choose other nodes with PATCH /databases/" + name);
    else if (database["moving"].is_true())
      add(Level::Warning, "it is moving " + move,
          "wait; /d/" + name +
              "/status?key=store.fetches on a new node shows the download, and doctor there any error");
    else if (live < voters.size() && live == quorum)
      add(Level::Warning, seen + ": one more failure causes quorum loss", restart);
  }

  void check_quota(const std::string& name, const Field& database) {
    const std::int64_t bytes = database["bytes"].number(), quota = database["max_bytes"].number();
    if (is_near(bytes, quota))
      add(bytes >= quota ? Level::Bad : Level::Warning,
          "it uses " + friendly_size(static_cast<std::uint64_t>(bytes)) + " of its quota of " +
              friendly_size(static_cast<std::uint64_t>(quota)) + "; writes that would exceed the quota fail",
          "raise max_bytes with PATCH /databases/" + name + ", or delete rows and run VACUUM");
  }

  void check_leader_jobs(const std::string& name, const Field& database) {
    const std::string leader = database["leader"].text();
    const Field own = database["copy"];
    if (leader.empty() || (own ? !has_jobs(own) : !main_has_jobs_)) return;
    const Field copy = own["is_leader"].is_true() ? own : peer(leader)["by_name"][name]["copy"];
    if (!copy) unchecked_[leader].insert(name);
    const auto check_job = [&](const char* key, const std::string& job, const std::string& flag) {
      const std::string error = copy[key]["error"].text();
      if (!error.empty())
        add(Level::Bad, job + " fails on the leader " + leader + ": " + error,
            "check the destination and the credentials of " + flag + "; the leader retries automatically");
      return error.empty();
    };
    check_job("auto_backups", "the automatic backup", "-auto-backup");
    check_job("cdc", "CDC delivery", "-cdc-config");
    const std::int64_t lag = copy["history"]["unrestorable_seconds"].number();
    if (check_job("history", "archiving", "-history") && lag > kUnrestorableSeconds)
      add(Level::Warning,
          "the oldest write that is not restorable is " + go_duration_text(std::chrono::seconds(lag)) + " old",
          "GET /d/" + name + "/db/history shows whether a base backup is being uploaded");
    const auto add_finding = [&](const Finding& found) { add(found.level, found.text, found.advice); };
    if (const std::string damage = copy["history"]["damage"].text(); !damage.empty())
      add_finding(damage_finding(damage));
    if (const Field verify = copy["history"]["verify"])
      add_finding(check_test_restores(
          {verify["error"].text(), verify["last_success_unix"].number(), verify["last_duration_ms"].number()}));
  }

  static std::string catalog_error(const Field& job) {
    if (const Field error = job["catalog_error"]) return error.text();
    // Release 3 has no such field, and marks the error with a prefix.
    constexpr std::string_view kOfCatalog = "catalog: ";
    const std::string error = job["error"].text();
    return error.starts_with(kOfCatalog) ? error.substr(kOfCatalog.size()) : "";
  }

  void check_catalog_backups(const Field& main) {
    const std::string leader = main["leader"].text();
    if (!main_has_jobs_ || leader.empty()) return;
    const bool here = main["copy"]["is_leader"].is_true();
    const Field copy = (here ? main : peer(leader)["by_name"][std::string(kMainDatabase)])["copy"];
    const std::string finding = "the leader " + leader + " cannot save the list of databases: ";
    for (const auto& [key, flag] : {std::pair("auto_backups", "-auto-backup"), std::pair("history", "-history")})
      if (const std::string error = catalog_error(copy[key]); !error.empty())
        add(Level::Bad, finding + error,
            std::string("check that the destination of ") + flag + " allows writes under databases/");
  }

  void check_limits(const Field& block) {
    const auto ratio = [&block](const char* used, const char* limit) {
      return std::to_string(block[used].number()) + " of at most " + std::to_string(block[limit].number());
    };
    if (is_near(block["open"].number(), block["open_max"].number()))
      add(Level::Warning, "this node has " + ratio("open", "open_max") + " databases",
          "raise -databases-open-max, drop unused databases, or add nodes and set replicas with PATCH /databases/NAME");
    if (is_near(block["count"].number(), block["count_max"].number()))
      add(Level::Warning, "the cluster has " + ratio("count", "count_max") + " databases",
          "drop unused databases, or create new ones in another cluster");
  }

  Field peer(const std::string& node) {
    const auto [known, added] = peers_.try_emplace(node);
    if (const std::optional<std::string> json = added ? status_of_(node) : std::nullopt)
      known->second.Parse<rapidjson::kParseIterativeFlag>(json->data(), json->size());
    return Field(&known->second);
  }

  const StatusOfPeer& status_of_;
  bool main_has_jobs_ = false;  // then a database of which this node has no copy probably has them too
  std::map<std::string, rapidjson::Document> peers_;
  std::map<std::string, Names> unchecked_;  // by leader
  std::string area_;
  std::vector<Finding> findings_;
};

}  // namespace

Finding unlisted_directory(const std::string& path) {
  return {.level = Level::Warning,
          .area = "databases",
          .text = "the catalog does not list the database in " + path + ", so it is neither served nor deleted",
          .advice =
              "if this remains when the node has caught up with the cluster, save its db.sqlite and db.sqlite-wal "
              "if you need them, then stop the node and delete the directory"};
}

std::vector<Finding> check_databases(const std::string& json, const StatusOfPeer& status_of) {
  rapidjson::Document document;
  document.Parse<rapidjson::kParseIterativeFlag>(json.data(), json.size());
  const Field block(&document);
  if (block["hidden"].is_true())
    return {{.level = Level::Warning,
             .area = "databases",
             .text = "the check of the databases is skipped: the user's status permission is limited to some of them",
             .advice = "set RQLITE_USER and RQLITE_PASSWORD to a user with the status permission, without @",
             .skipped = true}};
  return DatabasesCheck(status_of).run(block);
}

}  // namespace rq::ops

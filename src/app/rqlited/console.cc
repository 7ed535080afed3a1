// /console/: the page in a browser on which one sees the cluster and works with the data, and the routes that only it
// asks (docs/reference/http.md#console). Also /activity, which shares its RPC and stays when the console is disabled.
//
// Each database has its own instance under /d/NAME/, which knows only that database's node and routes.
#include "app/rqlited/parts.h"
#include "console/assets.h"

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "activity/activity.h"
#include "activity/members.h"
#include "app/rqlited/discovery.h"
#include "app/rqlited/version.h"
#include "auth/sessions.h"
#include "console/check.h"
#include "console/connect_page.h"
#include "console/live.h"
#include "console/logouts.h"
#include "console/plain_page.h"
#include "console/safety.h"
#include "console/settings.h"
#include "console/sign_in.h"
#include "console/support.h"
#include "hosting/databases.h"

namespace rq::app {
namespace {

constexpr std::string_view kPath = "/console/";

// What the consoles of all databases share. That of `main` sets it up before any other database opens.
struct Shared {
  console::LogFeed feed;
  console::SharedLoginTries logins;
  const cluster::View* cluster = nullptr;  // of `main`
  console::Logouts* logouts = nullptr;     // null: there are no users
};

std::vector<std::string> names_of(const hosting::Databases& databases) {
  std::vector<std::string> names{std::string(kMainDatabase)};
  const std::shared_ptr<const hosting::Databases::Snapshot> state = databases.snapshot();
  for (const auto& [name, entry] : state->catalog->databases)
    if (entry.state == catalog::State::Ready) names.push_back(name);
  return names;
}

std::vector<config::GivenSetting> shown_settings(std::vector<config::GivenSetting> given) {
  for (config::GivenSetting& setting : given)
    if (setting.value) setting.value = without_secrets({*setting.value}).front();
  return given;
}

class Console final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("HTTP API and web console");
    flags.boolean("http-no-console", off_, "Disable the web console: / and /console/ return 404");
    flags.boolean("console-read-only", read_only_, "Do not let the web console modify data or the cluster");
  }

  Result<> prepare(io::Disk& disk) override { return disk_ = &disk, Result<>(); }

  std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    auto console = std::make_unique<Console>();
    console->off_ = off_;
    console->read_only_ = read_only_;
    console->node_alive_ms_ = node_alive_ms_;
    console->shared_ = shared_;
    return console;
  }

  void start(const Surroundings& around) override {
    SystemRng rng;
    const bool is_main = around.database.is_main();
    if (is_main) node_alive_ms_ = activity::WorkloadFiles(*disk_, around.options.data_dir).last_mark().value_or(0);
    members_.emplace(around.node);
    recorder_.emplace(around.node, *members_, is_main, node_alive_ms_);
    activity_.emplace(around.node, around.api, *members_, *recorder_, rng);
    if (off_) return recorder_->start([] {});
    if (is_main) {
      shared_ = std::make_shared<Shared>();
      shared_->cluster = &around.node.view();
      console::add_settings(around, *disk_, shown_settings(around.options.given));
    }
    console::add_safety(around);
    console::add_plain_page(around);
    console::add_connect_page(around);
    if (read_only_) around.api.keep_console_read_only();
    around.api.name_cookie_after([view = shared_->cluster] { return view->cluster_id(); });
    auth::Authority* const authority = is_main ? around.api.authority() : nullptr;  // `main` keeps the sessions
    if (authority != nullptr)
      auth::Sessions::of(*authority)
          .allow(around.clock, [&view = around.node.view()] { return view.keys().session_key; });
    live_.emplace(around.node, *members_, around.api, around.server, around.workers, shared_->feed, around.started);
    recorder_->start([this] { live_->note_use(); });
    if (authority != nullptr)
      shared_->logouts = &logouts_.emplace(auth::Sessions::of(*authority), *live_, *disk_, around.workers,
                                           around.options.data_dir + "/console-logouts");
    sign_in_.emplace(console::SignInOptions{.node = around.options.node_id,
                                            .version = std::string(kVersion),
                                            .release = std::string(build_info().release),
                                            .https = !around.options.http_cert.empty(),
                                            .read_only = read_only_,
                                            .databases = [&all = around.databases] { return names_of(all); }},
                     around.api, around.clock, shared_->logouts, shared_->logins);
    activity_->add_console_routes();
    support_.emplace(around.node, around.api, *live_);
    check_.emplace(around.node, around.api, around.workers);
    const auto file = [&api = around.api](http::Call& call) {
      const http::Request& request = call.exchange->request;
      console::AssetAnswer answer = console::answer({.path = std::string_view(call.target.path).substr(kPath.size()),
                                                     .accept_encoding = request.accept_encoding,
                                                     .if_none_match = request.rare().if_none_match});
      api.respond(*call.exchange, answer.status, answer.headers, std::move(answer.body));
    };
    around.api.add({std::string(kPath), http::Match::Prefix, {"GET", "HEAD"}, {}, file, {.typed = false}});
  }

  void put_health(pb::health::Copy& copy) const override {
    if (recorder_) copy.set_lock_holder(recorder_->lock_holder());
  }

  void stop() override {
    if (recorder_) recorder_->stop();
    if (live_) live_->stop();
    if (activity_) activity_->stop();
  }

 private:
  bool off_ = false, read_only_ = false;
  io::Disk* disk_ = nullptr;
  std::int64_t node_alive_ms_ = 0;  // as in activity::Recorder
  std::shared_ptr<Shared> shared_;  // null while the console is disabled
  // Until the end: nodes that ask late still find them.
  std::optional<activity::Members> members_;
  std::optional<console::Live> live_;
  std::optional<console::Logouts> logouts_;
  std::optional<console::SignIn> sign_in_;
  std::optional<activity::Recorder> recorder_;
  std::optional<activity::Activity> activity_;
  std::optional<console::Support> support_;
  std::optional<console::Check> check_;
};

}  // namespace

std::unique_ptr<Part> make_console() { return std::make_unique<Console>(); }

}  // namespace rq::app

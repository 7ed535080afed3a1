// /console/: the page in a browser on which one sees the cluster and works with the data, and the routes that only it
// asks (docs/reference/http.md#console). Also /activity, which shares its RPC and stays when the console is disabled.
#include "console/assets.h"

#include <optional>
#include <string>
#include <string_view>

#include "app/rqlited/console_settings.h"
#include "app/rqlited/part.h"
#include "app/rqlited/plain_page.h"
#include "app/rqlited/version.h"
#include "auth/sessions.h"
#include "console/activity.h"
#include "console/check.h"
#include "console/live.h"
#include "console/logouts.h"
#include "console/members.h"
#include "console/sign_in.h"
#include "console/support.h"

namespace rq::app {
namespace {

constexpr std::string_view kPath = "/console/";

class Console final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("HTTP API and web console");
    flags.boolean("http-no-console", off_, "Disable the web console: / and /console/ return 404");
    flags.boolean("console-read-only", read_only_, "Do not let the web console modify data or the cluster");
  }

  Result<> prepare(io::Disk& disk) override { return disk_ = &disk, Result<>(); }

  void start(const Surroundings& around) override {
    SystemRng rng;
    members_.emplace(around.node);
    activity_.emplace(around.node, around.api, *members_, rng);
    if (off_) return;
    add_console_settings(around, *disk_);
    add_plain_page(around);
    if (read_only_) around.api.keep_console_read_only();
    around.api.name_cookie_after([&view = around.node.view()] { return view.cluster_id(); });
    auth::Authority* const authority = around.api.authority();
    if (authority != nullptr)
      auth::Sessions::of(*authority)
          .allow(around.clock, [&view = around.node.view()] { return view.keys().session_key; });
    live_.emplace(around.node, *members_, around.api, around.server, around.workers, around.started);
    if (authority != nullptr)
      logouts_.emplace(auth::Sessions::of(*authority), *live_, *disk_, around.workers,
                       around.options.data_dir + "/console-logouts");
    sign_in_.emplace(console::SignInOptions{.node = around.options.node_id,
                                            .version = std::string(kVersion),
                                            .https = !around.options.http_cert.empty(),
                                            .read_only = read_only_},
                     around.api, around.clock, logouts_ ? &*logouts_ : nullptr);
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

  void stop() override {
    if (live_) live_->stop();
    if (activity_) activity_->stop();
  }

 private:
  bool off_ = false, read_only_ = false;
  io::Disk* disk_ = nullptr;
  // Until the end: nodes that ask late still find them.
  std::optional<console::Members> members_;
  std::optional<console::Live> live_;
  std::optional<console::Logouts> logouts_;
  std::optional<console::SignIn> sign_in_;
  std::optional<console::Activity> activity_;
  std::optional<console::Support> support_;
  std::optional<console::Check> check_;
};

}  // namespace

std::unique_ptr<Part> make_console() { return std::make_unique<Console>(); }

}  // namespace rq::app

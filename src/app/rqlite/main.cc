// rqlite: the shell. Reads the command line, connects, and hands the input over.
#include <langinfo.h>
#include <unistd.h>

#include <clocale>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <vector>

#include "app/rqlite/password.h"
#include "app/rqlite/profile.h"
#include "app/rqlite/token.h"
#include "app/rqlited/version.h"
#include "base/log.h"
#include "base/strings.h"
#include "connect/profile.h"
#include "shell/client.h"
#include "shell/files.h"
#include "shell/interrupt.h"
#include "shell/open_client.h"
#include "shell/options.h"
#include "shell/script.h"
#include "shell/session.h"

namespace {

using namespace rq;
using namespace rq::shell;
using app::environment;

constexpr int kUsageError = 2;
constexpr std::size_t kHistoryLines = 1000;

// Connections fail, files are missing: the reason goes where scripts of rqlite v10 look for it.
int refuse(const Error& error, Style style) {
  std::FILE* to = style == Style::Script ? stderr : stdout;
  const bool color = ::isatty(::fileno(to)) == 1;
  std::fputs(((color ? "\x1b[31mERR!\x1b[0m " : "ERR! ") + error.text() + "\n").c_str(), to);
  return kUsageError;
}

std::string user_of(const Options& options) { return options.user.empty() ? environment("RQLITE_USER") : options.user; }

// The value of the Authorization header; empty: none.
Result<std::string> authorization(const Options& options) {
  std::string user = user_of(options);
  if (user.empty()) return std::string();
  if (user.find(':') == std::string::npos) {
    RQ_TRY(const std::string password, app::password_of(user));
    user += ":" + password;
  }
  return web::basic_authorization(user);
}

Result<std::vector<web::Endpoint>> hosts_of(const Options& options) {
  if (options.scheme != "http" && options.scheme != "https")
    return fail(Errc::BadRequest, "unsupported protocol scheme \"" + options.scheme + "\"");
  const bool tls = options.scheme == "https";
  std::string host = options.host;
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  std::vector<web::Endpoint> hosts{{tls, {host, static_cast<std::uint16_t>(options.port)}}};
  for (const std::string_view entry : list_items(options.alternatives, " \t")) {
    RQ_TRY(hosts.emplace_back(), parse_host(entry, tls, 4001));
  }
  return hosts;
}

Style style_of(const Options& options) {
  if (!options.scripts.empty() || options.quiet || options.dry_run) return Style::Script;
  return ::isatty(0) == 1 ? Style::Interactive : Style::Piped;
}

Result<Session::Settings> settings_of(const Options& options, Style style) {
  Session::Settings settings{.style = style,
                             .color = ::isatty(1) == 1,
                             .has_user = !user_of(options).empty(),
                             .bail = options.bail,
                             .require_semicolons = options.require_semicolons,
                             .timer = options.timer,
                             .encoding = options.encoding};
  std::error_code ignored;
  if (!options.ca_cert.empty()) settings.ca_file = std::filesystem::absolute(options.ca_cert, ignored).string();
  if (options.profile) settings.profile.directory = app::profile_directory(*options.profile);
  if (options.profile) settings.profile.text = app::profile_text(options, settings.profile.directory);
  if (!options.mode.empty()) {
    const auto mode = mode_of(options.mode);
    if (!mode) return fail(Errc::BadRequest, "invalid mode '" + options.mode + "'. Use " + mode_choices());
    settings.render.mode = *mode;
  }
  if (!options.consistency.empty()) {
    settings.consistency = options.consistency;
    settings.consistency_given = true;
  }
  return settings;
}

void run_start_file(Session& session) {
  const std::string home = environment("HOME"), path = home + "/.rqliterc";
  if (!home.empty() && ::access(path.c_str(), F_OK) == 0) run_file(session, path, {});
}

// Lines of a program or of a person whose terminal can't edit.
void run_standard_input(Session& session, const std::string& encoding, bool prompts) {
  const auto input = TextInput::open("-", {.encoding = encoding, .lines_may_end_with_cr = false});
  if (!input) return session.error(input.error());
  run_lines(session, **input, prompts);
}

std::size_t history_lines() {
  const std::string value = environment("RQLITE_HISTFILESIZE");
  if (value.empty()) return kHistoryLines;
  char* end = nullptr;
  const long long size = std::strtoll(value.c_str(), &end, 10);
  if (end == value.c_str() || *end != '\0') return kHistoryLines;
  return size <= 0 ? 0 : static_cast<std::size_t>(size);
}

// Piped input behaves as with rqlite v10's shell. A server that is not rqlite++ gets exactly its requests, and a user
// who may not use /db/request gets its 401, although a session would run some statements. It has no table grants.
bool pipes_into_session(const web::Response& status, Client& client) {
  if (status.status == 200) client.recognize_server(Json::parse(status.body).value_or(Json()));
  if (client.is_v10()) return false;
  const auto empty = client.send({.method = "POST", .target = "db/request", .body = "[]", .repeatable = true});
  return !empty || empty->status != 401 || empty->header("X-Rqlite-Cause") == "table-grants";
}

// The first request: is anyone there, and which version. Its status doesn't matter.
Result<> greet(Session& session, Client& client) {
  RQ_TRY(const web::Response status, client.send({.method = "GET", .target = "status"}));
  if (session.style() == Style::Piped && !pipes_into_session(status, client)) session.assume_no_sessions();
  const std::string version(status.header("X-Rqlite-Version"));
  session.print("Welcome to the rqlite CLI.\nEnter \".help\" for usage hints.\nConnected to " + client.current().url() +
                " running version " + (version.empty() ? "unknown" : version) + "\n");
  return {};
}

int run(const Options& options) {
  const Style style = style_of(options);
  const auto hosts = hosts_of(options);
  if (!hosts) return refuse(hosts.error(), style);
  const auto header = authorization(options);
  if (!header) return refuse(header.error(), style);
  const auto open_http = [&] {
    return open_client({.tls = {.cert_file = options.client_cert,
                                .key_file = options.client_key,
                                .ca_file = options.ca_cert,
                                .verify_server = !options.insecure},
                        .authorization = *header,
                        .proxy_of = [](const web::Endpoint& to) {
                          return proxy_url(to.tls, to.address.host, to.address.port, environment);
                        }});
  };
  const auto http = open_http();
  if (!http) return refuse(http.error(), style);
  Client client(**http, {.hosts = *hosts,
                         .prefix = options.prefix,
                         .timeout = options.http_timeout,
                         .log =
                             [](const std::string& text) {
                               wipe_progress();
                               log::write(log::Level::Info, "client", text);
                             },
                         .interactive = style == Style::Interactive,
                         .open_another = open_http});
  const auto settings = settings_of(options, style);
  if (!settings) return refuse(settings.error(), style);
  Session session(client, *settings);
  if (!options.output.empty())
    if (auto set = session.set_output(options.output); !set) return refuse(set.error(), style);
  const Result<> selected = options.database ? session.use_database(*options.database)
                                             : session.check_unused_names(options.ignored, environment("RQLITE_HOST"));
  if (!selected) return refuse(selected.error(), style);
  for (const std::string& word : options.ignored)
    std::fputs(("rqlite: '" + word + "' was ignored; use -e to run SQL\n").c_str(), stderr);

  if (style == Style::Script) {
    run_scripts(session, options);
    session.leave();
    return session.exit_code();
  }
  if (auto greeted = greet(session, client); !greeted) return refuse(greeted.error(), style);
  if (style == Style::Piped) {
    run_standard_input(session, options.encoding, ::isatty(1) != 1);
  } else {
    session.learn_default_database();
    run_start_file(session);
    session.resume_input();
    if (options.database && client.database() != *options.database)  // the flag overrides a .use in that file
      if (auto used = session.use_database(*options.database); !used) return refuse(used.error(), style);
    const std::string home = environment("HOME");
    History history(home.empty() ? "" : home + "/.rqlite_history", history_lines());
    if (::isatty(1) == 1)
      run_interactive(session, history, environment("TERM"));
    else
      run_standard_input(session, {}, true);
  }
  session.leave();
  session.print("bye~\n");
  return 0;
}

// Flags override the profile.
Result<Options> read_options(const std::vector<std::string>& arguments) {
  RQ_TRY(Options given, parse_options(arguments));
  if (const std::string url = environment("RQLITE_HOST"); !given.profile && connect::is_driver_url(url)) {
    RQ_TRY(connect::Profile named, connect::read_profile(url));
    const std::string database = environment("RQLITE_DATABASE");
    if (!given.database && !database.empty() && !named["database"].empty() && named["database"] != database)
      return fail(Errc::BadRequest, "RQLITE_DATABASE and RQLITE_HOST name different databases; unset one, or use -D");
    given.profile = url;
  }
  if (!given.profile) return given;
  RQ_TRY(std::vector<std::string> all, app::profile_arguments(*given.profile, given));
  all.insert(all.end(), arguments.begin(), arguments.end());
  return parse_options(all);
}

// libedit and the widths of characters follow the locale; texts are UTF-8 whatever the user's says.
void use_utf8() {
  if (std::setlocale(LC_CTYPE, "") == nullptr || std::strcmp(::nl_langinfo(CODESET), "UTF-8") != 0)
    std::setlocale(LC_CTYPE, "C.UTF-8");
}

}  // namespace

int main(int argc, char** argv) {
  use_utf8();
  if (argc > 1 && std::string_view(argv[1]) == "token") return app::run_token({argv + 2, argv + argc});
  if (argc == 2 && std::string_view(argv[1]) == "help") return std::fputs(short_usage_text().c_str(), stdout), 0;
  auto options = read_options({argv + 1, argv + argc});
  if (!options) {
    std::fputs(("ERR! " + options.error().text() + "\n").c_str(), stderr);
    return kUsageError;
  }
  if (options->help) {
    std::fputs(usage_text(::isatty(1) == 1).c_str(), stdout);
    return 0;
  }
  if (options->version) {
    const app::BuildInfo& build = app::build_info();
    std::fputs((std::string("Version ") + app::kVersion + ", commit " + std::string(build.commit) + ", built on " +
                std::string(build.date) + "\n")
                   .c_str(),
               stdout);
    return 0;
  }
  Result<> applied = apply_database_variables(environment("RQLITE_DATABASE"), environment("RQLITE_HOST"), *options);
  if (const char* host = std::getenv("RQLITE_HOST"); applied && host != nullptr && !options->host_given)
    applied = apply_host_variable(host, *options);
  if (!applied) {
    std::fputs((applied.error().text() + "\n").c_str(), stderr);
    return kUsageError;
  }
  const int exit_code = run(*options);
  if (style_of(*options) != Style::Interactive) exit_if_interrupted();
  return exit_code;
}

// .watch: shows changes as they come, from one host after another.
#include <algorithm>
#include <ctime>

#include "base/backoff.h"
#include "base/letters.h"
#include "base/strings.h"
#include "shell/change_text.h"
#include "shell/effect.h"
#include "shell/period.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

constexpr std::chrono::seconds kFirstPause{1}, kLongestPause{15};

std::string local_time(const Json& milliseconds) {
  return local_time_text(std::strtoll(milliseconds.text().c_str(), nullptr, 10) / 1000, "%H:%M:%S");
}

// "a b", "a,b", "a, b"
std::vector<std::string> tables_in(std::string argument) {
  std::replace(argument.begin(), argument.end(), ',', ' ');
  return argument_words(argument);
}

bool is_known(const Schema& schema, const std::string& table) {
  return std::ranges::any_of(schema.columns, [&](const auto& known) { return equal_but_case(known.first, table); });
}

}  // namespace

void Session::run_watch(const std::string& argument) {
  const std::vector<std::string> tables = tables_in(argument);
  for (const std::string& table : tables)
    if (!is_known(schema(), table)) note("there is no table " + table + " yet");
  const std::string target = "db/changes?tables=" + query_escaped(joined(tables, ","));
  if (tables.size() > 1) {  // the headers of the stream itself are available only when it has ended
    const auto head = client_.send({.target = target, .only_head = true});
    if (!head && head.error().code == Errc::Canceled) return print("\n");
    if (head && !head->header("X-Rqlite-Warning").empty()) note(head->header("X-Rqlite-Warning"));
  }

  const bool as_json = settings_.render.mode == Mode::Json;
  const bool once = std::exchange(once_, false);  // all that comes now is one result
  std::string line, last;
  const web::BodySink show = [&](std::string_view piece, std::uint64_t) -> Result<> {
    std::string text;
    for (std::size_t end; (end = piece.find('\n')) != piece.npos; piece.remove_prefix(end + 1)) {
      line += piece.substr(0, end);
      RQ_TRY(const Json element, Json::parse(line));
      const bool first = last.empty();  // it tells where the stream begins
      if (first && settings_.style == Style::Interactive) print("Watching for changes. Press Ctrl-C to stop.\n");
      if (element.has("id")) last = element["id"].text();
      // Without `seq` it says only that the connection lives.
      if (!first && element.has("seq"))
        text += as_json ? line + "\n" : change_text(element, local_time(element["commit_timestamp"]));
      line.clear();
    }
    line += piece;
    if (!text.empty()) put(text);
    return {};
  };

  for (Backoff pauses(kFirstPause, kLongestPause);;) {
    web::Request request{.target = target};
    request.headers.emplace_back("Accept", "application/x-ndjson");
    if (!last.empty()) request.headers.emplace_back("Last-Event-ID", last);
    const std::string before = last;
    line.clear();
    const auto response = client_.send(std::move(request), Client::Patience::Listening, show);
    if (!response && response.error().code == Errc::Canceled) {
      print("\n");  // the terminal shows ^C
      break;
    }
    const bool may_come_back = response ? response->status == 200 || response->status == 503
                                        : is_server_gone(response.error());
    if (last.empty() || !may_come_back) {
      if (response)
        error(response->status == 401 ? unauthorized() : status_problem(*response, StatusForm::Colon), 2);
      else
        error(response.error());
      break;
    }
    if (last != before) pauses.reset();
    if (!client_.pause(std::chrono::duration_cast<std::chrono::milliseconds>(pauses.next()))) {
      print("\n");
      break;
    }
  }
  if (once) static_cast<void>(set_output(""));
}

}  // namespace rq::shell

#include "console/support.h"

#include <array>
#include <memory>
#include <mutex>
#include <utility>

#include "base/go_text.h"
#include "console/zip.h"

namespace rq::console {
namespace {

struct Page {
  const char *target, *name;
};
constexpr std::array<Page, 3> kPages = {
    {{"/status?pretty", "status.json"}, {"/debug/vars", "vars.json"}, {"/metrics", "metrics.txt"}}};

// Names of nodes become folders.
std::string folder_of(const std::string& node) {
  std::string out;
  for (const char c : node) out += c == '/' || c == '\\' || static_cast<unsigned char>(c) < 0x20 ? '_' : c;
  return out == "." || out == ".." || out.empty() ? "node" : out;
}

// /debug/vars begins with the words of the command line, a line of its own.
std::string without_command_line(std::string text) {
  const std::size_t begin = text.find("\"cmdline\"");
  const std::size_t end = begin == std::string::npos ? begin : text.find('\n', begin);
  if (end != std::string::npos) text.erase(begin, end + 1 - begin);
  return text;
}

std::string events_text(const pb::LookResponse& said) {
  std::string out;
  for (const pb::Event& event : said.events())
    out += rfc3339_text(WallTime(std::chrono::milliseconds(event.wall_ms()))) + " " + event.kind() + ": " +
           event.text() + "\n";
  return out;
}

}  // namespace

Support::Support(database::Node& node, http::Api& api, Live& live) : node_(node), api_(api), live_(live) {
  live.tell_later([this](const pb::LookRequest& request, std::function<void(std::vector<pb::File>)> done) {
    if (!request.support()) return done({});
    collect(std::move(done));
  });
  api.add({"/console/api/support", http::Match::Exact, {"GET"}, {"ui", "status"}, [this](http::Call& call) {
             show(call);
           }, {.downloads = true}});
}

void Support::collect(std::function<void(std::vector<pb::File>)> done) const {
  struct Collected {
    std::mutex mutex;  // guards the others
    std::vector<pb::File> files;
    std::size_t waiting = kPages.size();
    std::function<void(std::vector<pb::File>)> done;
  };
  const auto all = std::make_shared<Collected>();
  all->done = std::move(done);
  for (const Page& page : kPages)
    api_.show(page.target, [all, name = std::string(page.name)](int status, std::string body) {
      pb::File file;
      file.set_name(name);
      file.set_content(status == 200 ? without_command_line(std::move(body)) : "answer " + std::to_string(status));
      {
        const std::lock_guard lock(all->mutex);
        if (status != 404) all->files.push_back(std::move(file));  // not every database has every page
        if (--all->waiting > 0) return;
      }
      all->done(std::move(all->files));
    });
}

void Support::show(http::Call& call) {
  pb::LookRequest request;
  request.set_support(true);
  request.set_events(true);
  request.set_samples(Live::kSamples);
  live_.ask_all_for(call, request, [this](http::Exchange& exchange, std::vector<Answer> answers) {
    const WallTime now = node_.clock().wall();
    Zip zip(now);
    std::string nodes;
    for (const Answer& answer : answers) {
      const std::string folder = folder_of(answer.member.node_id) + "/";
      nodes += answer.member.node_id + " " + answer.member.raft_addr + (answer.voter ? " voter" : " read replica") +
               (answer.said ? " version " + answer.said->version() : ": " + answer.said.error().text()) + "\n";
      if (!answer.said) continue;
      for (const pb::File& file : answer.said->files()) zip.add(folder + file.name(), file.content());
      zip.add(folder + "events.txt", events_text(*answer.said));
    }
    zip.add("nodes.txt", nodes);
    std::string history = "{\"states\":[";
    append_history(history, answers, unix_ms(now));
    zip.add("history.json", history + "]}\n");
    const std::string day = rfc3339_text(now).substr(0, 10);
    api_.respond(exchange, 200, "Content-Type: application/zip\r\n", zip.take(),
                 "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
                 "Content-Disposition: attachment; filename=\"rqlite-support-" +
                     day + ".zip\"\r\n");
  });
}

}  // namespace rq::console

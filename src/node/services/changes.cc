// GET /db/changes: tells whoever listens which rows change (docs/develop/changes.md). Flag -watch: the cluster keeps
// what changed, so that there is something to tell.
//
// A listener who names an index gets what is behind it. What this node hasn't applied yet it waits for, if the leader
// has it; else that index is of another history.
#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json_writer.h"
#include "base/letters.h"
#include "base/memory_budget.h"
#include "base/strings.h"
#include "changes/feed.h"
#include "http/api_answers.h"
#include "services/change_source.h"
#include "services/services.h"
#include "store/store.h"

namespace rq::services {
namespace {

constexpr auto kAskLeader = std::chrono::seconds(2), kAskOthers = std::chrono::seconds(12);
constexpr Index kEmptyDatabase{1};
constexpr std::string_view kStops = "this node is stopping";
constexpr std::string_view kEvents = "Content-Type: text/event-stream; charset=utf-8\r\n";
constexpr std::string_view kLines = "Content-Type: application/x-ndjson; charset=utf-8\r\n";
// The second is for nginx, which would hold the events back until it has many.
constexpr std::string_view kUnbuffered = "Cache-Control: no-store\r\nX-Accel-Buffering: no\r\n";

// "a, B" is {"a", "b"}.
std::vector<std::string> names_in(std::string_view list) {
  std::vector<std::string> out;
  for (const std::string_view name : list_items(list, " ")) out.push_back(lower_case(name));
  std::ranges::sort(out);
  out.erase(std::ranges::unique(out).begin(), out.end());
  return out;
}

// Whoever takes anything gets events. `format`: for those who can't set a header.
bool wants_lines(std::string_view accept, std::string_view format) {
  if (lower_case(format) == "json") return true;
  const std::string types = lower_case(accept);
  const auto named = [&](std::string_view type) { return types.find(type) != std::string::npos; };
  return !named("text/event-stream") && named("json");
}

// Whether the leader has applied an index: a read that waits for it there.
class Question final : public session::SqlCall {
 public:
  Question(Index index, const http::Call& call, std::function<void(const std::optional<Error>&)> done)
      : exchange_(call.exchange), done_(std::move(done)) {
    request.set_kind(pb::Request::QUERY);
    request.set_level(pb::Request::WEAK);
    request.add_statements()->set_sql("SELECT 1");
    routing = {.timeout = kAskLeader, .credentials = call.credentials};
    options = {.min_index = index, .min_index_timeout = kAskLeader};
    net_thread = call.exchange->net_thread;
  }
  void done(session::SqlReply&& reply) override { done_(reply.failure); }
  bool canceled() const override { return exchange_->client_gone(); }

 private:
  const std::shared_ptr<http::Exchange> exchange_;
  const std::function<void(const std::optional<Error>&)> done_;
};

// Where a client wants to go on. An id is an index, and which history of the log it is of, if there is more than one.
struct Place {
  std::string text;
  Index index;
  bool returns = false;  // a browser, by itself: it can't read refusals
  std::string warning;   // about the first selected table that is not captured
  journal::Stamp stamp = journal::Stamp::None;
};

class Changes final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("Change data capture");
    flags.boolean("watch", watch_,
                  "Enable the change stream at GET /db/changes, which retains up to 1 GiB of row changes. "
                  "Setting it on one voting node is sufficient");
  }
  std::unique_ptr<Part> for_database(const DatabaseInfo&) const override {
    auto part = std::make_unique<Changes>();
    part->watch_ = watch_;
    return part;
  }
  bool wants_changes() const override { return watch_; }

  void start(const Surroundings& around) override {
    around_.emplace(around);
    around.api.add({"/db/changes", http::Match::Exact, {"GET"}, {"query"}, [this](http::Call& call) { listen(call); },
                    {.downloads = true}});
  }

  void status(JsonTree& tree) const override {
    const std::shared_ptr<changes::Feed> feed = open_feed();
    if (!feed) return;
    const changes::Feed::Facts facts = feed->facts();
    JsonTree& own = tree["changes"];
    own["listeners"] = facts.listeners;
    own["sent_bytes"] = facts.sent_bytes;
    own["cut_off"] = facts.cut_off;
    own["resets"] = facts.resets;
  }

  void stop() override {
    std::shared_ptr<changes::Feed> feed;
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
      feed = feed_;
      for (const auto& reader : looking_)
        if (const auto running = reader.lock()) running->cancel();
    }
    if (feed) feed->stop();
  }

 private:
  std::shared_ptr<changes::Feed> open_feed() const {
    const std::lock_guard lock(mutex_);
    return feed_;
  }
  std::shared_ptr<changes::Feed> feed_of(journal::Journal& journal);
  std::optional<std::uint32_t> history() const {
    const store::Store* const store = around_->node.store_if_open();
    return store == nullptr ? std::nullopt : public_history(*store);
  }

  void refuse(const http::Call& call, int status, std::string_view text) const {
    around_->api.respond_error(*call.exchange, status, text);
  }
  // Something that passes: a browser that comes back gets an end that makes it try again; it wouldn't after an error.
  void put_off(const http::Call& call, const Place& place, std::string_view why) const {
    if (!place.returns || wants_lines(call.exchange->request.accept, call.target.parameters.fmt))
      return refuse(call, 503, why);
    around_->api.respond(*call.exchange, 200, kEvents, "retry: 1000\n\n", kUnbuffered);
  }
  void listen(http::Call& call);
  void check_tables(const http::Call& call, const Place& place, const journal::Held& held);
  void find_start(const http::Call& call, const Place& place, const journal::Held& held);
  void begin(const http::Call& call, const Place& place);
  void look_elsewhere(const http::Call& call, const Place& place);
  void missing(const http::Call& call, const Place& place, Index after, const std::string& why);
  void answer(const http::Call& call, const Place& place, Index after, std::string reset);

  bool watch_ = false;
  std::optional<Surroundings> around_;
  mutable std::mutex mutex_;  // guards all below
  std::shared_ptr<changes::Feed> feed_;
  std::vector<std::weak_ptr<journal::Reader>> looking_;
  bool stopping_ = false;
};

std::shared_ptr<changes::Feed> Changes::feed_of(journal::Journal& journal) {
  const std::lock_guard lock(mutex_);
  if (feed_ || stopping_) return stopping_ ? nullptr : feed_;
  const store::Store* const store = around_->node.store_if_open();
  if (store == nullptr) return nullptr;
  changes::FeedOptions options{.history = history().value_or(0),
                               .retractions = [store] { return store->integrity().retractions(); }};
  for (std::size_t* bytes : {&options.round_bytes, &options.kept_bytes}) *bytes = process_budget().scaled(*bytes, 32);
  options.own_bytes = process_budget().scaled(options.own_bytes, 16);
  return feed_ = std::make_shared<changes::Feed>(journal, around_->clock, std::move(options));
}

void Changes::listen(http::Call& call) {
  const std::optional<std::string>& last = call.exchange->request.last_event_id;
  Place place{.text = call.target.parameters.since};
  if (last && !last->empty()) place = {.text = *last, .returns = true};
  if (!place.text.empty()) {
    const std::string_view name = place.returns ? http::kLastEventId : "since";
    const std::size_t dash = std::min(place.text.find('-'), place.text.size());
    const Result<Index> index = http::parse_index(name, std::string_view(place.text).substr(0, dash));
    const Result<Index> suffix = dash == place.text.size() ? Index{}
                                                           : http::parse_index(name, place.text.substr(dash + 1));
    if (!index || !suffix) return refuse(call, 400, std::string(name) + " is not a valid index");
    place.index = *index;
    place.stamp = static_cast<journal::Stamp>(suffix->value >> 32);
  }
  const journal::Journal* const journal = around_->node.journal();
  if (journal == nullptr) return put_off(call, place, "store not open");
  const journal::Held held = journal->held();
  if (!held.on)
    return put_off(call, place,
                   watch_ ? "the change stream is not enabled yet: the leader is about to enable it; retry later"
                          : "changes are not kept: start a voting node with -watch");
  if (!history()) return put_off(call, place, "this node has not joined a cluster yet");
  if (const store::Store* const store = around_->node.store_if_open(); store && store->integrity().quarantined())
    return put_off(call, place, "this node is quarantined; use another node, or retry after it has resynchronized");
  check_tables(call, place, held);
}

// `held` is older than the schema that is checked, so the stream reports a table that becomes uncaptured later.
void Changes::check_tables(const http::Call& call, const Place& place, const journal::Held& held) {
  const std::vector<std::string> names = names_in(call.target.parameters.tables);
  store::Store* const store = around_->node.store_if_open();
  if (names.empty() || store == nullptr) return find_start(call, place, held);
  find_uncaptured_tables(*store, [this, call, place, held, names](const UncapturedTables& tables) {
    if (!tables) return put_off(call, place, tables.error().text());
    Place checked = place;
    std::size_t captured = names.size();
    for (const sql::UncapturedTable& table : *tables) {
      if (!std::ranges::binary_search(names, lower_case(table.name))) continue;
      if (--captured == 0) return refuse(call, 400, table.explanation());  // the stream could never have a row
      if (checked.warning.empty()) checked.warning = table.explanation();
    }
    find_start(call, checked, held);
  });
}

void Changes::find_start(const http::Call& call, const Place& place, const journal::Held& held) {
  if (place.text.empty()) return answer(call, place, held.newest, "the stream begins here");
  const std::string index = std::to_string(place.index.value);
  const bool recovered = around_->node.view().history() != 0;
  // `since` can be the raft_index of a write, which names no history. Index 0 is the same in all of them.
  const bool bare_index = place.text == index && !recovered && (!place.returns || !place.index);
  if (bare_index || place.text == index + changes::id_suffix(history().value_or(0), place.stamp))
    return begin(call, place);
  missing(call, place, held.after,
          "id " + place.text +
              (recovered ? " is from before the cluster was recovered, or from another cluster"
                         : " is from another history: this cluster did not issue it"));
}

void Changes::begin(const http::Call& call, const Place& place) {
  const journal::Held held = around_->node.journal()->held();
  if (place.index < held.after && !place.returns) return look_elsewhere(call, place);
  if (place.index <= held.newest) return answer(call, place, place.index, {});
  around_->node.sql(std::make_shared<Question>(
      place.index, call, [this, call, place, after = held.after](const std::optional<Error>& failure) {
        if (!failure) return answer(call, place, place.index, {});
        if (failure->cause == Cause::IndexNotReached)
          return missing(
              call, place, after,
              "index " + place.text + " has not been written yet, or belongs to another history of the database");
        put_off(call, place, failure->text());
      }));
}

// What this node doesn't hold another one may: the first piece tells.
void Changes::look_elsewhere(const http::Call& call, const Place& place) {
  const std::shared_ptr<journal::Reader> reader = around_->node.journal()->read(place.index);
  {
    const std::lock_guard lock(mutex_);
    if (stopping_) return refuse(call, 503, kStops);
    std::erase_if(looking_, [](const auto& other) { return other.expired(); });
    looking_.push_back(reader);
  }
  const bool posted = around_->workers.post([this, call, place, reader] {
    const Result<journal::Piece> piece = reader->next(kAskOthers);
    if (!piece && piece.error().code == Errc::Canceled) return refuse(call, 503, kStops);
    if (!piece && piece.error().code != Errc::DeadlineExceeded)
      return missing(call, place, around_->node.journal()->held().after, piece.error().text());
    if (piece && piece->missing) return missing(call, place, piece->index, piece->reset);
    answer(call, place, place.index, {});
  });
  if (!posted) refuse(call, 503, "this node is too busy; retry later");
}

// Held is what is behind `after`.
void Changes::missing(const http::Call& call, const Place& place, Index after, const std::string& why) {
  const Index newest = around_->node.journal()->held().newest;
  if (place.returns) return answer(call, place, newest, why);
  JsonObject body;
  body.text("error", why).number("first_index", after.value + 1).number("last_index", newest.value);
  around_->api.respond(*call.exchange, 410, http::kJson, body.json() + "\n");
}

void Changes::answer(const http::Call& call, const Place& place, Index after, std::string reset) {
  const std::shared_ptr<changes::Feed> feed = feed_of(*around_->node.journal());
  if (!feed) return refuse(call, 503, kStops);
  std::shared_ptr<void> seat = feed->take_seat();
  if (!seat) return refuse(call, 503, "too many listen to changes here");
  changes::Listener listener{.wish = {.lines = wants_lines(call.exchange->request.accept, call.target.parameters.fmt),
                                      .tables = names_in(call.target.parameters.tables)},
                             .after = after,
                             .reset = std::move(reset)};
  // A bare `since` can be a raft_index, which no stream has issued.
  const bool from_id = place.returns || place.text.find('-') != std::string::npos;
  if (from_id && listener.reset.empty() && after > kEmptyDatabase) listener.stamp = place.stamp;
  const std::string_view type = listener.wish.lines ? kLines : kEvents;
  std::string headers(kUnbuffered);
  if (!place.warning.empty()) headers += "X-Rqlite-Warning: " + http::header_value(place.warning) + "\r\n";
  around_->api.respond_head(*call.exchange, type, headers,
                            [feed, listener = std::move(listener), seat](std::unique_ptr<http::Outlet> outlet) mutable {
                              feed->add(std::move(outlet), std::move(listener), seat);
                            });
}

}  // namespace

std::unique_ptr<Part> make_changes() { return std::make_unique<Changes>(); }

}  // namespace rq::services

#include "upgrade/upgrade.h"

#include <algorithm>

#include "base/contain.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "cluster/peer_call.h"
#include "database/image_server.h"
#include "import/placement.h"
#include "import/snapshots.h"
#include "ledger/recovery.h"
#include "upgrade/copy.h"
#include "upgrade/wire.h"

namespace rq::upgrade {
namespace {

using transport::CallType;

constexpr auto kLook = std::chrono::milliseconds(50);
constexpr auto kAskEvery = std::chrono::milliseconds(250);  // who answers
constexpr auto kAskSilent = std::chrono::seconds(1);
constexpr auto kAskTime = std::chrono::seconds(1);
constexpr auto kLookUpEvery = std::chrono::seconds(1);
constexpr auto kLookUpTime = std::chrono::seconds(5);
constexpr auto kTellFirst = std::chrono::seconds(2);
constexpr auto kTellEvery = std::chrono::seconds(10);
constexpr auto kCopyAgain = std::chrono::seconds(5);
constexpr auto kImportAgain = std::chrono::seconds(30);  // after an error that may pass

std::string megabytes(std::uint64_t bytes) { return std::to_string(bytes >> 20); }

// For people, in few words: why a node doesn't answer.
std::string silence_text(const Error& error) {
  switch (error.code) {
    case Errc::Closed:
      return "connection closed; rqlite may still be running there";
    case Errc::Timeout:
      return "no response";
    case Errc::NotOpen:
      return "it is starting";
    case Errc::Unsupported:
      return "it runs a version that does not support in-place upgrades";
    case Errc::Unauthorized:
      return "it rejects this node's credentials; check -join-as";
    default:
      break;
  }
  const std::string text = error.text();  // dial tcp ADDRESS: connect: connection refused
  const std::size_t at = text.rfind(": ");
  return at == std::string::npos ? text : text.substr(at + 2);
}

}  // namespace

Result<std::unique_ptr<Upgrade>> Upgrade::open(Options options, const import::Survey& survey, io::Disk& disk,
                                               transport::Transport& transport, cluster::PeerDoor& door, Clock& clock,
                                               Rng& rng, Metrics& metrics) {
  RQ_CHECK(import::check_set_aside(disk, options.dir));
  RQ_TRY(std::optional<StoredCopy> stored, read_copy(disk, options.dir));
  Directory directory{.self = options.self,
                      .at = {survey.last_term, survey.last_index},
                      .servers = survey.servers,
                      .named = survey.named,
                      .copy = std::nullopt,
                      .copied_at = {}};
  if (stored) {
    RQ_CHECK(disk.sync_dir(options.dir));  // the process that wrote it may have died before its name was durable
    directory.copy = std::move(stored->claim);
    directory.copied_at = stored->copied_at;
  }
  std::unique_ptr<Upgrade> upgrade(
      new Upgrade(std::move(options), std::move(directory), disk, transport, clock, rng, metrics));
  if (upgrade->rules_.copy_is_void()) {
    upgrade->say(
        "discarding the database copy for the new cluster: rqlite has run here since it was made, or the list of "
        "voters has changed");
    RQ_CHECK(import::discard_copy(disk, upgrade->options_.dir));
  }
  upgrade->add_calls(door);
  return upgrade;
}

Upgrade::Upgrade(Options options, Directory directory, io::Disk& disk, transport::Transport& transport, Clock& clock,
                 Rng& rng, Metrics& metrics)
    : options_(std::move(options)), at_(directory.at), disk_(disk), transport_(transport), clock_(clock),
      metrics_(metrics), rules_(std::move(directory), rng.next() | 1, rng), tell_again_(clock.now() + kTellFirst) {}

Upgrade::~Upgrade() {
  over_ = true;
  resolver_.stop();
  fetch_.reset();
  stop_import();
  importer_.stop();
  readers_.stop();
}

// ---- what others ask

void Upgrade::add_calls(cluster::PeerDoor& door) {
  door.add<pb::FormRequest>({.type = CallType::Form,
                             .counter = nullptr,
                             .may = cluster::needs("join"),
                             .serve = [this](pb::FormRequest& message, const cluster::PeerDoor::Responder& responder) {
                               const Result<Answer> sender = answer_of(message.sender());
                               if (!sender) return responder->reply(fail(sender.error()));
                               const SteadyTime now = clock_.now();
                               pb::NodeState out;
                               {
                                 const std::lock_guard lock(mutex_);
                                 rules_.heard(now, *sender);
                                 if (const Result<Claim> claim = claim_of(message.offer())) rules_.offered(now, *claim);
                                 fill(out, rules_.answer(now));
                               }
                               changed_.notify_all();
                               responder->reply(out.SerializeAsString());
                             }});
  door.add<pb::ReadCopyRequest>(
      {.type = CallType::ReadCopy,
       .counter = nullptr,
       .may = cluster::needs("join"),
       .serve = [this](pb::ReadCopyRequest& message, cluster::PeerDoor::Responder responder) {
         const auto request = std::make_shared<pb::ReadCopyRequest>(std::move(message));
         if (!readers_.post([this, request, responder] { responder->reply(piece(*request)); }))
           responder->reply(fail(Errc::Busy, "too many concurrent requests for the database copy"));
       }});
}

Result<std::string> Upgrade::piece(const pb::ReadCopyRequest& request) const {
  if (request.size() == 0 || request.size() > database::kImagePieceBytes)
    return fail(Errc::BadRequest, "the chunk size must be between 1 byte and 1 MiB");
  RQ_TRY(const std::optional<StoredCopy> copy, read_copy(disk_, options_.dir));
  if (!copy || copy->claim.cluster_id != request.cluster_id())
    return fail(Errc::NotFound, "this node does not have the requested database copy");
  const ledger::Paths paths = ledger::paths_in(import::copy_in(options_.dir));
  RQ_TRY(const auto file, disk_.open(request.ledger() ? paths.ledger : paths.database, io::OpenMode::ReadOnly));
  RQ_TRY(std::string bytes, file->read_at(request.offset(), request.size()));
  return database::packed_piece(std::move(bytes), request.offset(), request.zstd());
}

// ---- asking others

// Pods get new addresses, and names may be slow.
void Upgrade::look_up_names() {
  if (!options_.names) return;
  {
    const std::lock_guard lock(mutex_);
    if (names_.under_way || clock_.now() < names_.again) return;
    names_.under_way = true;
  }
  resolver_.post([this] {
    const auto found = options_.names->look_up(
        {.deadline = clock_.now() + kLookUpTime, .canceled = [this] { return over_.load(); }});
    const std::lock_guard lock(mutex_);
    names_ = {.again = clock_.now() + kLookUpEvery, .under_way = false};
    if (found) named_ = *found;
  });
}

void Upgrade::ask_others() {
  const SteadyTime now = clock_.now();
  std::vector<std::string> due;
  pb::FormRequest message;
  {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> addresses = named_;
    for (std::string& addr : rules_.addresses()) addresses.push_back(std::move(addr));
    for (const std::string& addr : addresses) {
      Asked& asked = asked_[addr];
      if (asked.under_way || now < asked.again || addr == options_.self.raft_addr) continue;
      asked.under_way = true;
      due.push_back(addr);
    }
    std::erase_if(asked_, [&](const auto& one) {
      return !one.second.under_way && std::ranges::find(addresses, one.first) == addresses.end();
    });
    if (due.empty()) return;
    fill(*message.mutable_sender(), rules_.answer(now));
    if (const Claim* const claim = rules_.carried(now)) fill(*message.mutable_offer(), *claim);
  }
  cluster::fill(*message.mutable_credentials(), options_.credentials);
  const std::string payload = message.SerializeAsString();
  for (const std::string& addr : due)
    transport_.call(addr, CallType::Form, payload, now + kAskTime,
                    [this, addr](const Result<std::string>& answer) { answered(addr, answer); });
}

void Upgrade::answered(const std::string& addr, const Result<std::string>& answer) {
  Result<Answer> state = fail(Errc::BadRequest, "malformed RPC response");
  pb::NodeState message;
  if (!answer)
    state = fail(answer.error());
  else if (message.ParseFromString(*answer))
    state = answer_of(message);
  const SteadyTime now = clock_.now();
  {
    const std::lock_guard lock(mutex_);
    asked_[addr] = {
        .again = now + (state ? kAskEvery : std::chrono::duration_cast<std::chrono::milliseconds>(kAskSilent)),
        .under_way = false};
    if (state)
      rules_.heard(now, *state);
    else
      rules_.silent(now, addr, silence_text(state.error()));
  }
  changed_.notify_all();
}

// ---- the steps

Result<> Upgrade::run(const std::function<bool()>& canceled) {
  while (!canceled()) {
    look_up_names();
    ask_others();
    RQ_CHECK(look_at_import());
    RQ_CHECK(fetch_next());
    Step step;
    {
      const std::lock_guard lock(mutex_);
      step = rules_.next(clock_.now());
    }
    RQ_TRY(const bool ready, take(step));
    if (ready) return {};
    tell();
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kLook);
  }
  over_ = true;
  fetch_.reset();
  stop_import();
  return fail(Errc::Canceled, "stopped");
}

Result<bool> Upgrade::take(const Step& step) {
  switch (step.what) {
    case Step::What::Wait:
      return false;
    case Step::What::Import:
      import();
      return false;
    case Step::What::Keep:
      RQ_CHECK(bind(step.claim));
      return false;
    case Step::What::Pull:
      RQ_CHECK(copy_from(step));
      return false;
    case Step::What::Start: {
      say("cluster " + hex_text(step.claim.cluster_id) + " starts with " + holders(step.claim));
      RQ_CHECK(import::mark_copy_ready(disk_, options_.dir));
      return true;
    }
    case Step::What::Enter:
      stop_import();
      RQ_CHECK(stop_copying());
      say("entering the new cluster through " + step.from.node_id + " (" + step.from.raft_addr + ")");
      RQ_CHECK(make_entry(disk_, options_.dir, step.claim.cluster_id, step.claim.members, options_.self.node_id));
      return true;
  }
  return false;
}

// What is staged becomes this node's copy, and its promise.
Result<> Upgrade::bind(const Claim& claim) {
  {
    const std::lock_guard lock(mutex_);
    if (!rules_.begin_copy(clock_.now(), claim)) return {};
  }
  RQ_CHECK(keep_copy(disk_, options_.dir, {.claim = claim, .copied_at = at_}, options_.self.node_id));
  const std::lock_guard lock(mutex_);
  rules_.copied();
  for (auto& [addr, asked] : asked_) asked.again = {};  // they wait for it
  return {};
}

void Upgrade::import() {
  if (import_) return;
  say("importing, term " + std::to_string(at_.term.value) + ", index " + std::to_string(at_.index.value));
  import_ = std::make_unique<Import>();
  importer_.post([this, import = import_.get()] {
    import::Options options;
    options.disk = &disk_;
    options.source = options.target = options_.dir;
    options.member = options_.self;
    options.foreign_keys = options_.foreign_keys;
    options.take_one_of_several = true;
    options.on_progress = [this, import](import::Stage stage, std::uint64_t done, std::uint64_t total) {
      return !import->stop && (!options_.on_progress || options_.on_progress(stage, done, total));
    };
    Result<import::Report> result = fail(Errc::Internal, "an unexpected exception occurred");
    (void)contained("import", [&] { result = import::build_state(options); });
    const std::lock_guard lock(mutex_);
    import->result = std::move(result);
    changed_.notify_all();
  });
}

Result<> Upgrade::look_at_import() {
  if (import_again_ && clock_.now() >= *import_again_) {
    import_again_.reset();
    const std::lock_guard lock(mutex_);
    rules_.not_imported({});
  }
  if (!import_) return {};
  std::optional<Result<import::Report>> over;
  {
    const std::lock_guard lock(mutex_);
    over.swap(import_->result);
  }
  if (!over) return {};
  import_.reset();
  const Result<import::Report>& result = *over;
  if (result) {
    const ledger::Paths paths = ledger::paths_in(import::staging_in(options_.dir));
    const auto bytes_of = [this](const std::string& path) -> Result<std::uint64_t> {
      RQ_TRY(const auto file, disk_.open(path, io::OpenMode::ReadOnly));
      return file->size();
    };
    RQ_TRY(const std::uint64_t database, bytes_of(paths.database));
    RQ_TRY(const std::uint64_t ledger, bytes_of(paths.ledger));
    say("imported " + std::to_string(result->replayed.entries) + " entries of the log, " + megabytes(database) + " MB");
    const std::lock_guard lock(mutex_);
    rules_.imported(database, ledger);
    return {};
  }
  if (result.error().code == Errc::Canceled) return {};
  log::error(log::Event::Upgrade, "upgrade",
             "this node's data cannot be imported, so another node will try: " + result.error().text());
  metrics_.counter("snapshot", "upgrade_fail").add(import::steps_to_v10(disk_, options_.dir).value_or(0));
  const Errc code = result.error().code;
  if (code == Errc::NoSpace || code == Errc::Io) import_again_ = clock_.now() + kImportAgain;
  const std::lock_guard lock(mutex_);
  rules_.not_imported(result.error().text());
  return {};
}

void Upgrade::stop_import() {
  if (!import_) return;
  import_->stop = true;
  {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return import_->result.has_value(); });
  }
  import_.reset();
}

// ---- the copy of another node's import: first the database, then its ledger

Result<> Upgrade::copy_from(const Step& step) {
  if (copying_ && copying_->claim.cluster_id == step.claim.cluster_id) return {};
  if (clock_.now() < copy_again_) return {};
  stop_import();
  RQ_CHECK(stop_copying());
  {
    const std::lock_guard lock(mutex_);
    rules_.discarded();
  }
  RQ_CHECK(import::discard_staging(disk_, options_.dir));
  RQ_CHECK(disk_.make_dirs(import::staging_in(options_.dir)));
  say("copying from " + step.from.node_id + ", " + megabytes(step.claim.database_bytes) + " MB");
  copying_ = step;
  fetching_ledger_ = false;
  const std::lock_guard lock(mutex_);
  fetched_.reset();
  return {};
}

Result<> Upgrade::stop_copying() {
  fetch_.reset();
  if (!copying_) return {};
  copying_.reset();
  return import::discard_staging(disk_, options_.dir);
}

Result<> Upgrade::fetch_next() {
  if (!copying_) return {};
  const Claim& claim = copying_->claim;
  std::optional<Result<>> fetched;
  {
    const std::lock_guard lock(mutex_);
    fetched.swap(fetched_);
  }
  if (fetched) {
    fetch_.reset();
    if (!*fetched) {
      const Error& error = fetched->error();
      if (error.code == Errc::NoSpace || error.code == Errc::Io) return fail(error);
      say("failed to copy the database from " + copying_->from.node_id + ": " + silence_text(error) + "; will retry");
      copy_again_ = clock_.now() + kCopyAgain;
      return stop_copying();
    }
    if (std::exchange(fetching_ledger_, true)) {
      const Claim whole = claim;
      copying_.reset();
      return bind(whole);
    }
  }
  if (fetch_) return {};
  const ledger::Paths paths = ledger::paths_in(import::staging_in(options_.dir));
  database::ImageSource source;
  source.addr = copying_->from.raft_addr;
  source.bytes = fetching_ledger_ ? claim.ledger_bytes : claim.database_bytes;
  source.identity = std::to_string(claim.cluster_id) + (fetching_ledger_ ? " ledger" : " database");
  source.call = CallType::ReadCopy;
  source.request = [this, id = claim.cluster_id, ledger = fetching_ledger_](std::uint64_t offset, std::size_t size) {
    pb::ReadCopyRequest request;
    cluster::fill(*request.mutable_credentials(), options_.credentials);
    request.set_cluster_id(id);
    request.set_ledger(ledger);
    request.set_offset(offset);
    request.set_size(static_cast<std::uint32_t>(size));
    return request.SerializeAsString();
  };
  fetch_ = std::make_unique<database::ImageFetch>(transport_, disk_, clock_, database::ImageFetchOptions{},
                                                  std::move(source), fetching_ledger_ ? paths.ledger : paths.database,
                                                  [this](Result<> result) {
                                                    const std::lock_guard lock(mutex_);
                                                    fetched_ = std::move(result);
                                                    changed_.notify_all();
                                                  });
  return {};
}

// ---- telling

void Upgrade::say(const std::string& text) {
  log::info(log::Event::Upgrade, "upgrade", text);
  tell_again_ = clock_.now() + kTellEvery;
}

void Upgrade::tell() {
  if (clock_.now() < tell_again_) return;
  say(progress());
}

std::string Upgrade::holders(const Claim& claim) {
  const std::lock_guard lock(mutex_);
  return rules_.holders(clock_.now(), claim);
}

std::string Upgrade::progress() {
  if (copying_ && fetch_)
    return "copying from " + copying_->from.node_id + ", " + megabytes(fetch_->received()) + " of " +
           megabytes(copying_->claim.database_bytes) + " MB";
  const std::lock_guard lock(mutex_);
  return (import_ ? "importing; " : "") + rules_.waits_for(clock_.now());
}

}  // namespace rq::upgrade

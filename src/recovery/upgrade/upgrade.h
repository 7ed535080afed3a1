// Upgrade: a node on its way from a stopped rqlite cluster into the new one. It asks the other nodes, imports or copies
// what the rules (rules.h) say, and ends with a data directory that is ready to take the place of rqlite's
// (import/placement.h): the next process goes on with it as an ordinary member. So a crash at any point is nothing
// special.
//
// Threads: run() on the caller's, which it blocks, for days if need be; the old log is imported on one of its own.
// Nothing in the directory is open but locks. The object must outlive the transport's work. Errors of run(): Canceled,
// NoSpace, Io; Corrupt (a copy that is damaged), BadRequest (old files of another import are in the way).
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/workers.h"
#include "cluster/peer_door.h"
#include "database/image_fetch.h"
#include "discovery/names.h"
#include "http/backend.h"
#include "import/import.h"
#include "transport/transport.h"
#include "upgrade/rules.h"

namespace rq::upgrade {

struct Options {
  std::string dir;       // absolute; rqlite's files and our lock are in it
  replica::Member self;  // as started
  bool foreign_keys = false;
  std::shared_ptr<discovery::Names> names;  // where the operator says that others are; may be null
  session::Credentials credentials;            // as whom to ask (-join-as)
  import::OnProgress on_progress;           // of the import
};

class Upgrade {
 public:
  // `survey` of the directory, which has several members.
  static Result<std::unique_ptr<Upgrade>> open(Options options, const import::Survey& survey, io::Disk& disk,
                                               transport::Transport& transport, cluster::PeerDoor& door, Clock& clock,
                                               Rng& rng, Metrics& metrics);
  ~Upgrade();
  // `canceled` is asked several times a second.
  Result<> run(const std::function<bool()>& canceled);

 private:
  using Step = Rules::Step;
  struct Asked {
    SteadyTime again;
    bool under_way = false;
  };
  struct Import {
    std::atomic<bool> stop{false};
    std::optional<Result<import::Report>> result;  // when it is over; guarded by mutex_
  };

  Upgrade(Options options, Directory directory, io::Disk& disk, transport::Transport& transport, Clock& clock, Rng& rng,
          Metrics& metrics);
  void add_calls(cluster::PeerDoor& door);
  void look_up_names();
  void ask_others();
  void answered(const std::string& addr, const Result<std::string>& answer);
  Result<bool> take(const Step& step);  // true: a directory is ready
  void import();
  Result<> look_at_import();
  void stop_import();
  Result<> copy_from(const Step& step);
  Result<> fetch_next();
  Result<> stop_copying();
  Result<> bind(const Claim& claim);
  Result<std::string> piece(const pb::ReadCopyRequest& request) const;
  void say(const std::string& text);
  void tell();
  std::string holders(const Claim& claim);
  std::string progress();

  const Options options_;
  const Position at_;
  io::Disk& disk_;
  transport::Transport& transport_;
  Clock& clock_;
  Metrics& metrics_;
  Workers readers_{"copies", 1, 256};  // of our copy, for others
  Workers importer_{"import", 1};
  Workers resolver_{"look-up", 1};
  std::atomic<bool> over_{false};

  std::mutex mutex_;  // guards the next ones
  std::condition_variable changed_;
  Rules rules_;
  std::map<std::string, Asked> asked_;  // by address
  std::vector<std::string> named_;      // addresses, as the names were looked up last
  Asked names_;

  // The rest belongs to run().
  std::unique_ptr<Import> import_;
  std::optional<SteadyTime> import_again_;  // after an error that may pass
  std::optional<Step> copying_;
  SteadyTime copy_again_;
  std::unique_ptr<database::ImageFetch> fetch_;
  std::optional<Result<>> fetched_;  // guarded by mutex_
  bool fetching_ledger_ = false;
  SteadyTime tell_again_;
};

}  // namespace rq::upgrade

// Replay: a past state of the database in a private directory, built from a base and the entries after it.
//
// The entries run in an Executor of their own, as they did on the cluster. Each archived effect chain is compared with
// the replay's, and a state is proven if the chains match at that entry or at a later one.
//
// Archived SQL may need any amount of time and memory, so a node that serves clients never runs a Replay itself.
// Threads: one at a time. Crash behavior: the directory is of no further use.
// Errors: those of Reader and Executor; Errc::NotFound: the state is not restorable; Errc::Corrupt: a chain differs;
// Errc::Unproven: the state cannot be proven; Errc::Canceled. No call is valid after an error.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "executor/executor.h"
#include "history/reader.h"
#include "io/disk.h"

namespace rq::history {

struct Progress {
  std::string phase;                  // "search" counts segments, "replay" entries, and the others bytes
  std::uint64_t done = 0, total = 0;  // total 0: unknown
};
std::string describe(const Progress& progress);

struct ReplayContext {
  Reader& reader;
  io::Disk& disk;
  const Clock& clock;
  std::string dir;  // absolute and empty; the caller removes it
  bool allow_unproven = false;
  const std::atomic<bool>& canceled;
  std::function<void(const Progress&)> progress;  // called often
  std::function<void(const std::string&)> warn;
  sql::RowObserver* row_observer = nullptr;  // sees all entries that run, also those after the requested state
};

class Replay {
 public:
  // The state after an entry, from the nearest base that is intact. Both arguments must outlive the replay.
  static Result<std::unique_ptr<Replay>> at(const ReplayContext& context, const Timeline& timeline, Index index);
  // The state of exactly this base.
  static Result<std::unique_ptr<Replay>> from(const ReplayContext& context, const Timeline& timeline,
                                              const BaseName& base);
  Replay(const Replay&) = delete;
  Replay& operator=(const Replay&) = delete;
  ~Replay();

  const Mark& mark() const { return mark_; }
  const Base& base() const { return base_; }
  const ledger::Registers& settings() const { return listener_.registers; }
  // The database file, for other connections to read. Only a read transaction keeps its state past the next step.
  Result<std::string> database();

  // Applies the next entry, which must be restorable from the same base, and returns it. `results`: null, or receives
  // the outcome of each of its proposals.
  Result<const Cursor::Entry*> step(std::vector<command::Outcome>* results = nullptr);
  Result<> run_to(Index index);
  Result<std::uint64_t> digest();          // executor::ImageDigest
  Result<> copy(const std::string& path);  // to a new, synced SQLite file; a later proof covers it

  // These may apply later entries, and save() ends the replay. They return why the state is not proven, or nothing if
  // it is. An unproven state is an error unless the context allows it.
  Result<std::string> prove();
  Result<std::string> save(const std::string& path);  // a complete and synced SQLite file, in the context's directory

  Result<const Cursor::Entry*> peek();  // the entry that step() will apply
  // A replay of the present state in the directory of another context, which must outlive it. It can reach states
  // within an entry, which the cluster never committed. So it proves nothing, and advances only by apply_part().
  Result<std::unique_ptr<Replay>> fork(const ReplayContext& context);
  // Applies the proposals from `first` up to, but without, `end` as an entry of their own, under the fork's next index.
  Result<> apply_part(Cursor::Entry entry, std::size_t first, std::size_t end);
  Result<> discard();  // ends the replay, and removes its database

 private:
  struct SettingsListener final : executor::Listener {
    void settings_changed(const ledger::Registers& changed) override { registers = changed; }
    ledger::Registers registers;
  };

  Replay(const ReplayContext& context, const Timeline& timeline, Base base);
  Result<> download();
  Result<> open_executor();
  Result<const Cursor::Entry*> next_entry();
  Result<> apply(const Cursor::Entry& entry, std::vector<command::Outcome>* results);
  Result<> execute(const Cursor::Entry& entry, std::vector<command::Outcome>* results);
  Result<> note_doubt(const Cursor::Entry& entry);
  Result<> compare_chain(const Cursor::Entry& entry);
  Result<> refuse_if_unproven(const std::string& why) const;
  Result<std::uint64_t> read_pages(const std::function<Result<>(std::uint64_t, std::string_view)>& sink);

  const ReplayContext& context_;
  const Timeline& timeline_;
  const Base base_;
  const std::string dir_, image_;
  Cursor cursor_;
  const Cursor::Entry* peeked_ = nullptr;
  Mark mark_;
  Index goal_;  // of run_to(), for messages
  SettingsListener listener_;
  std::unique_ptr<executor::Executor> executor_;  // opened by the first step: a base alone needs no engine
  bool unchecked_ = false;                        // writes were applied since the last comparison of the chains
  std::string doubt_;                             // why they can never be checked; empty: they may yet be
};

}  // namespace rq::history

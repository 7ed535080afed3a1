// PrivateView: a client's transaction over several requests while it is under way, on the leader.
//
// It is a writable SQLite connection of its own over what a reader shows: statements run in it by the same code, and
// answer in the same form, as those of an entry (request_run.h), and nobody else sees what they do. Nothing of it ever
// reaches the database: COMMIT puts unit() into the log, where the statements that lasted run again on all nodes, with
// the time, the random numbers and the counters that they had here.
//
// The order: begin(), run() for each statement, then the unit's way through the log or nothing, end(). Open it once and
// begin() again and again: what costs is kept, and made anew by itself when schema, statistics or extensions changed.
//
// A concurrent transaction ends with take_transcript() instead. Another view then validate()s the transcripts of a
// batch one after the other, on the current database.
//
// Threads: one at a time uses it, together with the reader that it stands on; that one is nobody else's from begin() to
// end(), and stays in its read transaction.
// Errors: those of the device (Errc::Io, NoSpace, Corrupt, Internal): the transaction can't go on, end() it. All that
// is the statements' own is in Ran, also that one was stopped.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"
#include "command/outcome.h"
#include "ledger/ledger.h"
#include "sql/connection.h"
#include "sql/reader.h"
#include "sql/table_set.h"

namespace rq::executor {

class UnitSteps;
class Writer;

class PrivateView {
 public:
  struct Options {
    const Clock* clock = nullptr;        // for timings and deadlines, never for stored data
    std::int64_t cache_kib = 4 * 1024;  // what doesn't fit there goes into files without a name (sql/view_vfs.h)
    std::uint64_t changed_bytes_max = std::uint64_t{1} << 30;  // beyond it statements fail
    std::uint64_t steps_max = 10'000'000'000;                  // as of the executor
    sql::EncoderChoice encoders = nullptr;
    std::function<std::uint64_t()> record_bytes = nullptr;  // Status::record_bytes
  };
  // What surrounds the transaction; `settings` are those that the database has at the snapshot (its counters are not
  // looked at).
  struct Setting {
    ledger::Registers settings;
    sql::Counters counters;
  };
  // Of one call of run(). The leader draws the seed and looks at the clock, since none of that is done here.
  struct Context {
    std::int64_t wall_ms = 0;  // what `now` is
    std::string seed;          // 16 random bytes
    bool concurrent = false;   // rowids are not final: the response omits them, and counters may differ in a repeat
  };
  struct Limits {
    SteadyTime deadline = SteadyTime::max();
    const sql::Cancellation* cancellation = nullptr;
    std::uint64_t changed_bytes = 0;  // raises Options::changed_bytes_max
  };

  enum class Went : std::uint8_t {
    Well,
    Failed,    // the answer is an error, and the transaction goes on
    Commit,    // the text has come to COMMIT or END: commit the unit. The answer is that of a COMMIT that went well
    Rollback,  // to ROLLBACK: end()
    Lost,      // SQLite has rolled all of it back (ON CONFLICT ROLLBACK, a write that was stopped): end(). The answer
               // is an error
  };
  struct Ran {
    command::Outcome outcome;  // one element
    Went went = Went::Well;
    bool more = false;  // something stands behind the COMMIT or ROLLBACK in the text: it was not run
  };

  // All that a transaction has run, and what its client has seen. It needs no snapshot.
  struct Transcript {
    struct Digest {
      std::uint64_t low = 0, high = 0;
      bool operator==(const Digest&) const = default;
    };
    struct Text {
      pb::Request request;
      Context context;
      bool setting = false;
      std::vector<SteadyTime> instants;  // from which the timings in its response were computed
      std::optional<Digest> response;
      Went went = Went::Well;
      sql::Counters after;
    };
    std::uint64_t schema = 0;
    Setting setting;
    std::vector<Text> texts;
  };
  enum class Validation : std::uint8_t {
    Same,           // its changes stay in the view; unit() and counters() are those of the repeat
    Differs,        // at last_sql(); the view is as it was before
    SchemaChanged,  // or a setting of the cluster; the view is as it was before
    ViewLost,       // it differs at last_sql(), and SQLite has rolled back everything: end() the view
  };

  static std::unique_ptr<PrivateView> make(const Options& options);
  virtual ~PrivateView() = default;

  // `reader`: Reader::begin_snapshot() was called, as it is for a PinnedRead.
  virtual Result<> begin(sql::Reader& reader, const Setting& setting) = 0;
  // Forgets all that was done and lets go of the reader. Also when nothing is under way.
  virtual void end() = 0;

  // Runs the one text of the request, with its parameters; kind, render and whether it has a session count, the rest of
  // it doesn't. The text may hold several statements, savepoints too. What a stream has set (PRAGMA foreign_keys) comes
  // first, before anything that writes: `setting` says that it is that, since within a transaction it would do nothing.
  virtual Result<Ran> run(pb::Request request, const Context& context, const Limits& limits, bool setting = false) = 0;

  // The same for a thread that must not be held up (sql/short_reads.h). nullopt: the statement is not short and has no
  // effect. `request` is unchanged then, and must go to run() next, which first restores the view by repeating the
  // earlier statements.
  virtual Result<std::optional<Ran>> run_if_short(pb::Request& request, const Context& context, bool setting) = 0;

  // Runs what was run in `earlier`, which stands on an older snapshot, with the same times and random numbers. True:
  // the client would have seen the same, so this view takes the place of the other one. False: end() this one; the
  // other is as it was.
  virtual Result<bool> repeat(const PrivateView& earlier, const Limits& limits) = 0;

  // Ends the view.
  virtual Transcript take_transcript() = 0;
  // Repeats a transaction on top of those that were validated since begin(). Not in a view that has used run().
  virtual Result<Validation> validate(Transcript transcript, const Limits& limits) = 0;
  // The text that ran last: after repeat() or validate(), the one whose response differs.
  virtual std::string_view last_sql() const = 0;

  // Whether COMMIT has something to put into the log.
  virtual bool changed() const = 0;
  // The request that does the same in the log, in an entry of this term, once. `key`: 16 random bytes of the
  // transaction's own. What became of it says command/unit.h.
  virtual pb::Request unit(Term term, std::string_view key) const = 0;
  // Asks what became of the unit of this key. If it isn't there by then it never will be. `since`: the log index that
  // was applied when the transaction began, or an earlier one.
  static pb::Request question(std::string_view key, Index since);

  virtual sql::Counters counters() const = 0;
  // As they were at begin(). The first is a hash of the user's part of the schema, which VACUUM, ANALYZE and the first
  // idempotency record do not change.
  virtual std::uint64_t schema() const = 0;
  virtual const ledger::Registers& settings() const = 0;
  // From now on it keeps only what unit() needs. repeat() of it is false, and take_transcript() is not allowed.
  virtual void drop_transcript() = 0;
  virtual bool has_transcript() const = 0;
  struct Size {
    std::size_t plain = 0, compressed = 0;
  };
  virtual Size kept_bytes() const = 0;
  // For limits: texts that were run, and about how many bytes they are.
  virtual std::size_t texts() const = 0;
  virtual std::size_t text_bytes() const = 0;
  // The tables that a request would use here. Only between begin() and end().
  virtual sql::TableUse uses_of(const pb::Request& request) = 0;
  // Shows the schema as the transaction sees it. Only between begin() and end().
  virtual sql::Connection& connection() = 0;

  // For row locks (row_log.h).
  virtual Writer& writer() = 0;
  virtual UnitSteps& steps() = 0;
  struct Layout {  // changes with the schema, and with its root pages
    std::int64_t schema_version = 0;
    std::uint64_t file_generation = 0, schema = 0;
    bool operator==(const Layout&) const = default;
  };
  virtual Layout layout() const = 0;
  // Runs a single write with a pb::Trial as the log would, without a response. False: it was stopped, or rolled back
  // the view. Only end() may change the view afterward.
  virtual Result<bool> run_trial(const pb::Request& request, const Limits& limits) = 0;
};

}  // namespace rq::executor

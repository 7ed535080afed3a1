// The writer's authorizer: what statements may do, and what is to be known of them before they run.
//
// Refused: ATTACH and DETACH (`not authorized`), raw pages (sqlite_dbpage), PRAGMAs by the table in settings.h, and
// some temporary objects (temporary.h). Recognised and marked, never executed as such: transaction control, PRAGMAs
// that set something.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "sql/connection.h"

namespace rq::executor {

class Guard final : public sql::Authorizer {
 public:
  enum Mark : std::uint32_t {
    kControl = 1,  // BEGIN, COMMIT, ROLLBACK, SAVEPOINT, RELEASE: see control()
    kSetting = 2,  // a PRAGMA that sets something, or optimize: see pragma()
    kPragma = 4,
    // writes tables of ANALYZE: what the planner has in memory is no longer what a restart would load
    kStatistics = 8,
    kCreates = 16,  // a table: see created()
    kAlters = 32,   // drops or alters a table, or creates a virtual table or a view: see altered()
    kCreatesTemporary = 64,
  };
  struct Control {
    enum class Verb : std::uint8_t { Begin, Commit, Rollback, Savepoint, Release, RollbackTo } verb = Verb::Begin;
    std::string name;
  };
  struct Pragma {
    std::string name, value;
  };

  int authorize(sql::Connection& connection, int action, const char* first, const char* second, const char* schema,
                const char* trigger) override;

  void set_rules(std::uint32_t rules) { rules_ = rules; }  // settings.h
  void set_row_locks(bool on) { row_locks_ = on; }
  void set_edition(std::uint32_t edition) { edition_ = edition; }
  void set_private_view() { private_view_ = true; }        // PRAGMAs don't show what it is made of

  // Of the statement compiled last, when it has the mark.
  const Control& control() const { return control_; }
  const Pragma& pragma() const { return pragma_; }
  const std::string& created() const { return created_; }
  const std::string& altered() const { return altered_; }

  // Tables that an extension dropped or altered from inside a statement since the last call, except shadow tables.
  std::vector<std::string> take_altered_inside() { return std::exchange(altered_inside_, {}); }

  // Whether a statement with kStatistics was compiled since the last call, be it by SQLite itself in the midst of a
  // step.
  bool take_statistics() { return std::exchange(statistics_, false); }

  // What runs inside of a statement (virtual tables compile SQL of their own) must not see what differs between nodes.
  class Inside {
   public:
    explicit Inside(Guard& guard) : guard_(guard) { guard_.inside_ = true; }
    ~Inside() { guard_.inside_ = false; }
    Inside(const Inside&) = delete;

   private:
    Guard& guard_;
  };
  // VACUUM attaches a nameless database of its own.
  class Vacuuming {
   public:
    explicit Vacuuming(Guard& guard) : guard_(guard) { guard_.vacuuming_ = true; }
    ~Vacuuming() { guard_.vacuuming_ = false; }
    Vacuuming(const Vacuuming&) = delete;

   private:
    Guard& guard_;
  };
  // A dump is loaded: it may write the schema table, as the dumps of virtual tables do.
  class Loading {
   public:
    explicit Loading(Guard& guard) : guard_(guard) { guard_.loading_ = true; }
    ~Loading() { guard_.loading_ = false; }
    Loading(const Loading&) = delete;

   private:
    Guard& guard_;
  };
  // What statements answer is stored: they must not show what differs between nodes.
  class Storing {
   public:
    Storing(Guard& guard, bool on) : guard_(guard) { guard_.storing_ = on; }
    ~Storing() { guard_.storing_ = false; }
    Storing(const Storing&) = delete;

   private:
    Guard& guard_;
  };
  // SQL of our own is not asked.
  class Trusted {
   public:
    explicit Trusted(Guard& guard) : guard_(guard), before_(guard.trusted_) { guard_.trusted_ = true; }
    ~Trusted() { guard_.trusted_ = before_; }
    Trusted(const Trusted&) = delete;

   private:
    Guard& guard_;
    const bool before_;
  };

 private:
  void note_altered(sql::Connection& connection, const char* table);
  int pragma(sql::Connection& connection, const char* name, const char* value, const char* schema);
  int transaction(sql::Connection& connection, std::string_view operation);
  int savepoint(sql::Connection& connection, std::string_view operation, const char* name);

  bool inside_ = false;
  bool trusted_ = false;
  bool vacuuming_ = false;
  bool loading_ = false;
  bool storing_ = false;
  bool statistics_ = false;
  bool private_view_ = false;
  std::uint32_t rules_ = 1;
  bool row_locks_ = false;
  std::uint32_t edition_ = 1;
  Control control_;
  Pragma pragma_;
  std::string created_, altered_;
  std::vector<std::string> altered_inside_;
};

}  // namespace rq::executor

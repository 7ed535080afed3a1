// UnitSteps: what a transaction over several requests keeps from one to the next (private_view.h): the statements that
// COMMIT has to run again, its savepoints, and how it ended.
//
// RequestRun tells it of each statement. What was rolled back is forgotten; reads, and failed statements that left
// nothing, were never there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "command/command.pb.h"
#include "command/packed_parameters.h"
#include "executor/dropped_tables.h"
#include "executor/rebuild.h"
#include "executor/writer.h"
#include "sql/reader.h"

namespace rq::executor {

class UnitSteps {
 public:
  enum class End : std::uint8_t { None, Commit, Rollback, Lost };
  enum class Kind : std::uint8_t {
    Done,
    Failed,   // and kept what it had done (OR FAIL)
    Setting,  // a PRAGMA: it outlives ROLLBACK TO, as in SQLite
  };

  // A request begins. `setting`: it is what a stream has set, and belongs in front of the transaction.
  void begin_request(std::int64_t wall_ms, std::string_view seed, bool setting);
  bool is_setting() const { return setting_; }
  // Its statement of this number (from 0) is about to run: with random numbers of its own.
  void begin_statement(Writer& writer, std::uint32_t number);
  struct Taken {  // by one statement, of the parameters of its SQL string
    std::span<const command::ParameterView> all;
    std::string_view packed;  // the same, if they arrived in that form
    int from = 0, count = 0;
  };
  // It has run, and is to run again.
  void add(Writer& writer, Kind kind, std::string_view sql, const Taken& parameters);
  void mark_as_setting(const pb::Statement::Setting& setting);  // the one that was added last
  void add_row_change(Writer& writer, const pb::Statement& statement, const pb::Unit::Step& step);
  void keep_only_settings();  // at its end
  std::size_t size() const { return is_setting_.size(); }

  // Statements that the unit omits can leave their schema or statistics in SQLite's memory, and so decide which rows a
  // later one finds first. The view and the unit then both load them again before the next statement.
  void schema_touched(bool by_a_step);
  void reload_schema_if_due(Writer& writer);

  // The client's savepoints, by their places from 0; the names are the request's business.
  void savepoint(std::size_t place);
  void rolled_back_to(std::size_t place);

  void end(End how) { end_ = how; }
  End ended() const { return end_; }
  void leave_rest() { more_ = true; }
  bool more() const { return more_; }  // its text goes on behind the end

  bool changes_data() const;  // settings alone do not
  // Statements and steps of the unit, in order.
  void put_into(pb::Request& request) const;
  std::size_t compressed_bytes() const { return part_bytes_; }
  std::size_t uncompressed_bytes() const { return latest_bytes_; }  // of the other steps

  // As RequestRun left them for the next request.
  std::vector<std::string> names;  // of savepoints
  bool change_begun = false;       // a statement that writes was begun
  DroppedParents dropped;
  DroppedTables dropped_tables;

 private:
  void compress_latest_if_full(const Writer& writer);
  void reopen_last_part();

  std::vector<std::string> parts_;  // command/unit_parts.h
  pb::Request latest_;              // the steps after them, in the same form
  std::vector<bool> is_setting_;    // of all steps
  std::size_t part_bytes_ = 0, latest_bytes_ = 0;
  bool parts_change_schema_ = false;  // also if that was rolled back to a savepoint
  std::vector<std::size_t> savepoints_;  // by place: how many steps there were
  enum class Schema : std::uint8_t { Untouched, Touched, ReloadDue, Reloaded } schema_ = Schema::Untouched;
  End end_ = End::None;
  bool more_ = false;

  std::int64_t wall_ms_ = 0;
  std::string seed_, statement_seed_;
  bool setting_ = false;
  sql::Counters before_;
};

// The idempotency record of the transaction with this key.
pb::Once once_of_unit(std::string_view key);

// The counters as they are now.
sql::Counters counters_of(const Writer& writer);

}  // namespace rq::executor

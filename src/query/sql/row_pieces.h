// RowPieces: one read whose rows are fetched a piece at a time (Encoder::has_cursors()). The reader is in a read
// transaction (Reader::begin_snapshot()) that lasts longer than this, and nobody else uses it meanwhile.
#pragma once

#include <memory>
#include <string>

#include "sql/parameters.h"
#include "sql/reader.h"

namespace rq::sql {

class RowPieces {
 public:
  // `text`: one statement that Reader::classify() takes for a read. Errors: SQLite's.
  static Result<std::unique_ptr<RowPieces>> begin(Reader& reader, const pb::Statement& text, const Counters& counters);
  RowPieces(const RowPieces&) = delete;

  // Appends the next rows as a result of their own; the writer's format says how many. True: there are more. After
  // an error there are none.
  Result<bool> next(ResultWriter& writer, const Cancellation& cancellation);

 private:
  RowPieces(Reader& reader, const pb::Statement& text) : connection_(reader.connection()), text_(text) {}

  Connection& connection_;
  const pb::Statement text_;  // its values are bound where they are
  ParameterFeed feed_{text_, Missing::Error};
  Statement statement_;
  int code_ = SQLITE_OK;  // of the last step
};

}  // namespace rq::sql

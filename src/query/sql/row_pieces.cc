#include "sql/row_pieces.h"

#include <engine.h>

#include "sql/heap_meter.h"
#include "sql/parameters.h"
#include "sql/result_writer.h"

namespace rq::sql {

Result<std::unique_ptr<RowPieces>> RowPieces::begin(Reader& reader, const pb::Statement& text,
                                                    const Counters& counters) {
  std::unique_ptr<RowPieces> rows(new RowPieces(reader, text));
  rq_set_counters(rows->connection_.handle(), counters.last_insert_rowid, counters.changes, counters.total_changes);
  RQ_CHECK(rows->feed_.check_names());
  // Not from the cache: an EXPLAIN there may be of an earlier schema.
  RQ_TRY(rows->statement_, rows->connection_.prepare(rows->text_.sql(), Connection::Reuse::Fresh));
  if (rows->statement_.empty()) return fail(Errc::Sql, "no statement");
  RQ_CHECK(rows->feed_.bind(rows->statement_));
  return rows;
}

Result<bool> RowPieces::next(ResultWriter& writer, const Cancellation& cancellation) {
  const HeapMeter meter(text_);
  connection_.arm({.cancellation = &cancellation});
  Result<bool> more = writer.piece(statement_, code_);
  connection_.disarm();
  return more;
}

}  // namespace rq::sql

// The JSON in which programs are told of changes: one piece of the journal as one element of `payload`, equal for
// change capture (-cdc-config) and GET /db/changes. Pure.
//
//   {"index":7,"seq":0,"commit_timestamp":1795417025805,"events":[
//     {"op":"UPDATE","table":"t","new_row_id":77,"old_row_id":2,"before":{...},"after":{...}}]}
//
// As rqlite v10 writes it: row ids that are 0 or that a table doesn't have are left out, columns are sorted by name,
// <, > and & are escaped, blobs are base64, numbers are written as Go does it. What rqlite doesn't have:
//   seq     number of the piece within the index. Who has seen (index, seq) ignores all that isn't above it.
//   more    true: pieces of this index follow
//   history   identifies the log that the index belongs to: another cluster uses the same indexes (if asked for)
//   reset   why the consumer must read its tables again; it applies `events` afterwards
//   snapshot  true: the rows are those that are there, no changes (if asked for)
//   schema  true: the entry created, altered or dropped something (only if asked for)
// Infinite numbers are the texts "Infinity" and "-Infinity", since JSON has no number for them that all programs can
// read. Bytes of a TEXT that aren't UTF-8 become U+FFFD.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "journal/journal.h"

namespace rq::changes {

// true: tell of this table; empty: of all.
using TableFilter = std::function<bool(std::string_view table)>;

struct RenderOptions {
  bool row_ids_only = false;  // no `before`, no `after`
  bool schema = false;        // tell that the schema changed
  bool snapshot = false;      // tell that these are the present rows
  TableFilter tables;
  std::uint32_t history = 0;  // 0: there is only one
  bool named_tables = false;  // the consumer named each table: it gets a reset if one of them cannot be captured
};

// Why this consumer must read its tables again; empty: it need not.
std::string reset_of(const journal::Piece& piece, const RenderOptions& options);

// An element without its events.
struct ElementHead {
  Index index;
  std::uint64_t seq = 0;
  bool more = false, schema = false;
  WallTime committed{};
  std::string reset;
};
ElementHead head_of(const journal::Piece& piece, const RenderOptions& options);
// Up to and including the bracket that opens `events`.
void append_head(std::string& out, const ElementHead& head, const RenderOptions& options, std::string_view id = {});

struct EventEnd {
  std::uint32_t rows = 0;  // of the piece up to this event, including it and those that the filter omits
  std::size_t offset = 0;  // in `out`
};
// The events, separated by commas. False: there are none.
bool append_events(std::string& out, const journal::Piece& piece, const RenderOptions& options,
                   std::vector<EventEnd>* ends = nullptr);

// Appends the element, and tells whether there is anything in it: an event, a reset, a changed schema. Who wants no
// empty ones cuts `out` back. The last piece of an entry whose earlier ones had `more` is needed in any case.
// `id`, if there is one, becomes the first member.
bool append_element(std::string& out, const journal::Piece& piece, const RenderOptions& options = {},
                    std::string_view id = {});

}  // namespace rq::changes

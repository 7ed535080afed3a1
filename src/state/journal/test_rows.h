// A journal on a disk in memory, and rows for it: for tests of whoever reads the journal, too.
//
//   test::Scribe scribe;
//   scribe.entry(Index{2}, [&] { scribe.insert("t", 1, {{"id", 1}, {"name", "a"}}); });
//   auto reader = scribe.journal().read(Index{});
#pragma once

#include <deque>
#include <functional>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "journal/files.h"
#include "support/memory_disk.h"

namespace rq::journal::test {

using Columns = std::vector<std::pair<std::string_view, Value>>;

class Scribe {
 public:
  // Begins with an empty database at index 1, or behind `after`.
  explicit Scribe(FilesOptions options = {}, Index after = Index{1}) : files_(on(std::move(options))) {
    RQ_ASSERT(files_.begin(after, after == Index{1}).has_value());
  }

  Files& files() { return files_; }
  Journal& journal() { return files_; }
  rq::test::MemoryDisk& disk() { return disk_; }

  // One record, visible at once; `work` adds the rows.
  void entry(Index index, const std::function<void()>& work = {}, std::int64_t wall_ms = 1'700'000'000'000) {
    files_.open_record(index, wall_ms);
    if (work) work();
    RQ_ASSERT(files_.write().has_value());
    files_.publish();
    files_.settled(index);
  }
  void insert(std::string_view table, std::int64_t id, const Columns& after) {
    files_.add_row(Op::Insert, shape(table, after), std::nullopt, id);
    values(after);
  }
  void update(std::string_view table, std::int64_t id, const Columns& before, const Columns& after) {
    files_.add_row(Op::Update, shape(table, after), id, id);
    values(before);
    values(after);
  }
  void remove(std::string_view table, std::int64_t id, const Columns& before) {
    files_.add_row(Op::Delete, shape(table, before), id, std::nullopt);
    values(before);
  }

 private:
  FilesOptions on(FilesOptions options) {
    options.disk = &disk_;
    options.dir = "/data/journal";
    return options;
  }
  const TableShape& shape(std::string_view table, const Columns& columns) {
    std::vector<std::string_view> names;
    for (const auto& column : columns) names.push_back(column.first);
    TableShape fresh(table, names);
    for (const TableShape& known : shapes_)
      if (known.bytes() == fresh.bytes()) return known;
    return shapes_.emplace_back(std::move(fresh));
  }
  void values(const Columns& columns) {
    for (const auto& column : columns) files_.add_value(column.second);
  }

  rq::test::MemoryDisk disk_;
  Files files_;
  std::deque<TableShape> shapes_;
};

}  // namespace rq::journal::test

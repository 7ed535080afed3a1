// How the rows of a result are shown (docs/reference/shell.md#output). column, csv, json and line are rqlite v10's,
// to the byte; the others are ours: box and table line up by display width. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "shell/json.h"

namespace rq::shell {

enum class Mode { Column, Csv, Json, Line, Box, Table, Markdown, Html, Insert, Tabs, List, CsvExact };

std::optional<Mode> mode_of(std::string_view name);
std::string_view name_of(Mode mode);
// "'column', 'csv', ..., or 'csv-exact'"
std::string mode_choices();

struct Rows {
  std::vector<std::string> columns;
  std::vector<std::vector<Json>> values;  // each as long as columns; for Insert BLOBs must be arrays of bytes
  std::vector<std::string> types;         // of the columns, as the response has them; may be empty
};

struct RenderOptions {
  Mode mode = Mode::Column;
  std::optional<std::string> null_text;  // else what the mode has
  bool headers = true;                   // csv, csv-exact, tabs, list
  std::string insert_table = "tab";
};

std::string render(const Rows& rows, const RenderOptions& options);

// A note if the output of a CSV mode or of insert may not import back as these values; otherwise empty.
std::string csv_export_note(const Rows& rows, Mode mode);

// Columns that the text takes on a terminal: combining characters 0, East Asian wide ones and emoji 2.
std::size_t display_width(std::string_view text);

}  // namespace rq::shell

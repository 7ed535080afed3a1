// Parts of the JSON that the routes and the commands have in common. Pure.
#pragma once

#include <string>

#include "base/json_tree.h"
#include "history/rules.h"

namespace rq::restore {

inline std::string json_of(const JsonTree& tree) {
  std::string json;
  tree.write(json);
  return json;
}

// Omits the items for which `render` returns nothing.
template <class Items, class Render>
std::string json_array(const Items& items, const Render& render) {
  std::string out;
  for (const auto& item : items)
    if (const std::string& one = render(item); !one.empty()) out += (out.empty() ? "" : ",") + one;
  return "[" + out + "]";
}

inline void put_mark(JsonTree& tree, const history::Mark& mark) {
  tree["index"] = mark.index.value;
  tree["time"] = history::time_text(mark.time_ms);
}

inline std::string range_json(const history::Range& range) {
  return "{\"from\":" + to_json(range.from) + ",\"to\":" + to_json(range.to) + "}";
}

// The point that undoes an entry.
inline std::string point_before(Index index) { return "before:" + std::to_string(index.value); }

}  // namespace rq::restore

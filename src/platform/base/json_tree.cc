#include "base/json_tree.h"

#include <algorithm>

#include "base/go_text.h"
#include "base/strings.h"

namespace rq {

JsonTree& JsonTree::operator[](std::string_view name) {
  const auto found = members_.find(name);
  return found != members_.end() ? found->second : members_[std::string(name)];
}

void JsonTree::set(std::string_view text) {
  raw_.clear();
  append_json_string(raw_, text);
}

const JsonTree* JsonTree::find(std::string_view key) const {
  const JsonTree* part = this;
  while (!key.empty() && part->raw_.empty()) {
    const auto found = part->members_.find(take_until(key, '.'));
    if (found == part->members_.end()) return nullptr;
    part = &found->second;
  }
  return part;
}

void JsonTree::write(std::string& out) const {
  if (!raw_.empty()) {
    out += raw_;
    return;
  }
  out += '{';
  bool first = true;
  for (const auto& [name, child] : members_) {
    if (!first) out += ',';
    first = false;
    append_json_string(out, name);
    out += ':';
    child.write(out);
  }
  out += '}';
}

}  // namespace rq

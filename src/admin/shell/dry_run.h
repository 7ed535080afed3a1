// A dry run executes scripts in one transaction that is rolled back (docs/reference/shell.md#dry-runs). Pure.
//
// Nothing that could end that transaction is sent: the transactions of the scripts become savepoints in it.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "session/script.h"

namespace rq::shell {

class DryRun {
 public:
  // -e BEGIN and -e ROLLBACK have always allowed commands such as .stepdown between them.
  enum class Form : bool { Flag, Arguments };
  explicit DryRun(Form form) : form_(form) {}

  struct Replacement {
    std::vector<std::string> statements = {};
    std::string error = {};  // to report after them, where SQLite would fail too
  };
  // What to do instead of sending this statement. If both parts are empty, send it as it is.
  Replacement replace(const session::Statement& statement);
  [[nodiscard]] bool in_transaction() const { return nesting_.open(); }  // as the scripts see it

  // False for a command whose effect a rollback would not undo.
  static bool is_harmless(std::string_view command);
  [[nodiscard]] bool allows(std::string_view command) const { return form_ == Form::Arguments || is_harmless(command); }

 private:
  Form form_;
  session::Nesting nesting_;
};

inline constexpr std::string_view kNestedBegin = "cannot start a transaction within a transaction";

// `-e BEGIN -f FILE -e ROLLBACK` is a dry run too. If the script at `begin` is an argument that begins a transaction,
// and the next argument that ends one rolls it back, returns the index of that argument. As in Options::scripts.
std::optional<std::size_t> matching_rollback(std::span<const std::pair<bool, std::string>> scripts, std::size_t begin);

}  // namespace rq::shell

// FlagSet: a command line read as Go's package flag reads it (one or two dashes, -name value or -name=value, bool
// values only with =), with its texts for what is wrong. Knows nothing of what the flags mean. Used by one thread, at
// start.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/options.h"

namespace rq::config {

class FlagSet {
 public:
  enum class Type { Text, Boolean, Integer, Unsigned, Size, Time };
  using IsPath = bool (*)(std::string_view value);
  struct Flag {
    Type type = Type::Text;
    std::string help;
    std::string shown_default;                           // empty when it is the zero value
    std::function<std::string(const std::string&)> set;  // what is wrong, or empty
    std::function<bool()> is_default;
    std::string topic;
    bool is_list = false;      // its items are separated by commas
    IsPath is_path = nullptr;  // whether a value, or an item, names a file; null: never
    std::string value = {};    // as it was last given

    std::string_view expected() const;  // for error messages: "true or false"
  };
  using Flags = std::map<std::string, Flag, std::less<>>;

  // `command` is how the program is run ("rqlited recover"); `head` is what the usage says above the list of flags.
  FlagSet(std::string command, std::string head) : command_(std::move(command)), head_(std::move(head)) {}

  // The usage lists the flags that are declared next under this heading, which may have been used before.
  void topic(std::string_view heading);

  // Declares a flag. `out` holds the default now and the parsed value later, and outlives the set.
  void text(std::string_view name, std::string& out, std::string_view help);
  void path(std::string_view name, std::string& out, std::string_view help, IsPath is_path = always);
  void list(std::string_view name, std::string& out, std::string_view help, IsPath is_path = nullptr);
  void boolean(std::string_view name, bool& out, std::string_view help);
  void integer(std::string_view name, std::int64_t& out, std::string_view help);
  void unsigned_integer(std::string_view name, std::uint64_t& out, std::string_view help);
  // A number of bytes with an optional unit: 512MiB, 512Mi, 512M (all binary), 1.5GB (decimal).
  void size(std::string_view name, std::uint64_t& out, std::string_view help);
  void duration(std::string_view name, Duration& out, std::string_view help);
  static bool always(std::string_view /*value*/) { return true; }

  // Reads up to the first argument that is no flag, or behind "--". An Exit: help was asked for (code 0), or something
  // is wrongly written (code 2); the outs are then half filled.
  std::optional<Exit> parse(const std::vector<std::string>& arguments);

  // Sets a declared flag as if it had been given. Returns what is wrong with the value, or nothing.
  std::string set(const std::string& name, const std::string& value);

  const Flags& all() const { return flags_; }
  // The flag that an unknown name most likely means; empty if none is similar.
  std::string nearest(std::string_view name) const;
  const std::vector<std::string>& rest() const { return rest_; }  // the arguments that are no flags
  bool given(std::string_view name) const;
  // A flag that was given more than once, so that only its last value counts; empty if there is none.
  [[nodiscard]] const std::string& repeated() const { return repeated_; }
  // Names of the flags whose value isn't the default, in the order in which they were first given.
  std::vector<std::string> changed() const;
  std::string usage() const;
  Exit wrong(const std::string& text) const;  // a usage error: `text`, and how to get help

 private:
  void add(std::string_view name, Flag flag);
  std::optional<Exit> parse_one(const std::vector<std::string>& arguments, std::size_t& at);

  const std::string command_, head_;
  std::vector<std::string> topics_;  // in the order of their first use
  std::string topic_;
  Flags flags_;
  std::vector<std::string> given_;
  std::string repeated_;
  std::vector<std::string> rest_;
};

// Go's %q for what people type: quotes, backslashes and control characters escaped.
std::string go_quoted(std::string_view text);

// The one that a mistyped name most likely means; empty if none is similar.
std::string nearest_name(std::string_view name, const std::vector<std::string_view>& names);

}  // namespace rq::config

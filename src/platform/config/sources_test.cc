#include "config/sources.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>
#include <set>

#include "config/flags.h"

namespace rq::config {
namespace {

using Outcome = std::variant<Options, Exit>;

// `file` stands for the content of /etc/rqlite/node.toml.
std::variant<Settings, Exit> parse_sources(Names arguments, Environment environment, const std::string& file) {
  environment.emplace("RQLITED_CONFIG", "/etc/rqlite/node.toml");
  environment.emplace(kSavedFileVariable, file);
  return parse({.arguments = std::move(arguments), .environment = std::move(environment)});
}

Outcome outcome_of(const std::variant<Settings, Exit>& parsed) {
  if (const auto* exit = std::get_if<Exit>(&parsed)) return *exit;
  Options options = std::get<Settings>(parsed).options;
  options.given.clear();  // it names the sources, which these tests vary
  return options;
}

Outcome from_flags(Names arguments) { return outcome_of(parse({.arguments = std::move(arguments)})); }
Outcome from_file(const std::string& file) { return outcome_of(parse_sources({"/d"}, {}, file)); }
Outcome from_variables(Environment environment) {
  return outcome_of(parse_sources({"/d"}, std::move(environment), ""));
}

std::string error_of(const Outcome& outcome) {
  const auto* exit = std::get_if<Exit>(&outcome);
  return exit == nullptr ? "accepted" : exit->text;
}

void expect_same(const Outcome& outcome, const Names& arguments) {
  const Outcome expected = from_flags(arguments);
  EXPECT_EQ(error_of(expected), "accepted");
  EXPECT_TRUE(outcome == expected) << error_of(outcome);
}

// Writes random settings into all sources, and the ones that should win into a plain command line.
class RandomSettings {
 public:
  explicit RandomSettings(unsigned seed) : random_(seed) {}

  void add(const std::string& name, const FlagSet::Flag& flag) {
    const std::size_t sources = 1 + pick(15);  // a bit for each, in the order of rising precedence
    std::string winner;
    if ((sources & 1) != 0 && !flag.is_list)
      (defaults_ += defaults_.empty() ? "" : ",") += name + "=" + (winner = value(name, flag));
    if ((sources & 2) != 0) file_ += key(name) + " = " + literal(flag, winner = value(name, flag)) + line_end();
    if ((sources & 4) != 0) environment_[variable(name)] = winner = value(name, flag);
    if ((sources & 8) != 0) arguments_.push_back("-" + name + "=" + (winner = value(name, flag)));
    if (!winner.empty()) winners_.push_back("-" + name + "=" + winner);
  }
  std::size_t pick(std::size_t count) { return random_() % count; }

  Outcome actual() const {
    Names arguments = arguments_;
    arguments.push_back("-defaults=" + defaults_);
    return outcome_of(parse_sources(arguments, environment_, file_));
  }
  const Names& winners() const { return winners_; }

 private:
  std::string one_of(const Names& choices) { return choices[pick(choices.size())]; }
  std::string line_end() { return one_of({"\n", "\r\n", "  # comment\n\n"}); }

  // Most values pass validation, so that the options themselves are compared.
  std::string value(const std::string& name, const FlagSet::Flag& flag) {
    const std::string number = std::to_string(1 + pick(9));
    if (flag.is_path != nullptr) return one_of({"/dev/null", "/dev/zero", "/"});
    if (flag.is_list) return one_of({"a:" + number, "a:1,b:" + number});
    if (name.ends_with("-addr") || name == "otlp-endpoint") return name.substr(1) + ":" + number;
    if (name == "log-level") return one_of({"debug", "warn", "off"});
    if (name == "log-format") return one_of({"text", "json"});
    if (name == "disco-mode") return one_of({"consul-kv", "etcd-kv"});
    switch (flag.type) {
      case FlagSet::Type::Text:
        return one_of({number, "a b", "x=\"#\\\u00e9" + number});
      case FlagSet::Type::Boolean:
        return one_of({"true", "false"});
      case FlagSet::Type::Integer:
      case FlagSet::Type::Unsigned:
        return number + "00000";
      case FlagSet::Type::Size:
        return number + one_of({"GiB", "000000000"});
      case FlagSet::Type::Time:
        return name.find("heartbeat") != std::string::npos || name.find("lease") != std::string::npos
                   ? "5" + number + "0ms"
                   : number + one_of({"s", "d", "d12h", ".5m"});
    }
    return "";
  }

  std::string key(std::string name) {
    const std::size_t dash = name.find('-');
    if (dash != std::string::npos && pick(3) == 0 && !name.starts_with("join")) name[dash] = '.';
    if (pick(2) == 0) std::ranges::replace(name, '-', '_');
    return name;
  }

  std::string literal(const FlagSet::Flag& flag, std::string text) {
    if (flag.type == FlagSet::Type::Boolean || text.find_first_not_of("0123456789") == std::string::npos) return text;
    if (!flag.is_list || pick(2) == 0) return pick(2) == 0 ? go_quoted(text) : "'" + text + "'";
    if (const std::size_t comma = text.find(','); comma != std::string::npos) text.replace(comma, 1, "',\n  '");
    return "['" + text + "',]";
  }

  static std::string variable(const std::string& name) {
    std::string out = "RQLITED_";
    for (const char c : name) out += c == '-' ? '_' : static_cast<char>(c - 'a' + 'A');
    return out;
  }

  std::mt19937 random_;
  Names arguments_, winners_;
  Environment environment_;
  std::string file_, defaults_;
};

// The judge is the command line: settings spread over all sources give the same options, or the same validation
// error, as the values with the highest precedence given as flags.
TEST(Sources, GiveTheSameOptionsAsFlagsWithTheRightPrecedence) {
  FlagSet::Flags flags;  // only their descriptions are used
  (void)parse({.arguments = {"-version"}, .more = [&flags](FlagSet& declared) { flags = declared.all(); }});
  for (const char* name : {"version", "config", "defaults"}) flags.erase(name);
  const FlagSet::Flag data_dir = flags.extract("data-dir").mapped();
  const std::map<std::string, Names> prerequisites = {{"http-cert", {"http-key"}},
                                                      {"http-key", {"http-cert"}},
                                                      {"node-cert", {"node-key"}},
                                                      {"node-key", {"node-cert"}},
                                                      {"otlp-cert", {"otlp-key"}},
                                                      {"otlp-key", {"otlp-cert"}},
                                                      {"http-verify-common-name", {"http-verify-client"}},
                                                      {"node-verify-common-name", {"node-verify-client"}}};
  std::set<std::string> compared = {"trace-profile"};  // which is always refused
  unsigned seed = 0;
  for (int round = 0; round < 20; ++round) {
    for (const auto& [name, flag] : flags) {
      RandomSettings settings(++seed);
      std::set<std::string> chosen = {name};
      if (prerequisites.contains(name)) chosen.insert(prerequisites.at(name).front());
      if (name.starts_with("otlp-")) chosen.insert("otlp-endpoint");
      for (std::size_t others = settings.pick(4); others > 0; --others)
        chosen.insert(std::next(flags.begin(), static_cast<std::ptrdiff_t>(settings.pick(flags.size())))->first);
      for (const std::string& one : chosen) settings.add(one, flags.at(one));
      settings.add("data-dir", data_dir);
      const Outcome actual = settings.actual(), expected = from_flags(settings.winners());
      ASSERT_TRUE(actual == expected) << "seed " << seed << ": " << testing::PrintToString(settings.winners()) << "\n"
                                      << error_of(actual) << "\n"
                                      << error_of(expected);
      if (std::holds_alternative<Options>(actual)) compared.insert(name);
    }
  }
  for (const auto& [name, flag] : flags) EXPECT_TRUE(compared.contains(name)) << name << " was never valid";
}

TEST(Sources, AcceptTheOrdinaryFormsOfAFile) {
  for (const char* file : {"node-id = '1'\njoin = 'a:1, b:2'\njoin-attempts = 7\nscrub-int = '0'",
                           "NODE_ID = 1\nscrub_int = 0\n-join = ['a:1', 'b:2']\n--join-attempts = 0x7\n[empty]",
                           "node.id = '1'\njoin = ['a:1', 'b:2']\nJoin-Attempts = 7\n[scrub]\nint = '0s'"})
    expect_same(from_file(file), {"-node-id=1", "-join=a:1,b:2", "-join-attempts=7", "-scrub-int=0", "/d"});
  expect_same(from_file("join = []\nauth = ''\n"), {"/d"});
}

TEST(Sources, ResolveRelativePathsAgainstTheDirectoryOfTheFile) {
  const auto options = [](const std::string& file) {
    return std::get<Options>(outcome_of(parse_sources({}, {}, file)));
  };
  EXPECT_EQ(options("data-dir = 'data'").data_dir, "/etc/rqlite/data");
  for (const std::string value : {"stdout", "https://h/p", "file:out", "/cdc.json"})
    EXPECT_EQ(options("data-dir = '/d'\ncdc-config = '" + value + "'").cdc_config, value);
  EXPECT_EQ(options("data-dir = '/d'\ncdc-config = 'cdc.json'").cdc_config, "/etc/rqlite/cdc.json");
  EXPECT_EQ(options("data-dir = '/d'\ndisco-config = 'dns.json'").disco_config, "/etc/rqlite/dns.json");
  EXPECT_EQ(options("data-dir = '/d'\ndisco-config = '''\n {}'''").disco_config, " {}");
  EXPECT_EQ(error_of(from_file("extensions-path = ['/', 'none.so']")),
            "fatal: extension path does not exist: /etc/rqlite/none.so\n");
  EXPECT_EQ(error_of(outcome_of(parse_sources({"-config", "/dev/fd/63"}, {}, "data-dir = 'data'"))),
            "/dev/fd/63:1: data-dir must be an absolute path, because the configuration is not read from a file in a "
            "directory\n");
}

TEST(Sources, RefuseAWrongFileWithTheLineAndTheFix) {
  const std::pair<std::string, std::string> cases[] = {
      {"fk = true\nhttp-adr = 'a:1'", R"(2: unknown key "http-adr"; did you mean "http-addr"?)"},
      {"[http]\n\nadr = 'a:1'", R"(3: unknown key "http.adr"; did you mean "http-addr"?)"},
      {"RQLITED_FK = true", R"(1: unknown key "RQLITED_FK"; did you mean "fk"?)"},
      {"[http]\nnode-id = 'n'", R"(2: unknown key "http.node-id"; move node-id above the first [table] header)"},
      {"[disco.config]\nname = 'n'",
       R"(2: unknown key "disco.config.name"; disco-config must be a string, not a table)"},
      {"zzz = 1\naaa = 1", R"(1: unknown key "zzz"; the keys are the flag names that "rqlited -h" lists)"},
      {"node_id = 'a'\n[node]\nid = 'b'", "3: node-id is already set on line 1"},
      {"fk = 'true'", "1: fk must be true or false, without quotation marks"},
      {"fk = 1", "1: fk must be true or false"},
      {"join-attempts = 1.5", "1: join-attempts must be an integer"},
      {"node-id = 1_0", "1: node-id must be a string, in quotation marks"},
      {"node-id = 0xF4240", "1: node-id must be a string, in quotation marks"},
      {"node-id = ['a']", "1: node-id must be a string, in quotation marks"},
      {"join = ['a:1', 2]", "1: join must be a string or an array of strings"},
      {"join = ['a:1,b:2']", "1: an item of join contains a comma; write each item as a separate string"},
      {R"(node-id = "a\u0000")", "1: node-id must not contain a NUL character"},
      {"auth = '~/users'", "1: auth starts with ~, which is not expanded in this file; write the full path"},
      {"raft-snap = -1", R"(1: invalid value "-1" for raft-snap: parse error; expected a non-negative integer)"},
      {"tx-timeout = 30", R"(1: invalid value "30" for tx-timeout: parse error; expected a duration with a unit, )"
                          R"(such as "500ms", "30s", "1h30m" or "1d")"},
      {"node-id = n1", R"(1: invalid TOML at column 12: expected true, false, an integer, or a string in quotation )"
                       R"(marks, such as "n1" or "30s")"},
      {"config = 'other'", "1: config cannot be set in the configuration file; remove it"},
      {"version = true", "1: version cannot be set in the configuration file; remove it"}};
  for (const auto& [file, error] : cases)
    EXPECT_TRUE(from_file(file) == Outcome(Exit{2, "/etc/rqlite/node.toml:" + error + "\n"}))
        << error_of(from_file(file));
  for (const char* file : {"\ndisco-config = tsecret", "\ndisco-config = 12secret", "\ndisco-config = 'secret",
                           "disco-config = 'secret'\ndisco-config = 'secret'", "\ndisco-config: secret"}) {
    const std::string error = error_of(from_file(file));
    EXPECT_TRUE(error.starts_with("/etc/rqlite/node.toml:2: invalid TOML at column ")) << error;
    EXPECT_EQ(error.find("sec"), std::string::npos) << error;
  }
}

TEST(Sources, NameTheLineOfAnyDamageInAFile) {
  const std::string file =
      "node-id = \"n1\" # one\njoin = ['a:1', \"\"\"b:2\"\"\"]\nfk = true\n[tx]\nmax = {open = 10}\n";
  const Names damage = {"",  "[", "]", "[[", "{",  "}",  "=",      ".",      ",",      "\"",     "'",
                        "#", "-", "0", " ",  "\n", "\r", "\u00a0", "\u00e9", "\u201c", "\u3042", "\\"};
  for (std::size_t at = 0; at < file.size(); ++at)
    for (const std::string& text : damage)
      for (const std::size_t replaced : {0U, 1U}) {
        const std::string damaged = std::string(file).replace(at, replaced, text), error = error_of(from_file(damaged));
        EXPECT_TRUE(error == "accepted" || error.starts_with("fatal: ") || error.starts_with("/etc/rqlite/node.toml:"))
            << damaged << error;
      }
}

TEST(Sources, ReadAFileInAnyUnicodeEncoding) {
  std::string directory = testing::TempDir() + "config-XXXXXX";
  ASSERT_NE(::mkdtemp(directory.data()), nullptr);
  const std::string path = directory + "/node.toml", unreadable = "cannot read the configuration file " + path + ": ";
  const auto read = [&path](const std::string& bytes) {
    std::ofstream(path, std::ios::binary) << bytes;
    return from_flags({"-config", path, "/d"});
  };
  EXPECT_EQ(error_of(from_flags({"-config", path, "/d"})), unreadable + "no such file or directory\n");
  EXPECT_TRUE(error_of(from_flags({"-config", directory, "/d"})).ends_with(": is a directory\n"));
  expect_same(read(""), {"/d"});
  expect_same(read("\xEF\xBB\xBF" + std::string("fk = true\r\n")), {"-fk", "/d"});
  std::string utf16 = "\xFF\xFE";
  for (const char c : std::string("fk = true\r\n")) utf16 += {c, '\0'};
  expect_same(read(utf16), {"-fk", "/d"});
  EXPECT_TRUE(error_of(read("node-id = '\xE9'")).starts_with(unreadable));
  EXPECT_EQ(error_of(read(std::string(65537, '#'))), unreadable + "it is larger than 64 KiB\n");
  std::filesystem::remove_all(directory);
}

TEST(Sources, AcceptTheOrdinaryFormsOfAVariable) {
  expect_same(from_variables({{"RQLITED_FK", "Yes"},
                              {"RQLITED_RAFT_SHUTDOWN_STEPDOWN", "off"},
                              {"RQLITED_NODE_ID", "n1\r\n"},
                              {"RQLITED_JOIN", "a:1, b:2"},
                              {"RQLITED_HTTP_ADDR", ""}}),
              {"-fk", "-raft-shutdown-stepdown=false", "-node-id=n1", "-join=a:1,b:2", "/d"});
  EXPECT_EQ(error_of(from_variables({{"RQLITED_FK", "maybe"}})),
            "invalid value \"maybe\" for RQLITED_FK: parse error; expected true or false\n");
  EXPECT_EQ(error_of(from_variables({{"RQLITED_NODE_ID", "\"n1\""}})),
            "the value of RQLITED_NODE_ID is enclosed in quotation marks, which would be part of it; remove them\n");
}

TEST(Sources, WarnOnlyAboutUnknownVariablesThatHaveNoOtherPurpose) {
  Environment environment;
  for (const std::string name :
       {"OPTS", "OLD", "NEXT", "PATH", "VERSION", "AFTER_DISK_FAILURE", "PORT", "PORT_4001_TCP_ADDR", "SERVICE_HOST",
        "SERVICE_PORT_HTTP", "NODES_SERVICE_HOST", "NODES_PORT", "NAME", "ENV_HOME", "HTTP_ADR", "node_id", "SECRET"})
    environment["RQLITED_" + name] = "1";
  environment["RQLITED"] = "1";
  const auto parsed = parse_sources({"/d"}, environment, "");
  expect_same(outcome_of(parsed), {"/d"});
  const std::string ignoring = "ignoring the unknown environment variable RQLITED_";
  EXPECT_EQ(std::get<Settings>(parsed).warnings,
            (Names{ignoring + "HTTP_ADR; did you mean RQLITED_HTTP_ADDR?", ignoring + "SECRET",
                   ignoring + "node_id; did you mean RQLITED_NODE_ID?"}));
}

TEST(Sources, DoNotPreventHelpAndVersion) {
  for (const char* flag : {"-h", "-version"})
    EXPECT_EQ(std::get<Exit>(parse_sources({flag}, {{"RQLITED_FK", "maybe"}}, "not TOML")).code, 0);
}

TEST(Sources, DoNotLetAStrayArgumentReplaceTheDataDirectory) {
  const auto with_file = [](const Names& arguments) {
    return outcome_of(parse_sources(arguments, {}, "data-dir = '/a'"));
  };
  expect_same(with_file({"/b"}), {"/b"});
  for (const Names& arguments : {Names{"-fk", "true"}, {"-data-dir", "/b", "/c"}, {"-defaults", "data-dir=/b", "c"}})
    EXPECT_TRUE(error_of(with_file(arguments)).starts_with("unexpected argument \"" + arguments.back()));
  EXPECT_EQ(error_of(with_file({""})), "fatal: data directory path is required\n");
  for (const char* defaults : {"fk", "nosuch=1", "config=f"})
    EXPECT_TRUE(error_of(with_file({"-defaults", defaults})).starts_with("-defaults must be a list of NAME=VALUE"));
}

}  // namespace
}  // namespace rq::config

// sim SEED [COUNT]          replays one seed and tells its story, or judges COUNT seeds from SEED on
// sim --seeds FILE          judges the seeds of a file (one a line, # begins a comment)
// sim --fresh COUNT [DRAW]  judges seeds of every range, chosen by DRAW or else by RQ_COMMIT_SEED
// sim --mutants [COUNT]     plants each bug and counts the seeds until it is found (at most COUNT each)
// sim --mutant NAME SEED    the story of one seed with one bug
// The same seed is the same run: every 25th is run twice and the traces are compared.
#include <sqlite3.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "base/log.h"
#include "sim/run.h"
#include "sim/settings.h"

namespace {

using namespace rq::sim;

struct Tally {
  unsigned passed = 0, failed = 0;
  std::uint64_t operations = 0, acknowledged = 0, transactions = 0, faults = 0;
  unsigned concurrent_seeds = 0, row_lock_seeds = 0;
  ConcurrentCounts concurrent;
};

constexpr int kFound = 3, kUnequal = 4;
constexpr unsigned kSeedsForAllPaths = 20;  // so many must take every path of concurrent transactions
constexpr unsigned kSeedsForRowLockPaths = 12;
constexpr rlim_t kCpuSecondsMax = 40;  // a run takes about a quarter of a second

// In a process of its own: a broken assertion ends that one only. 0: fine.
int run_apart(const RunOptions& options, std::string& what, Tally* tally = nullptr, bool twice = false) {
  int pipe_ends[2];
  if (pipe(pipe_ends) != 0) std::abort();
  std::fflush(stdout);
  const pid_t child = fork();
  if (child == 0) {
    close(pipe_ends[0]);
    const rlimit bound{kCpuSecondsMax, kCpuSecondsMax};  // a run that never ends is a fault too
    setrlimit(RLIMIT_CPU, &bound);
    const Verdict verdict = run(options);
    std::string report;
    int code = 0;
    if (verdict.violation) {
      report = *verdict.violation;
      code = kFound;
    } else if (twice && run(options).trace != verdict.trace) {
      report = "the same seed gave another run";
      code = kUnequal;
    } else {
      report = std::to_string(verdict.operations) + " " + std::to_string(verdict.acknowledged) + " " +
               std::to_string(verdict.transactions) + " " + std::to_string(verdict.faults);
      for (std::size_t path = 0; path < ConcurrentCounts::kNames.size(); ++path)
        report += " " + std::to_string(verdict.concurrent[path]);
    }
    if (write(pipe_ends[1], report.data(), report.size()) < 0) code = 1;
    std::fflush(stdout);
    _exit(code);
  }
  close(pipe_ends[1]);
  char buffer[4096];
  for (ssize_t got = 0; (got = read(pipe_ends[0], buffer, sizeof buffer)) > 0;)
    what.append(buffer, static_cast<std::size_t>(got));
  close(pipe_ends[0]);
  int status = 0;
  waitpid(child, &status, 0);
  if (WIFSIGNALED(status)) {
    const bool endless = WTERMSIG(status) == SIGXCPU || WTERMSIG(status) == SIGKILL;
    what = endless ? "it goes round and round"
                   : "the process died of signal " + std::to_string(WTERMSIG(status)) + " (a broken assertion?)";
    return kFound;
  }
  if (WEXITSTATUS(status) == 0 && tally) {
    std::istringstream numbers(what);
    const auto add = [&numbers](std::uint64_t& sum) {
      std::uint64_t number = 0;
      if (numbers >> number) sum += number;
    };
    for (std::uint64_t* sum : {&tally->operations, &tally->acknowledged, &tally->transactions, &tally->faults})
      add(*sum);
    for (std::size_t path = 0; path < ConcurrentCounts::kNames.size(); ++path) add(tally->concurrent[path]);
    if (options.seed >= kTenthGeneration && options.seed < kLeaseSeeds)
      ++(options.seed >= kRowLockSeeds ? tally->row_lock_seeds : tally->concurrent_seeds);
  }
  return WEXITSTATUS(status);
}

void judge(std::uint64_t seed, Tally& tally) {
  std::string what;
  if (run_apart({.seed = seed}, what, &tally, seed % 25 == 1) == 0) {
    ++tally.passed;
    return;
  }
  ++tally.failed;
  std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed), what.c_str());
  std::fflush(stdout);
}

// False: the seeds have missed a path.
bool report_concurrent(const Tally& tally) {
  if (tally.concurrent_seeds + tally.row_lock_seeds == 0) return true;
  bool complete = true;
  std::printf("concurrent transactions in %u seeds:\n", tally.concurrent_seeds + tally.row_lock_seeds);
  for (std::size_t path = 0; path < ConcurrentCounts::kNames.size(); ++path) {
    const bool needs_row_locks = path >= ConcurrentCounts::RowCommit;
    if (needs_row_locks && tally.row_lock_seeds == 0) break;
    const bool missed = tally.concurrent[path] == 0 && (needs_row_locks ? tally.row_lock_seeds >= kSeedsForRowLockPaths
                                                                        : tally.concurrent_seeds >= kSeedsForAllPaths);
    std::printf("%8llu %s%s\n", static_cast<unsigned long long>(tally.concurrent[path]),
                ConcurrentCounts::kNames[path].data(), missed ? ": NOT TESTED" : "");
    complete = complete && !missed;
  }
  return complete;
}

int report(const Tally& tally, std::chrono::steady_clock::time_point begun) {
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count();
  std::printf(
      "%u passed, %u failed; %llu operations, %llu acknowledged, %llu transactions, %llu faults; %.0f seeds per "
      "minute\n",
      tally.passed, tally.failed, static_cast<unsigned long long>(tally.operations),
      static_cast<unsigned long long>(tally.acknowledged), static_cast<unsigned long long>(tally.transactions),
      static_cast<unsigned long long>(tally.faults), (tally.passed + tally.failed) * 60 / std::max(seconds, 0.001));
  return report_concurrent(tally) && tally.failed == 0 ? 0 : 1;
}

int story(const RunOptions& options) {
  const Verdict verdict = run(options);
  std::printf(
      "seed %llu: %s; %zu operations, %zu acknowledged, %zu transactions, %llu entries, %zu terms, %zu faults, %llu "
      "events, %.1f virtual "
      "seconds, trace %016llx%s\n",
      static_cast<unsigned long long>(options.seed), verdict.violation ? verdict.violation->c_str() : "fine",
      verdict.operations, verdict.acknowledged, verdict.transactions, static_cast<unsigned long long>(verdict.entries),
      verdict.terms, verdict.faults, static_cast<unsigned long long>(verdict.events), verdict.virtual_seconds,
      static_cast<unsigned long long>(verdict.trace), verdict.gave_up ? ", a history was too large to be judged" : "");
  return verdict.violation ? 1 : 0;
}

// `from_known`: each search begins at known_seed() and wraps around.
int mutants(unsigned seeds_max, const std::string& only, bool from_known = false) {
  unsigned missed = 0;
  std::printf("%-24s %6s  %-60s %s\n", "mutant", "seeds", "what it does", "found as");
  for (const Mutant mutant : all_mutants()) {
    if (!only.empty() && only != name_of(mutant)) continue;
    const std::uint64_t first = first_seed(mutant);
    const unsigned skipped = from_known ? known_seed(mutant) - 1 : 0;
    unsigned seed = 1;
    std::string what;
    for (; seed <= seeds_max; ++seed) {
      what.clear();
      if (run_apart({.seed = first + (skipped + seed - 1) % seeds_max + 1, .mutant = mutant}, what) != 0) break;
    }
    if (seed > seeds_max) {
      ++missed;
      what = "NOT FOUND";
    }
    std::printf("%-24s %6u  %-60s %.100s\n", std::string(name_of(mutant)).c_str(), seed,
                std::string(about(mutant)).c_str(), what.c_str());
    std::fflush(stdout);
  }
  std::printf("%u mutants, %u not found within %u seeds\n", static_cast<unsigned>(all_mutants().size()), missed,
              seeds_max);
  return missed == 0 ? 0 : 1;
}

int from_file(const std::string& path) {
  const auto begun = std::chrono::steady_clock::now();
  std::ifstream in(path);
  if (!in) {
    std::printf("can't read %s\n", path.c_str());
    return 2;
  }
  Tally tally;
  for (std::string line; std::getline(in, line);)
    if (!line.empty() && line[0] != '#') judge(std::strtoull(line.c_str(), nullptr, 10), tally);
  return report(tally, begun);
}

int from_all_ranges(std::uint64_t count, std::uint64_t draw) {
  const auto begun = std::chrono::steady_clock::now();
  std::printf("sim --fresh %s %s\n", std::to_string(count).c_str(), std::to_string(draw).c_str());
  rq::test::SeededRng rng(draw);
  Tally tally;
  for (std::size_t end = 1; end < std::size(kSeedRanges); ++end) {
    const std::uint64_t first = kSeedRanges[end - 1];
    const bool is_newest = end + 1 == std::size(kSeedRanges);
    for (std::uint64_t left = is_newest ? count : (count + 3) / 4; left > 0; --left)
      judge(first + rng.below(kSeedRanges[end] - first), tally);
  }
  return report(tally, begun);
}

constexpr std::string_view kUsage =
    "sim SEED                       tells the story of one run; --log adds the product's own log\n"
    "sim SEED COUNT                 judges so many seeds, prints those that fail\n"
    "sim --fresh [COUNT [DRAW]]     COUNT seeds of the newest range and a quarter as many of each other one;\n"
    "                               the number DRAW selects them, and ./dev derives its default from the commit\n"
    "sim --seeds FILE               those in the file, one a line\n"
    "sim --mutants [SEEDS] [NAME]   plants each bug, or one, and says how many seeds it takes to find it\n"
    "sim --known-mutants [SEEDS]    the same, but each search begins at a seed that is known to detect the bug\n"
    "sim --mutant NAME SEED         the story of one run with a planted bug\n"
    "Seeds from 1048576 on draw faults of the database file, too; from 8388608 on outages of disks,\n"
    "from 16777216 on writes that are done once, from 67108864 on the journal of changes, from 134217728 on\n"
    "transactions that clients hold open, from 268435456 on changes that are delivered. Seeds from 536870912 to\n"
    "1073741823 add rolling upgrades of SQLite, those from 1073741824 to 2147483647 long writes that are stopped.\n"
    "Seeds from 2147483648 to 4294967295 use the timing of named databases.\n"
    "Seeds from 20812000000 on add requests of sessions, from 20812500000 on concurrent transactions.\n"
    "Seeds from 281474976710656 on use edition 2: row locks beside triggers, FTS5 and migrations.\n";

int usage(std::FILE* where, int code) { return std::fputs(kUsage.data(), where), code; }

bool is_number(const std::string& word) {
  return !word.empty() && word.find_first_not_of("0123456789") == std::string::npos;
}

}  // namespace

int main(int argc, char** argv) {
  std::vector<std::string> words(argv + 1, argv + argc);
  const auto number = [&](std::size_t at, std::uint64_t otherwise) {
    return at < words.size() ? std::strtoull(words[at].c_str(), nullptr, 10) : otherwise;
  };
  // the product's own log, and SQLite's, between the lines of the story
  const bool loud = std::erase(words, "--log") > 0;
  if (loud)
    sqlite3_config(
        SQLITE_CONFIG_LOG, +[](void*, int code, const char* text) { std::printf("sqlite %d: %s\n", code, text); },
        nullptr);
  rq::log::set_level(loud ? rq::log::Level::Info : rq::log::Level::Off);
  const std::string command = words.empty() ? "1" : words[0];
  if (command == "--help" || command == "-h") return usage(stdout, 0);
  if (command == "--mutants") return mutants(static_cast<unsigned>(number(1, 40)), words.size() > 2 ? words[2] : "");
  if (command == "--known-mutants") return mutants(static_cast<unsigned>(number(1, 200)), "", /*from_known=*/true);
  if (command == "--seeds" && words.size() == 2) return from_file(words[1]);
  if (command == "--mutant" && words.size() == 3) {
    const auto mutant = mutant_named(words[1]);
    if (!mutant) return usage(stderr, 2);
    return story({.seed = number(2, 1), .mutant = *mutant, .print_story = true});
  }
  if (command == "--fresh") {
    const char* const of_commit = std::getenv("RQ_COMMIT_SEED");
    return from_all_ranges(number(1, 20), number(2, of_commit ? std::strtoull(of_commit, nullptr, 10) : 1));
  }
  if (!is_number(command)) return usage(stderr, 2);
  const auto begun = std::chrono::steady_clock::now();
  const std::uint64_t first = number(0, 1), count = number(1, 1);
  if (count == 1) return story({.seed = first, .print_story = true});
  Tally tally;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    judge(seed, tally);
    const unsigned judged = tally.passed + tally.failed;
    if (judged % 500 == 0)
      std::fprintf(stderr, "%u of %llu seeds, %u failed\n", judged, static_cast<unsigned long long>(count),
                   tally.failed);
  }
  return report(tally, begun);
}

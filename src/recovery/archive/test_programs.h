// Other programs that the tests of Storage run: Debian's `age`, and the stand-ins for object stores.
#pragma once

#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <stdexcept>
#include <string>
#include <vector>

#include "archive/test_storage_helpers.h"

namespace rq::archive::testing {

// A child process whose standard input and output are connected to this object.
class ChildProcess {
 public:
  explicit ChildProcess(std::vector<std::string> arguments) {
    std::vector<char*> pointers;
    pointers.reserve(arguments.size() + 1);
    for (std::string& argument : arguments) pointers.push_back(argument.data());
    pointers.push_back(nullptr);
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) throw std::runtime_error("socketpair");
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO}) ::posix_spawn_file_actions_adddup2(&actions, ends[1], fd);
    const int failure = ::posix_spawnp(&pid_, pointers[0], &actions, nullptr, pointers.data(), environ);
    ::posix_spawn_file_actions_destroy(&actions);
    ::close(ends[1]);
    socket_ = ends[0];
    if (failure != 0) throw std::runtime_error("cannot run " + arguments[0]);
  }
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;
  ~ChildProcess() {
    ::shutdown(socket_, SHUT_WR);
    int status = -1;
    ::waitpid(pid_, &status, 0);
    ::close(socket_);
    EXPECT_EQ(status, 0);
  }

  void write_line(const std::string& line) const {
    EXPECT_EQ(::send(socket_, (line + "\n").data(), line.size() + 1, MSG_NOSIGNAL), std::ssize(line) + 1);
  }
  std::string read_line() const {
    std::string line;
    for (char c = 0; ::read(socket_, &c, 1) == 1 && c != '\n';) line += c;
    return line;
  }

 private:
  pid_t pid_ = 0;
  int socket_ = -1;
};

// Waits for the program, expects it to succeed, and returns the first line of its output.
inline std::string run_program(std::vector<std::string> arguments) {
  return ChildProcess(std::move(arguments)).read_line();
}

// The content of a new key file.
inline std::string new_age_key() {
  const ChildProcess keygen({"sh", "-c", "age-keygen 2>/dev/null"});
  std::string text;
  for (std::string line; !(line = keygen.read_line()).empty();) text += line + "\n";
  return text;
}

class FakeObjectStore {
 public:
  explicit FakeObjectStore(const std::string& type)
      : server_({"python3", "-B", RQ_OBJECT_STORE_SERVER, type, scratch_ / ""}),
        config_(
            parse_history_config(R"({"type":")" + type + R"(","sub":)" + server_.read_line() + "}", [](const char*) {
              return nullptr;
            }).value()) {}

  const HistoryConfig& config() const { return config_; }
  // Sets attributes of the class Store in tests/cluster/object_stores.py, or "hang".
  void set(const std::string& json) const {
    server_.write_line(json);
    EXPECT_EQ(server_.read_line(), "ok");
  }

 private:
  const ScratchDirectory scratch_;
  const ChildProcess server_;
  const HistoryConfig config_;
};

inline HistoryConfig directory_config(const std::string& root, const std::string& key_file = "") {
  return {.target = {.type = "file", .options = {{"dir", root}}}, .key_file = key_file};
}

}  // namespace rq::archive::testing

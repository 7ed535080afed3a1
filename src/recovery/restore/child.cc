#include "restore/child.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <system_error>

namespace rq::restore {
namespace {

constexpr int kPollMs = 20;
constexpr int kPollsUntilKill = 25;  // of a worker; a node limits the time of its own shutdown

std::unexpected<Error> system_failure(const char* what) {
  return fail(Errc::Io, std::string(what) + ": " + std::generic_category().message(errno));
}

void yield_to_parent() {
  (void)::setpriority(PRIO_PROCESS, 0, 10);
  constexpr std::string_view kFirstVictim = "1000";
  const int fd = ::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  [[maybe_unused]] const ssize_t written = fd < 0 ? 0 : ::write(fd, kFirstVictim.data(), kFirstVictim.size());
}

// Between fork() and exec only async-signal-safe calls are allowed. Here and below, `output` is -1 for a node.
[[noreturn]] void become_child(char* const* arguments, char* const* environment, pid_t parent, int output) {
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);  // NOLINT(concurrency-mt-unsafe): the child has one thread
  if (::prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || ::getppid() != parent) ::_exit(127);
  if (output >= 0 && (::dup2(output, STDOUT_FILENO) < 0 || ::dup2(output, STDERR_FILENO) < 0)) ::_exit(127);
  if (::close_range(STDERR_FILENO + 1, ~0U, 0) != 0) {  // before Linux 5.9
    rlimit files{};
    (void)::getrlimit(RLIMIT_NOFILE, &files);
    for (rlim_t fd = STDERR_FILENO + 1; fd < files.rlim_cur; ++fd) ::close(static_cast<int>(fd));
  }
  if (output >= 0) yield_to_parent();  // only now, because the descriptors kept its locks and ports in use
  ::execve("/proc/self/exe", arguments, environment);
  ::_exit(127);
}

Result<pid_t> start(std::vector<std::string> arguments, int output) {
  arguments.insert(arguments.begin(), "rqlited");
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  std::vector<char*> environment;
  for (char** variable = environ; *variable != nullptr; ++variable)
    if (output >= 0 || !std::string_view(*variable).starts_with("RQLITED_")) environment.push_back(*variable);
  environment.push_back(nullptr);
  const pid_t parent = ::getpid();
  const pid_t pid = ::fork();
  if (pid < 0) return system_failure("cannot start a process");
  if (pid == 0) become_child(argv.data(), environment.data(), parent, output);
  return pid;
}

// Waits a moment for output, and passes on the complete lines. False: the child has closed it.
bool read_lines(int fd, std::string& pending, const std::function<void(std::string_view)>& on_line) {
  pollfd readable{.fd = fd, .events = POLLIN, .revents = 0};
  if (::poll(&readable, 1, kPollMs) <= 0) return true;
  std::array<char, 4096> buffer{};
  const ssize_t size = ::read(fd, buffer.data(), buffer.size());
  if (size <= 0) return size < 0 && errno == EINTR;
  pending.append(buffer.data(), static_cast<std::size_t>(size));
  for (std::size_t end = pending.find('\n'); end != std::string::npos; end = pending.find('\n')) {
    on_line(std::string_view(pending).substr(0, end));
    pending.erase(0, end + 1);
  }
  return true;
}

Result<int> supervise(pid_t pid, int output, const std::atomic<bool>& stopping,
                      const std::function<void(std::string_view)>& on_line, const WorkerWatch& watch) {
  std::string pending;
  Result<> watched;
  for (int polls_since_stop = 0;; polls_since_stop += stopping ? 1 : 0) {
    if (polls_since_stop == 1) ::kill(pid, SIGTERM);
    if (polls_since_stop == kPollsUntilKill && output >= 0) ::kill(pid, SIGKILL);
    if (watch && watched) watched = watch(pid);
    if (!watched) ::kill(pid, SIGKILL);
    if (output >= 0 && read_lines(output, pending, on_line)) continue;
    int status = 0;
    const pid_t ended = ::waitpid(pid, &status, output >= 0 ? 0 : WNOHANG);
    if (ended == pid && !watched) return fail(watched.error());
    if (ended == pid) return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    if (ended < 0 && errno != EINTR) return system_failure("cannot wait for a process");
    ::poll(nullptr, 0, kPollMs);
  }
}

}  // namespace

Result<int> run_worker(const std::vector<std::string>& arguments, const std::atomic<bool>& stopping,
                       const std::function<void(std::string_view)>& on_line, const WorkerWatch& watch) {
  std::array<int, 2> pipe{};
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return system_failure("cannot create a pipe");
  const Result<pid_t> pid = start(arguments, pipe[1]);
  ::close(pipe[1]);
  Result<int> status = pid ? supervise(*pid, pipe[0], stopping, on_line, watch) : fail(pid.error());
  ::close(pipe[0]);
  return status;
}

Result<int> run_node(const std::vector<std::string>& arguments, const std::atomic<bool>& stopping) {
  RQ_TRY(const pid_t pid, start(arguments, -1));
  return supervise(pid, -1, stopping, nullptr, nullptr);
}

}  // namespace rq::restore

#include "app/rqlited/replace.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "base/log.h"

namespace rq::app {
namespace {

constexpr std::string_view kVariable = "RQLITED_AFTER_DISK_FAILURE";
constexpr int kFirstOwn = 3;                // descriptors behind standard input, output and error
constexpr unsigned kCloseOnExec = 1u << 2;  // CLOSE_RANGE_CLOEXEC, Linux 5.11

// Sockets among them would keep their ports from the next process, and the directory's lock.
void close_all_on_exec() {
  if (::syscall(SYS_close_range, kFirstOwn, ~0u, kCloseOnExec) == 0) return;
  const long end = ::sysconf(_SC_OPEN_MAX);
  for (int fd = kFirstOwn; fd < end; ++fd)
    if (const int flags = ::fcntl(fd, F_GETFD); flags >= 0) (void)::fcntl(fd, F_SETFD, flags | FD_CLOEXEC);
}

std::vector<char*> pointers(std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (std::string& text : texts) out.push_back(text.data());
  out.push_back(nullptr);
  return out;
}

}  // namespace

std::optional<Legacy> legacy() {
  const char* const text = std::getenv(kVariable.data());
  if (text == nullptr) return std::nullopt;
  Legacy out;
  const char* const end = text + std::strlen(text);
  auto take = [&, at = text](auto& number) mutable {
    at = std::from_chars(at, end, number).ptr;
    if (at == end) return false;
    ++at;
    return true;
  };
  take(out.disk_failures);
  take(out.blameless.value);
  bool more = take(out.starts_in_vain);
  for (std::uint64_t id = 0; more && take(id);) more = take(out.blameless_in[id].value);
  return out;
}

void replace_process(const std::vector<std::string>& arguments, const Legacy& legacy) {
  std::vector<std::string> words = arguments;
  std::vector<std::string> environment;
  for (char** entry = environ; *entry != nullptr; ++entry)
    if (!std::string_view(*entry).starts_with(std::string(kVariable) + "=")) environment.emplace_back(*entry);
  environment.push_back(std::string(kVariable) + "=" + std::to_string(legacy.disk_failures) + "," +
                        std::to_string(legacy.blameless.value) + "," + std::to_string(legacy.starts_in_vain));
  for (const auto& [id, index] : legacy.blameless_in)
    environment.back() += "," + std::to_string(id) + ":" + std::to_string(index.value);
  std::fflush(nullptr);
  close_all_on_exec();
  ::execve("/proc/self/exe", pointers(words).data(), pointers(environment).data());
  log::error("rqlited", std::string("failed to restart the process; start rqlited again: ") + std::strerror(errno));
}

std::optional<std::string> forbidden_path(const std::string& data_dir) {
  const auto forbidden = [](const std::string& path) {
    return ::access(path.c_str(), R_OK | W_OK) != 0 && (errno == EACCES || errno == EPERM);
  };
  if (forbidden(data_dir)) return data_dir;
  std::error_code failed;
  for (auto entry = std::filesystem::recursive_directory_iterator(data_dir, failed);
       !failed && entry != std::filesystem::recursive_directory_iterator(); entry.increment(failed))
    if (forbidden(entry->path().string())) return entry->path().string();
  if (failed == std::errc::permission_denied || failed == std::errc::operation_not_permitted) return data_dir;
  return std::nullopt;
}

}  // namespace rq::app

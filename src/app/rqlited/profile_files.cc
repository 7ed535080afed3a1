// -cpu-profile and -mem-profile: what the whole process did, in files that are written when it has stopped.
#include <filesystem>

#include "app/rqlited/parts.h"
#include "base/log.h"
#include "ops/cpu_sampler.h"
#include "ops/profiles.h"

namespace rq::app {
namespace {

class ProfileFiles final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("Logging, metrics and profiling");
    flags.path("cpu-profile", cpu_file_, "Write a CPU profile (collapsed stacks) to this file on graceful shutdown");
    flags.path("mem-profile", heap_file_, "Write heap statistics (malloc_info XML) to this file on graceful shutdown");
  }

  Result<> prepare(io::Disk& disk) override {
    disk_ = &disk;
    for (const auto& [path, what] : {std::pair(cpu_file_, "CPU"), std::pair(heap_file_, "memory")}) {
      if (path.empty()) continue;
      const Result<std::unique_ptr<io::File>> made = disk.open(std::filesystem::absolute(path).string(),
                                                               io::OpenMode::CreateOrOpen);
      if (!made)
        return fail(made.error().code,
                    std::string("failed to create ") + what + " profile file at " + path + ": " + made.error().text());
    }
    if (cpu_file_.empty()) return {};
    auto sampler = ops::CpuSampler::start();
    if (!sampler) return fail(sampler.error().code, "failed to start CPU profiling: " + sampler.error().text());
    sampler_ = *std::move(sampler);
    return {};
  }

  void finish() override {
    if (sampler_) write(cpu_file_, sampler_->stop());
    if (!heap_file_.empty()) write(heap_file_, ops::heap_text());
  }

 private:
  void write(const std::string& path, const std::string& text) const {
    if (const Result<> written = io::write_file_atomically(*disk_, std::filesystem::absolute(path).string(), text);
        !written)
      log::error("rqlited", "failed to write profile: " + written.error().text());
  }

  std::string cpu_file_, heap_file_;
  io::Disk* disk_ = nullptr;  // from prepare() on
  std::unique_ptr<ops::CpuSampler> sampler_;
};

}  // namespace

std::unique_ptr<Part> make_profile_files() { return std::make_unique<ProfileFiles>(); }

}  // namespace rq::app

#include "database/image_server.h"

#include <xxhash.h>
#include <zstd.h>

#include <algorithm>

#include "base/log.h"

namespace rq::database {
namespace {

constexpr std::size_t kWaitingMax = 256;
constexpr auto kHeldIdle = std::chrono::seconds(60);
constexpr auto kApplyWait = std::chrono::seconds(10);
constexpr auto kLook = std::chrono::seconds(5);
constexpr int kCompression = 1;  // the network is seldom slower than that

}  // namespace

std::uint64_t piece_checksum(std::string_view bytes, std::uint64_t offset) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), offset);
}

std::string packed_piece(std::string bytes, std::uint64_t offset, bool zstd) {
  pb::ReadImageResponse out;
  out.set_checksum(piece_checksum(bytes, offset));
  if (zstd) {
    std::string packed(ZSTD_compressBound(bytes.size()), '\0');
    const std::size_t size = ZSTD_compress(packed.data(), packed.size(), bytes.data(), bytes.size(), kCompression);
    if (ZSTD_isError(size) == 0 && size < bytes.size()) {
      packed.resize(size);
      out.set_zstd(true);
      bytes = std::move(packed);
    }
  }
  out.set_data(std::move(bytes));
  return out.SerializeAsString();
}

bool is_staged_name(std::string_view name) {
  const auto allowed = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-'; };
  return !name.empty() && name.size() <= 100 && std::ranges::all_of(name, allowed);
}

ImageServer::ImageServer(store::Store& store, const Clock& clock, cluster::PeerDoor& door)
    : store_(store), clock_(clock) {
  loop_.wake_within(kLook);
  door.add<pb::ReadImageRequest>(
      {.type = transport::CallType::ReadImage,
       .serve = [this](pb::ReadImageRequest& message, cluster::PeerDoor::Responder responder) {
         read(std::move(message), std::move(responder));
       }});
  door.add<pb::HoldStateRequest>(
      {.type = transport::CallType::HoldState,
       .serve = [this](pb::HoldStateRequest& request, cluster::PeerDoor::Responder responder) {
         hold_when_applied(request, std::move(responder));
       }});
}

void ImageServer::stop() {
  std::deque<Request> left;
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    left.swap(requests_);
  }
  for (const Request& request : left) request.responder->reply(fail(Errc::Closed));
  loop_.stop();
}

void ImageServer::read(pb::ReadImageRequest&& message, cluster::PeerDoor::Responder responder) {
  {
    const std::lock_guard lock(mutex_);
    if (!stop_ && requests_.size() < kWaitingMax) {
      requests_.push_back({std::move(message), std::move(responder)});
      return loop_.wake();
    }
  }
  responder->reply(fail(Errc::Busy, "too many snapshot transfers are waiting"));
}

void ImageServer::hold_when_applied(const pb::HoldStateRequest& request, cluster::PeerDoor::Responder responder) {
  store_.wait_applied(
      Index{request.min_index()}, clock_.now() + kApplyWait,
      [this, checked = request.checked(), responder = std::move(responder)](const Result<Index>& applied) {
        if (!applied) return responder->reply(fail(applied.error()));
        hold(checked, responder);
      });
}

void ImageServer::hold(bool checked, cluster::PeerDoor::Responder responder) {
  store_.replica().hold_state(
      [this, checked, responder = std::move(responder)](const Result<raft::MachineSnapshot>& made) {
        if (!made) return responder->reply(fail(made.error()));
        // This node may have restarted, or its database may have been replaced, since the leader saw the check pass.
        if (checked && store_.integrity().check().report().state != store::CheckReport::State::Passed) {
          store_.replica().machine().release(made->id);
          return responder->reply(fail(Errc::Busy, "its database has not passed an integrity check"));
        }
        {
          const std::lock_guard lock(mutex_);
          held_[made->id] = clock_.now();
        }
        pb::HoldStateResponse out;
        out.set_index(made->index.value);
        out.set_term(made->term.value);
        out.set_image_id(made->id);
        out.set_bytes(made->bytes);
        out.set_machine(made->data);
        for (const RaftId id : made->copied_from) out.add_copied_from(id.value);
        responder->reply(out.SerializeAsString());
      });
}

Pause ImageServer::pass() {
  std::unique_lock lock(mutex_);
  if (requests_.empty()) {
    lock.unlock();
    let_go(clock_.now());
    return kLook;
  }
  const Request request = std::move(requests_.front());
  requests_.pop_front();
  const bool more = !requests_.empty();
  lock.unlock();
  request.responder->reply(piece(request.message));
  return more ? Pause::zero() : kLook;
}

Result<std::string> ImageServer::piece(const pb::ReadImageRequest& message) {
  if (message.size() == 0 || message.size() > kImagePieceBytes)
    return fail(Errc::BadRequest, "the chunk size must be between 1 byte and 1 MiB");
  std::string bytes;
  if (message.image_id() != 0) {
    RQ_TRY(bytes, store_.replica().machine().read_image(message.image_id(), message.offset(), message.size()));
    store_.replica().snapshot_used(message.image_id());
    const std::lock_guard lock(mutex_);
    if (const auto held = held_.find(message.image_id()); held != held_.end()) held->second = clock_.now();
  } else {
    RQ_TRY(bytes, staged_piece(message.staged(), message.offset(), message.size()));
  }
  return packed_piece(std::move(bytes), message.offset(), message.zstd());
}

Result<std::string> ImageServer::staged_piece(const std::string& name, std::uint64_t offset, std::size_t size) {
  if (!is_staged_name(name)) return fail(Errc::BadRequest, "invalid name of a staged database file");
  // The file may become the database. To close a descriptor of it then would drop the locks that SQLite has on it:
  // POSIX gives up all of a process at any close (sqlite.org/howtocorrupt.html, 2.2). So it is open only while none is
  // exchanged.
  Result<std::string> bytes;
  store_.with_database([&] {
    const auto file = store_.disk().open(store_.staging_dir() + "/" + name, io::OpenMode::ReadOnly);
    bytes = file ? (*file)->read_at(offset, size) : fail(file.error());
  });
  return bytes;
}

void ImageServer::let_go(SteadyTime now) {
  std::vector<std::uint64_t> over;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(held_, [&](const auto& held) {
      if (now - held.second < kHeldIdle) return false;
      over.push_back(held.first);
      return true;
    });
  }
  for (const std::uint64_t id : over) store_.replica().machine().release(id);
}

}  // namespace rq::database

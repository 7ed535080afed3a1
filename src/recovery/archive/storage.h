// Storage: the files of backups or of a history archive, in a bucket of an object store or in a directory that several
// machines may share. locations.h opens one.
//
// Names use "/". A file appears complete or not at all, and is durable when the call has returned. A call that failed
// may have taken effect. Any number of processes may write at the same time.
//
// An object store has all operations. A directory has one of two layouts: that of backups (directory.h) is flat, and
// that of history (directory_storage.h) has neither metadata nor copy().
//
// Threads: all calls block; one at a time, except cancel(). A `timeout` of zero means none; a store that makes no
// progress still ends the call after a few minutes at most.
// Errors: Errc::NotFound only if the storage was reached and has no such file; Canceled, Timeout, BadRequest (an
// invalid name), Unauthorized, Busy, NoSpace, Unsupported, Io. With encryption also Errc::Corrupt (the file is damaged)
// and Errc::Unauthorized (no configured key opens the file, it is encrypted although there is no key, or it is not
// although there is one).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/source.h"
#include "base/clock.h"
#include "base/result.h"

namespace rq::archive {

using Metadata = std::map<std::string, std::string>;  // keys are lowercase words

struct StoredFile {
  std::string name;
  std::uint64_t bytes = 0;  // as stored
  Metadata metadata = {};   // a listing may leave it empty
  WallTime modified = {};   // by the clock of the store; zero: unknown
};

enum class Use : std::uint8_t { Read, Write };

class Storage {
 public:
  using Timeout = std::chrono::nanoseconds;
  using Found = std::function<Result<>(const StoredFile& file)>;
  using Sink = std::function<Result<>(std::string_view chunk)>;
  // Runs immediately before a file appears, and may call find(); its error aborts the write. A directory of backups is
  // locked from then on. Elsewhere another writer can still get in during the one request that follows.
  using Check = std::function<Result<>()>;

  virtual ~Storage() = default;

  // Atomically creates the file unless it exists. Errc::AlreadyExists may also mean that an earlier attempt of this
  // call succeeded, or that another writer is creating it.
  virtual Result<> create(const std::string& name, std::string_view bytes) = 0;
  // Creates or replaces the file with all that `source` gives, which is at most about `bytes_max`. Memory: O(1).
  virtual Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max,
                       backup::Source& source, const Check& before_commit) = 0;
  virtual Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) = 0;
  // Calls `found`, then `sink` for each chunk. Their errors end the call and are returned. Memory: O(1).
  virtual Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) = 0;
  virtual Result<StoredFile> head(const std::string& name, Timeout timeout) = 0;
  // The files that begin with `prefix` and have no "/" after it, in any order. Also such subdirectories, whose names
  // end with "/" except in a directory of backups.
  virtual Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) = 0;
  virtual Result<> remove(const std::string& name) = 0;  // succeeds if there is no such file
  // Any thread. A running call ends within a second, and later ones fail immediately.
  virtual void cancel() = 0;

  // put() without metadata or a check, for a name that no other writer uses.
  Result<> upload(const std::string& name, std::uint64_t bytes_max, backup::Source& source);
  // get() of the content only.
  Result<> read(const std::string& name, const Sink& sink);
  // head(), with nullopt for a file that does not exist.
  Result<std::optional<StoredFile>> find(const std::string& name, Timeout timeout = std::chrono::minutes(2));
  // The files directly in `directory`, which has no final "/", sorted by name and without hidden ones. Their names
  // begin with it. A directory that does not exist is empty.
  Result<std::vector<StoredFile>> list(const std::string& directory);
};

}  // namespace rq::archive

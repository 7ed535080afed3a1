// Temporary tables, indexes, views and triggers, from feature version kTemporaryObjects.
//
// They exist only in a Writer's connection, which all clients share and which a restart or a snapshot does not restore.
// So every request and every private view starts without a temporary database (Writer::discard_temporary), and its
// client must drop what it creates. Dropping an object for the client would silently disable a trigger, or direct later
// statements to a permanent table of the same name. docs/formats/command.md has the rules, which RequestRun enforces.
//
// Messages are replicated data. Thread: that of the Writer.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"

namespace rq::executor {

class Writer;

// Why a request that left a temporary object may create none when it runs again.
struct TemporaryRefusal {
  std::string message;
  bool stops_request = false;  // the statements after the refused one are not executed
};

// Call it before a statement creates a temporary object. Errors are those of the device.
Result<> limit_temporary_size(Writer& writer);

// The error message about the oldest temporary object, if one exists. Errors are those of Writer::classify().
Result<std::optional<std::string>> find_leftover_temporary(Writer& writer);

}  // namespace rq::executor

// Typed confirmation of a destructive command. Standard input must be a terminal in its normal mode. Blocks the calling
// thread, and replaces the handler of SIGINT while it does.
#pragma once

#include <string_view>

namespace rq::shell {

// Prints `question` on stderr and returns whether the user types `word`. Input that was typed or pasted before the
// question appeared is discarded. Ctrl-C and Ctrl-D decline.
bool confirm(std::string_view question, std::string_view word);

}  // namespace rq::shell

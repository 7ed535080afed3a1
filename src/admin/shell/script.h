// Where the lines come from: a file, a pipe, a terminal. Cuts them into statements and hands those to the session.
#pragma once

#include <string>

#include "shell/history.h"
#include "shell/options.h"
#include "shell/session.h"
#include "shell/text_input.h"

namespace rq::shell {

// Statements over several lines, and commands; a statement ends at a semicolon or where the next line begins another
// one. Stops when the session is done.
void run_script(Session& session, TextInput& input);
void run_file(Session& session, const std::string& path, const std::string& encoding);  // "-": standard input

// Those of -e and -f, or else standard input.
void run_scripts(Session& session, const Options& options);

// Lines as rqlite v10 takes them: each is one command as soon as it is complete, so that a program at the other end
// of the pipe gets its answer. Only a line that cannot be complete waits for the next one. A write also takes
// the lines that continue it, if they have already arrived.
void run_lines(Session& session, TextInput& input, bool prompts);

// A person at a terminal. `terminal` is TERM. Falls back to run_lines when lines cannot be edited.
void run_interactive(Session& session, History& history, const std::string& terminal);

}  // namespace rq::shell

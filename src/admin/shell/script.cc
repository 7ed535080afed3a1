#include "shell/script.h"

#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <optional>

#include "base/database_name.h"
#include "shell/line_editor.h"
#include "shell/statement.h"

namespace rq::shell {
namespace {

constexpr std::size_t kLongTransaction = 20;  // lines
constexpr std::chrono::milliseconds kPipePatience{1000};

bool is_empty(std::string_view line) { return line.find_first_not_of(" \t\r\n\v\f") == std::string_view::npos; }

// With a mark while a transaction is open (*), or lost and not ended (!). Programs wait for what rqlite v10 prints.
std::string prompt_of(const Session& session) {
  const bool marked = session.style() != Style::Piped;
  const std::string_view mark = !marked || session.transaction() == Session::Transaction::None ? ""
                                : session.transaction() == Session::Transaction::Open          ? "*"
                                                                                               : "!";
  const std::string& database = session.client().database();
  const bool named = marked && !database.empty() && database != kMainDatabase;
  return session.client().current().name() + (named ? "/" + database : "") + std::string(mark) + "> ";
}

std::string continuation_prompt(const Session& session) {
  const std::size_t width = prompt_of(session).size();
  return std::string(width > 5 ? width - 5 : 0, ' ') + "...> ";
}

// At a terminal, what was pasted must not run after Ctrl-C, nor after a failed .use in the previous database.
bool discards_pasted_input(Session& session) {
  if (!session.abandons_input() || session.style() != Style::Interactive) return false;
  ::tcflush(STDIN_FILENO, TCIFLUSH);
  session.resume_input();
  return true;
}

// The statement that is being typed at a terminal.
class Typed {
 public:
  explicit Typed(Session& session) : session_(session) {}
  bool empty() const { return text_.empty(); }
  const std::string& text() const { return text_; }
  void clear() { text_.clear(); }

  // Runs what is complete. `pasted`: more input is there already, so that a statement without semicolon may go on.
  void add(const std::string& line, bool pasted, History& history, LineEditor& editor) {
    if (!text_.empty() && begins_statement(line) && !is_incomplete(text_)) run(history, editor);
    if (session_.abandons_input() || (text_.empty() && is_empty(line))) return;
    if (text_.empty() && session_.is_command(line)) {
      text_ = line;
      return run(history, editor);
    }
    text_ += (text_.empty() ? "" : "\n") + line;
    const std::size_t last = text_.find_last_not_of(" \t\r\n");
    const bool ended = last != std::string::npos && text_[last] == ';';
    if ((ended || !pasted) && !is_incomplete(text_)) run(history, editor);
  }

 private:
  void run(History& history, LineEditor& editor) {
    const std::string text = text_;
    clear();
    if (!may_contain_secret(text))
      for (const std::string& line : history.add(trimmed(text))) editor.remember(line);
    session_.execute(text);
  }
  Session& session_;
  std::string text_;
};

}  // namespace

void run_script(Session& session, TextInput& input) {
  session.begin_script(input.name());
  // The next line, or nothing at the end; what can't be read ends the script, too.
  const auto read = [&]() -> std::optional<TextInput::Line> {
    auto line = input.line();
    if (line) return std::move(*line);
    session.at(0, {});
    session.error(Error{line.error().code, input.name() + ": " + line.error().text()});
    return std::nullopt;
  };
  LineCollector collector;
  std::uint64_t number = 1, begin = 1;
  std::optional<TextInput::Line> line = read();
  // Within .read of piped input rqlite v10 sends commands as SQL, and skips comments.
  const bool commands = session.style() != Style::Piped;
  bool semicolons = false;  // the last statement ended with one
  const std::string no_statement;
  for (; line && !session.done() && !session.abandons_input(); ++number) {
    if (collector.empty()) begin = number;
    if (collector.empty() && (commands ? session.is_command(line->text) : session.is_database_command(line->text))) {
      session.at(number, line->text);
      session.execute(line->text);
      line = read();
      continue;
    }
    std::optional<TextInput::Line> next = read();
    // In a transaction that is written with semicolons, nothing else ends a statement.
    const bool strict = semicolons && session.transaction() != Session::Transaction::None;
    if (collector.add(line->text, !next ? nullptr : strict ? &no_statement : &next->text, line->end)) {
      const std::string text = collector.take();
      semicolons = text.ends_with(';');
      session.at(begin, text);
      session.execute_sql(text);
    }
    line = std::move(next);
  }
  session.end_script();
}

void run_lines(Session& session, TextInput& input, bool prompts) {
  std::string text, end;
  while (!session.done()) {
    // The results of a transaction may wait for its end while input keeps coming. Otherwise somebody waits for them.
    // Only a long transaction, such as a dump from another process, is given time to continue.
    const auto patience = session.held() >= kLongTransaction ? kPipePatience : std::chrono::milliseconds(0);
    if (session.held() > 0 && !input.has_more(patience)) session.flush();
    if (session.done()) break;
    if (prompts && text.empty()) session.prompt(prompt_of(session));
    auto line = input.line();
    if (!line) session.error(Error{line.error().code, input.name() + ": " + line.error().text()});
    if (!line || !*line) break;
    if (text.empty() && is_empty((*line)->text)) continue;
    text += std::exchange(end, (*line)->end);
    text += (*line)->text;
    if (!session.is_command(text) && is_incomplete(text)) continue;
    session.execute(std::exchange(text, {}));
    end.clear();
    discards_pasted_input(session);
  }
  if (!text.empty() && !session.done()) session.execute(text);
}

void run_interactive(Session& session, History& history, const std::string& terminal) {
  const std::vector<std::string> names = session.command_names();
  const CompletionSources sources{.commands = names,
                                  .choices = [&](std::string_view before) { return session.choices(before); },
                                  .schema = [&]() -> const Schema& { return session.schema(); }};
  Typed typed(session);
  const auto editor = LineEditor::create(terminal, [&](std::string_view line) {
    if (typed.empty()) return complete(line, sources);
    const std::string before = typed.text() + "\n";
    Completion completion = complete(before + std::string(line), sources);
    completion.begin = completion.begin > before.size() ? completion.begin - before.size() : 0;
    return completion;
  });
  if (!editor) {
    const auto input = TextInput::open("-", {});
    return input ? run_lines(session, **input, true) : session.error(input.error());
  }
  for (const std::string& line : history.lines()) editor->remember(line);
  std::string line;
  while (!session.done()) {
    const LineEditor::Outcome outcome = editor->read(typed.empty() ? prompt_of(session) : continuation_prompt(session),
                                                     line);
    if (outcome == LineEditor::Outcome::Interrupted) {
      typed.clear();
      continue;
    }
    if (outcome == LineEditor::Outcome::End) {
      if (!typed.empty()) session.print("\n");
      break;
    }
    // Pasted text comes with its line breaks.
    std::size_t begin = 0;
    while (!session.done()) {
      const std::size_t end = line.find('\n', begin);
      const bool last = end == std::string::npos;
      typed.add(line.substr(begin, last ? end : end - begin), !last || LineEditor::more_is_waiting(), history, *editor);
      if (discards_pasted_input(session) || last) break;
      begin = end + 1;
    }
  }
}

}  // namespace rq::shell

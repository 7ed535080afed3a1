#include "shell/script.h"

#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "base/database_name.h"
#include "shell/backfill.h"
#include "shell/dry_run.h"
#include "shell/line_editor.h"
#include "shell/lines.h"
#include "shell/statement.h"

namespace rq::shell {
namespace {

constexpr std::size_t kLongTransaction = 20;  // lines
constexpr std::chrono::milliseconds kPipePatience{1000};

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

// A command has one line, except that the statement of .backfill ends like any other.
bool is_one_line_command(const Session& session, std::string_view text) {
  return session.is_command(text) && !backfill_statement(text);
}

bool is_ended(std::string_view text) { return ends_with_semicolon(text) && !is_incomplete(text); }

// The next line, or nothing at the end. What cannot be read ends the input too.
std::optional<TextInput::Line> take_line(Session& session, Lines& lines, const TextInput& input) {
  Result<std::optional<TextInput::Line>> line = lines.take();
  if (line) return *std::move(line);
  session.error(Error{line.error().code, input.name() + ": " + line.error().text()});
  return std::nullopt;
}

// SQL takes `--dry-run` on the line after a command for a comment, so the command would run without it.
void run_command(Session& session, const std::string& text, Lines& lines) {
  const std::string options = session.style() == Style::Interactive ? "" : session.options_of(text);
  const std::string* const next = options.empty() ? nullptr : lines.next(Lines::Wait::No);
  if (next == nullptr || !is_wrapped_option(*next, options)) return session.execute(text);
  session.flush();
  session.error("this command was not executed, because the next line seems to have its options (" +
                std::string(trimmed(*next)) + "). Join the two lines, or put a space after the -- of a comment");
}

constexpr std::string_view kUnendedInput = "the input ends in the middle of this statement, which was not executed";

// One file or argument.
class Script {
 public:
  Script(Session& session, TextInput& input)
      : session_(session), input_(input), lines_(input),
        requires_semicolons_(session.requires_semicolons() && !input.name().empty()) {}

  void run() {
    // Within .read of piped input rqlite v10 sends commands as SQL, and skips comments.
    const bool commands = session_.style() != Style::Piped;
    while (!session_.done() && !session_.abandons_input()) {
      if (collector_.empty()) session_.at(0, {});
      std::optional<TextInput::Line> line = take_line(session_, lines_, input_);
      if (!line) return;
      if (collector_.empty()) begin_ = lines_.number();
      if (collector_.empty() && (commands ? session_.is_command(line->text) : session_.is_database_command(line->text)))
        add_command(*std::move(line));
      else
        add_sql(*line);
    }
  }

 private:
  void add_command(TextInput::Line line) {
    std::string text = std::move(line.text);
    session_.at(begin_, text);
    const bool has_statement = !is_one_line_command(session_, text);
    while (has_statement && !is_ended(text) && statement_continues(text)) {
      text += line.end == "\r" ? "\n" : line.end;
      line = lines_.take().value_or(std::nullopt).value_or(TextInput::Line());
      text += line.text;
    }
    const bool ended = has_statement ? is_ended(text) : !line.end.empty();
    if (!ended && (requires_semicolons_ || lines_.is_cut())) return session_.error(kUnendedInput);
    run_command(session_, text, lines_);
  }

  bool statement_continues(const std::string& text) {
    if (requires_semicolons_ || is_incomplete(text)) return lines_.next(Lines::Wait::Yes) != nullptr;
    const std::string code = lines_.next_code(Lines::Wait::Yes);
    return !code.empty() && !begins_statement(code);
  }

  void add_sql(const TextInput::Line& line) {
    static const std::string kNoStatement;
    const std::string* const next = lines_.next(Lines::Wait::Yes);
    // In a transaction that is written with semicolons, nothing else ends a statement.
    const bool strict = requires_semicolons_ || (semicolons_ && session_.transaction() != Session::Transaction::None);
    if (!collector_.add(line.text, next != nullptr && strict ? &kNoStatement : next, line.end)) return;
    const std::string text = collector_.take();
    const bool after_semicolon = std::exchange(semicolons_, text.ends_with(';'));
    session_.at(begin_, text);
    const bool unended = next == nullptr && !is_blank_sql(text) && !is_ended(text);
    if (unended && (requires_semicolons_ || lines_.is_cut())) return session_.error(kUnendedInput);
    // Released scripts omit the last semicolon, so it cannot be required by default.
    if (unended && after_semicolon && !input_.name().empty() && session_.style() != Style::Piped &&
        selects_rows_to_change(text))
      session_.note("the last statement of " + input_.name() +
                    " has no semicolon, so it may have been cut off. --require-semicolons would refuse it");
    session_.execute_sql(text);
  }

  static bool selects_rows_to_change(std::string_view text) {
    const std::vector<session::Statement> statements = session::split(text);
    if (statements.empty()) return false;
    const sql::StatementFacts& facts = statements.back().facts;
    const sql::Verb verb = facts.verb == sql::Verb::With ? sql::verb_after_with(facts.text) : facts.verb;
    return verb == sql::Verb::Update || verb == sql::Verb::Delete;
  }

  Session& session_;
  const TextInput& input_;
  Lines lines_;
  const bool requires_semicolons_;
  LineCollector collector_;
  std::uint64_t begin_ = 1;  // the first line of what is collected
  bool semicolons_ = false;  // the last statement ended with one
};

// For input whose lines run as soon as they are complete.
bool awaits_next_line(const Session& session, const std::string& text, Lines& lines) {
  if (is_one_line_command(session, text)) return false;
  if (is_incomplete(text)) return true;
  if (is_blank_sql(backfill_statement(text).value_or(text)) || ends_with_semicolon(text)) return false;
  if (session.requires_semicolons()) return true;
  // rqlite v10 would run `DELETE FROM t`, and then fail on the line with its WHERE. A query does no harm.
  const bool is_command = session.is_command(text);
  const auto reads = [](const session::Statement& statement) { return statement.kind == session::Kind::Read; };
  if (!is_command && std::ranges::all_of(session::split(text), reads)) return false;
  const std::string code = lines.next_code(Lines::Wait::No);
  if (code.empty()) return lines.is_cut();
  return is_command ? !begins_statement(code) : continues(text, code);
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
    const bool strict = session_.requires_semicolons() && !is_blank_sql(text_);
    if (!text_.empty() && !strict && begins_statement(line) && !is_incomplete(text_)) run(history, editor);
    if (session_.abandons_input() || (text_.empty() && trimmed(line).empty())) return;
    if (text_.empty() && is_one_line_command(session_, line)) {
      text_ = line;
      return run(history, editor);
    }
    text_ += (text_.empty() ? "" : "\n") + line;
    const bool waits = pasted || session_.requires_semicolons();
    if ((ends_with_semicolon(text_) || !waits) && !is_incomplete(text_)) run(history, editor);
  }

 private:
  void run(History& history, LineEditor& editor) {
    const std::string text = text_;
    clear();
    if (!may_contain_secret(text))
      for (const std::string& line : history.add(on_one_line(trimmed(text)))) editor.remember(line);
    session_.execute(text);
  }
  Session& session_;
  std::string text_;
};

}  // namespace

void run_script(Session& session, TextInput& input) {
  session.begin_script(input.name());
  Script(session, input).run();
  session.end_script();
}

void run_file(Session& session, const std::string& path, const std::string& encoding) {
  const auto input = TextInput::open(path, {.encoding = encoding});
  if (input)
    run_script(session, **input);
  else
    session.error(input.error());
}

void run_scripts(Session& session, const Options& options) {
  if (options.dry_run) session.begin_dry_run();
  std::size_t rollback = SIZE_MAX;  // none; GCC 12 takes an empty optional for uninitialized here
  for (std::size_t at = 0; at < options.scripts.size() && !session.done(); ++at) {
    const auto& [is_file, text] = options.scripts[at];
    if (at == rollback) {
      session.leave_dry_run();
      rollback = SIZE_MAX;
    }
    if (is_file)
      run_file(session, text, options.encoding);
    else
      run_script(session, *TextInput::of_text(text));
    if (options.dry_run || rollback != SIZE_MAX || session.transaction() == Session::Transaction::None) continue;
    rollback = matching_rollback(options.scripts, at).value_or(SIZE_MAX);
    if (rollback != SIZE_MAX) session.begin_dry_run();
  }
  if (options.scripts.empty()) run_file(session, "-", options.encoding);
  if (options.dry_run) session.roll_back_dry_run();
}

void run_lines(Session& session, TextInput& input, bool prompts) {
  Lines lines(input);
  std::string text, end;
  while (!session.done()) {
    // The results of a transaction may wait for its end while input keeps coming. Otherwise somebody waits for them.
    // Only a long transaction, such as a dump from another process, is given time to continue.
    const auto patience = session.held() >= kLongTransaction ? kPipePatience : std::chrono::milliseconds(0);
    if (session.held() > 0 && !lines.has_more(patience)) session.flush();
    if (session.done()) break;
    if (prompts && text.empty()) session.prompt(prompt_of(session));
    const std::optional<TextInput::Line> line = take_line(session, lines, input);
    if (!line) break;
    if (text.empty() && trimmed(line->text).empty()) continue;
    text += std::exchange(end, line->end);
    text += line->text;
    if (awaits_next_line(session, text, lines)) continue;
    run_command(session, std::exchange(text, {}), lines);
    end.clear();
    discards_pasted_input(session);
  }
  if (text.empty() || session.done()) return;
  if (session.requires_semicolons() || lines.is_cut()) return session.error(kUnendedInput);
  session.execute(text);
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

// What src/admin/console/web/vendor/codemirror.js holds: the parts of CodeMirror 6 that the SQL editor needs.
//
// An editor must stand in a shadow root (`new EditorView({ root: host.attachShadow({ mode: "open" }), … })`): there it
// adds its styles by CSSOM, which the page's Content-Security-Policy allows; <style> elements it doesn't.
export {
  acceptCompletion,
  autocompletion,
  closeBrackets,
  closeBracketsKeymap,
  completionKeymap,
  completionStatus,
  startCompletion,
} from "@codemirror/autocomplete";
export { defaultKeymap, history, historyKeymap, indentWithTab, toggleComment } from "@codemirror/commands";
export { SQLDialect, SQLite, keywordCompletionSource, schemaCompletionSource, sql } from "@codemirror/lang-sql";
export {
  HighlightStyle,
  bracketMatching,
  indentOnInput,
  syntaxHighlighting,
  syntaxTree,
} from "@codemirror/language";
export { highlightSelectionMatches, searchKeymap } from "@codemirror/search";
export { Compartment, EditorSelection, EditorState, Prec, StateEffect, StateField } from "@codemirror/state";
export {
  Decoration,
  EditorView,
  drawSelection,
  highlightActiveLine,
  highlightSpecialChars,
  keymap,
  lineNumbers,
  placeholder,
} from "@codemirror/view";
export { tags } from "@lezer/highlight";

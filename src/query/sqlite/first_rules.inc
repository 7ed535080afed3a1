/* Entries of apply rules 1 know no mathematical functions (patches/first_rules.patch). */

static _Thread_local int first_rules;

void rq_follow_first_rules(int on) { first_rules = on; }

static double log_by_rules(double x) { return first_rules ? machine_log(x) : rq_math_log(x); }

FuncDef* sqlite3FunctionSearch(int hash, const char* name) {
  FuncDef* function = original_sqlite3FunctionSearch(hash, name);
  if (!first_rules || !function) return function;
  const int is_math = function->xSFunc == ceilingFunc || function->xSFunc == logFunc || function->xSFunc == math1Func ||
                      function->xSFunc == math2Func || function->xSFunc == piFunc;
  return is_math ? 0 : function;
}

/* LIKE, GLOB, instr(), replace(), trim() and json_patch() in bounded time (patches/like.patch). */

static void bounded_like(sqlite3_context* context, int count, sqlite3_value** values);

void rq_set_case_sensitive_like(sqlite3* db, int on) {
  if (sqlite3FindFunction(db, "like", 2, SQLITE_UTF8, 0)->funcFlags & SQLITE_FUNC_BUILTIN)
    sqlite3RegisterLikeFunctions(db, 0);
  for (int arguments = 2; arguments <= 3; ++arguments) {
    FuncDef* like = sqlite3FindFunction(db, "like", arguments, SQLITE_UTF8, 0);
    like->xSFunc = bounded_like;
    like->pUserData = (void*)(on ? &likeInfoAlt : &likeInfoNorm);
    like->funcFlags = (like->funcFlags & ~(u32)SQLITE_FUNC_CASE) | SQLITE_FUNC_CONSTANT | (on ? SQLITE_FUNC_CASE : 0);
  }
  sqlite3ExpirePreparedStatements(db, 0);
}

static const i64 kNaiveMax = 1 << 20; /* comparisons; up to there SQLite's own functions do */

static int continues(unsigned char byte) { return (byte & 0xc0) == 0x80; }

/* Whether the product of two lengths, with which the time of SQLite's own function goes, is small enough for it. */
static int ends_in_time(sqlite3_value* one, sqlite3_value* other, i64 product_max) {
  return (i64)sqlite3_value_bytes(one) * sqlite3_value_bytes(other) <= product_max;
}

/* Of text, matches begin with a character, and characters are counted. */
static i64 find(const unsigned char* in, i64 bytes, const unsigned char* what, i64 what_bytes, int text) {
  if (text && continues(what[0])) return bytes >= what_bytes && memcmp(in, what, (size_t)what_bytes) == 0;
  const unsigned char* at = memmem(in, (size_t)bytes, what, (size_t)what_bytes);
  if (!at) return 0;
  if (!text) return at - in + 1;
  i64 place = 1;
  for (const unsigned char* byte = in + 1; byte <= at; ++byte) place += !continues(*byte);
  return place;
}

static void quick_instr(sqlite3_context* context, int count, sqlite3_value** values) {
  if (ends_in_time(values[0], values[1], kNaiveMax)) {
    instrFunc(context, count, values);
    return;
  }
  const int blobs = (sqlite3_value_type(values[0]) == SQLITE_BLOB) + (sqlite3_value_type(values[1]) == SQLITE_BLOB);
  sqlite3_value* own[2] = {values[0], values[1]};
  if (blobs == 1) { /* a blob among texts is read as text, but stays what it is */
    for (int i = 0; i < 2; ++i) own[i] = sqlite3_value_dup(values[i]);
  }
  const unsigned char* in = blobs == 2 ? sqlite3_value_blob(own[0]) : sqlite3_value_text(own[0]);
  const unsigned char* what = blobs == 2 ? sqlite3_value_blob(own[1]) : sqlite3_value_text(own[1]);
  if (in && what) {
    sqlite3_result_int64(context, find(in, sqlite3_value_bytes(own[0]), what, sqlite3_value_bytes(own[1]), blobs != 2));
  } else {
    sqlite3_result_error_nomem(context);
  }
  for (int i = 0; i < 2 && blobs == 1; ++i) sqlite3_value_free(own[i]);
}

static unsigned char folded(unsigned char byte, int fold) { return fold ? sqlite3UpperToLower[byte] : byte; }

/* Where `part` stands in `in` first, or null: Knuth, Morris and Pratt, ASCII letters alike when `fold`. `borders` has
** room for `bytes`. */
static const unsigned char* find_part(const unsigned char* in, const unsigned char* end, const unsigned char* part,
                                      int bytes, int fold, int* borders) {
  borders[0] = 0;
  for (int i = 1, k = 0; i < bytes; ++i) {
    while (k > 0 && folded(part[i], fold) != folded(part[k], fold)) k = borders[k - 1];
    k += folded(part[i], fold) == folded(part[k], fold);
    borders[i] = k;
  }
  for (int k = 0; in < end; ++in) {
    while (k > 0 && folded(*in, fold) != folded(part[k], fold)) k = borders[k - 1];
    k += folded(*in, fold) == folded(part[k], fold);
    if (k == bytes) return in + 1 - bytes;
  }
  return 0;
}

static int equals(const unsigned char* one, const unsigned char* other, int bytes, int fold) {
  for (int i = 0; i < bytes; ++i)
    if (folded(one[i], fold) != folded(other[i], fold)) return 0;
  return 1;
}

/* ASCII between `any`s, with nothing else that means something: each part is looked for behind the one before. */
static int matches_parts(const unsigned char* in, const unsigned char* pattern, unsigned char any, int fold,
                         int* borders) {
  const unsigned char* end = in + strlen((const char*)in);
  for (int first = 1;; first = 0) {
    const unsigned char* stop = (const unsigned char*)strchr((const char*)pattern, any);
    const int last = stop == 0;
    const int bytes = last ? (int)strlen((const char*)pattern) : (int)(stop - pattern);
    if (bytes > end - in) return 0;
    if (first && last) return bytes == end - in && equals(in, pattern, bytes, fold);
    if (last) return equals(end - bytes, pattern, bytes, fold);
    if (first && !equals(in, pattern, bytes, fold)) return 0;
    if (!first && bytes > 0 && !(in = find_part(in, end, pattern, bytes, fold, borders))) return 0;
    in += bytes;
    pattern = stop + 1;
  }
}

static int is_plain(const unsigned char* pattern, unsigned char any) {
  for (; *pattern; ++pattern)
    if (*pattern >= 0x80 || (any == '%' ? *pattern == '_' : *pattern == '?' || *pattern == '[')) return 0;
  return 1;
}

static void bounded_like(sqlite3_context* context, int count, sqlite3_value** values) { /* and GLOB */
  const struct compareInfo* rule = sqlite3_user_data(context);
  if (ends_in_time(values[0], values[1], kNaiveMax)) {
    likeFunc(context, count, values);
    return;
  }
  const unsigned char* pattern = sqlite3_value_text(values[0]);
  const unsigned char* in = sqlite3_value_text(values[1]);
  const int bytes = sqlite3_value_bytes(values[0]);
  const int too_long = bytes > sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LIKE_PATTERN_LENGTH, -1);
  if (count == 2 && pattern && in && !too_long && is_plain(pattern, rule->matchAll)) {
    int* borders = sqlite3_malloc64(((u64)bytes + 1) * sizeof *borders);
    if (borders)
      sqlite3_result_int(context, matches_parts(in, pattern, rule->matchAll, rule->noCase, borders));
    else
      sqlite3_result_error_nomem(context);
    sqlite3_free(borders);
  } else if (too_long || ends_in_time(values[0], values[1], (i64)1 << 32)) {
    likeFunc(context, count, values);
  } else {
    sqlite3_result_error(context, "LIKE or GLOB pattern too complex", -1);
  }
}

static void bounded_trim(sqlite3_context* context, int count, sqlite3_value** values) {
  if (sqlite3_value_bytes(values[1]) <= 32 || ends_in_time(values[0], values[1], 1 << 28))
    trimFunc(context, count, values);
  else
    sqlite3_result_error(context, "too many characters to trim", -1);
}

static void bounded_patch(sqlite3_context* context, int count, sqlite3_value** values) {
  if (ends_in_time(values[0], values[1], (i64)1 << 36))
    jsonPatchFunc(context, count, values);
  else
    sqlite3_result_error(context, "JSON too large to be patched", -1);
}

static void quick_replace(sqlite3_context* context, int count, sqlite3_value** values) {
  const unsigned char* in = sqlite3_value_text(values[0]);
  const unsigned char* what = sqlite3_value_text(values[1]);
  const unsigned char* by = sqlite3_value_text(values[2]);
  if (!in || !what || !by || what[0] == 0 || ends_in_time(values[0], values[1], kNaiveMax)) {
    replaceFunc(context, count, values);
    return;
  }
  const size_t bytes = (size_t)sqlite3_value_bytes(values[0]), what_bytes = (size_t)sqlite3_value_bytes(values[1]);
  const size_t by_bytes = (size_t)sqlite3_value_bytes(values[2]);
  const unsigned char* const end = in + bytes;
  const unsigned char* at;
  i64 out_bytes = (i64)bytes;
  for (const unsigned char* from = in; (at = memmem(from, (size_t)(end - from), what, what_bytes)) != 0;
       from = at + what_bytes)
    out_bytes += (i64)by_bytes - (i64)what_bytes;
  if (out_bytes > sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1)) {
    sqlite3_result_error_toobig(context);
    return;
  }
  unsigned char* const out = sqlite3_malloc64((u64)out_bytes + 1);
  if (!out) {
    sqlite3_result_error_nomem(context);
    return;
  }
  unsigned char* to = out;
  const unsigned char* from = in;
  for (; (at = memmem(from, (size_t)(end - from), what, what_bytes)) != 0; from = at + what_bytes) {
    memcpy(to, from, (size_t)(at - from));
    to += at - from;
    memcpy(to, by, by_bytes);
    to += by_bytes;
  }
  memcpy(to, from, (size_t)(end - from));
  out[out_bytes] = 0;
  sqlite3_result_text(context, (const char*)out, (int)out_bytes, sqlite3_free);
}

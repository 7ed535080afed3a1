/* What we need of SQLite beyond its interface. README.md says how sqlite3.c is patched and compiled with engine.c.
**
** 1. Random draws that end up in stored data go through hooks. SQLite's generator is one per process and truly random
** (WAL salts need it so), but two of its callers store what they draw, and replicas must store the same: the rowid that
** OP_NewRowid picks when the largest rowid is taken, and the suffix of the n-th equal column name of CREATE TABLE ...
** AS SELECT. Only these two call sites are sent to the hooks.
** 2. Counters and flags of a connection that are replicated state must be restored at start and after rollbacks.
** 3. What full-text tables remember of earlier transactions reaches the disk, and differs with a connection's history.
** What they write when a savepoint begins or ends is counted as the client's.
** 4. SQLITE_CORRUPT and SQLITE_NOMEM may be about this machine, or about what a client asked for.
** 5. instr() and replace() take time with the product of their arguments, hours within one step that nothing can
** interrupt. For large ones all connections of the process have linear searches with the same results. LIKE, GLOB and
** trim() refuse what would take so long.
** 6. A statement that ends with an error must leave nothing behind, whatever the error: many share a transaction.
** 7. Mathematical functions, and the rank of full-text search, are stored or indexed by statements: they come in
** software, equal to the last bit on all nodes.
** 8. What takes time with the square of a statement's length, or doubles with each view, ends with an error and not
** after minutes: nothing interrupts SQLite while it compiles, and all nodes would be busy with it. The same goes for
** what would exhaust their memory. The measures are the same on all nodes.
** 9. Extensions are loaded so that their symbols don't meet; random numbers that they draw from SQLite in a write are
** the same on all nodes; and it can be told whether a statement calls a function of theirs that isn't deterministic.
** 10. The preupdate hook doesn't tell what the columns are called, nor what becomes of the rows that it told of.
** 11. What a read transaction sees is shown to a connection that writes: a private view.
** 12. A short read locks and unlocks a file, which takes a tenth of its time. A server keeps these locks.
** 13. Temporary objects must leave nothing in a connection that all clients share.
** 14. Our own table must not appear in lists of tables.
** 15. The authorizer does not report every table that a statement reads.
** 16. A statement whose plan may depend on a variable is compiled again after each sqlite3_clear_bindings().
** 17. A sync of many megabytes delays the syncs of the Raft log on the same disk.
** 18. Row locks need the keys that a statement probes and the rows that it returns, and choose its rowids.
** 19. A preupdate hook changes the pages that some statements write.
** 20. Edition 2 has stricter rules for double quotes and DROP TABLE, but only for the statements of clients.
** 21. A network thread must not wait for a page that is not in the file cache. */
#ifndef RQ_SQLITE_ENGINE_H
#define RQ_SQLITE_ENGINE_H

#include "sqlite3.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Queries that one WITH clause may hold: more are an error when it is compiled. */
#define RQ_WITH_MAX 5000

/* Where rowids of this thread are drawn from; null: from SQLite's own generator. */
typedef void (*rq_draw)(void* context, int bytes, void* out);
void rq_set_rowid_draw(rq_draw draw, void* context);

/* A flag for sqlite3_prepare_v3(): the statement ends as a whole or not at all, also within a transaction. (It means
** nothing to SQLite itself any more. Not for all statements: those that virtual tables run inside of others must not
** take notes of their own.) */
#define RQ_PREPARE_WHOLE SQLITE_PREPARE_NORMALIZE

/* Whether a statement that ended with an error may have left a part of its work in the transaction. */
int rq_may_have_left_some(sqlite3_stmt* statement);

/* Whether the statement may write to virtual tables, triggers included. */
int rq_writes_virtual_tables(sqlite3_stmt* statement);

/* What changes() and last_insert_rowid() have to do with a statement, whatever its text begins with. */
#define RQ_COUNTS_CHANGES 1 /* INSERT, UPDATE, DELETE */
#define RQ_INSERTS 2        /* and it is an INSERT whose rows have rowids */
int rq_counts(sqlite3_stmt* statement);
/* Whether it is an INSERT with RETURNING into a table that has an INTEGER PRIMARY KEY. */
int rq_returns_new_key(sqlite3_stmt* statement);
/* Whether it is an INSERT that gives no rowid, or a literal NULL for it, or one into a virtual table. */
int rq_generates_rowid(sqlite3_stmt* statement);
/* The settings that decide which tables a statement uses. Setting them expires no statement, so whatever is compiled
 * until they are set back must be discarded. */
enum { RQ_FOREIGN_KEYS = 1, RQ_RECURSIVE_TRIGGERS = 2 };
unsigned rq_cascade_settings(sqlite3* db);
void rq_set_cascade_settings(sqlite3* db, unsigned settings);
/* As SQLITE_DBCONFIG_ENABLE_FKEY, but statements with RQ_PREPARE_WHOLE do not expire. Their owner may run them only
 * under the setting that they were compiled with. */
void rq_switch_foreign_keys(sqlite3* db, int on);
/* Within a transaction: the next statement loads the schema and the statistics again, as after ROLLBACK TO of DDL. */
void rq_reload_schema(sqlite3* db);

/* The variables of a statement that have names: those with their first character, and the places. */
void rq_each_name(sqlite3_stmt* statement, void (*see)(void* context, int place, const char* name), void* context);

/* As sqlite3_clear_bindings(), but integers stay bound, so that the plan survives the next ones if it fits them too.
** Whoever runs the statement next must bind every variable. */
void rq_clear_bindings_but_integers(sqlite3_stmt* statement);

/* What last_insert_rowid(), changes() and total_changes() say. */
void rq_set_counters(sqlite3* db, sqlite3_int64 last_insert_rowid, sqlite3_int64 changes, sqlite3_int64 total_changes);

/* Changes whenever statements compiled so far would have to be compiled again because of the schema. */
sqlite3_uint64 rq_schema_stamp(sqlite3* db);

/* The schema's version in the database, as the transaction under way sees it; -1: it has not touched the database. */
sqlite3_int64 rq_schema_version(sqlite3* db);

/* What COMMIT looks at: the count of deferred foreign key violations. SQLITE_DBSTATUS_DEFERRED_FKS doesn't tell all. */
sqlite3_int64 rq_foreign_keys_violated(sqlite3* db);
/* PRAGMA defer_foreign_keys=1, at run time (the PRAGMA takes effect when it is compiled). */
void rq_defer_foreign_keys(sqlite3* db);
/* What COMMIT and ROLLBACK do with both. Whether it was on: SQLite compiles it into statements, so those from before
** the change mean another thing than those from behind it. */
int rq_end_deferral(sqlite3* db);

/* Full-text tables keep their settings in memory, also ones that were rolled back, and write by them; a connection that
** has just begun to use a table doesn't know them at first. From now on those of this connection read them anew with
** each transaction that writes. Before the first statement. */
void rq_forget_between_transactions(sqlite3* db);

/* What SQLite met on this thread since it was asked last. An error code without its fault is about data, and the same
** on all nodes: a virtual table that misses what a client took from it, a request for more memory than SQLite ever
** takes. */
#define RQ_NO_MEMORY 1
#define RQ_DAMAGE 2
#define RQ_NO_ROW 4 /* an index has an entry of a row that isn't there */
int rq_take_faults(void);
/* Behind SQLITE_CORRUPT SQLite refuses to write until the transaction ends. */
void rq_write_on(sqlite3* db);

/* What PRAGMA case_sensitive_like does, on all connections: LIKE stays fit for indexes, and statements under way don't
** matter. The first call for a connection is to be at a moment without any. */
void rq_set_case_sensitive_like(sqlite3* db, int on);

/* Functions of R-Tree and full-text search may stand in a schema also under PRAGMA trusted_schema=OFF: one that has
** them could not be read any more. */
void rq_trust_functions(sqlite3* db);

/* Functions that the connection has, and that have this user data (null: all), are ours; what comes later and isn't
** told here belongs to extensions, whenever they register it. */
void rq_own_functions(sqlite3* db, const void* data);
/* sqlite3_load_extension() with the default entry points, whatever is switched off for users. `error`: as there. */
int rq_load_extension(sqlite3* db, const char* file, char** error);
/* The name of a function of an extension that the statement calls, triggers included, and that isn't registered with
** SQLITE_DETERMINISTIC; null: none. Before the first step. */
const char* rq_unsteady_function(sqlite3_stmt* statement);

/* Of sqlite3.h, which shows them only to those who ask for all that SQLite was compiled with. */
void* sqlite3_preupdate_hook(sqlite3* db,
                             void (*hook)(void* context, sqlite3* db, int op, const char* schema, const char* table,
                                          sqlite3_int64 old_row_id, sqlite3_int64 new_row_id),
                             void* context);
int sqlite3_preupdate_depth(sqlite3* db);
int sqlite3_preupdate_old(sqlite3* db, int column, sqlite3_value** value);
int sqlite3_preupdate_new(sqlite3* db, int column, sqlite3_value** value);
int sqlite3_preupdate_blobwrite(sqlite3* db);
/* While this is on, statements are compiled as without a hook. When one of them removes all rows of a table or index at
** once, the hook is called once, with a null table, and must then call no function about the change. */
void rq_make_hook_passive(sqlite3* db, int on);
/* From now on, renaming a table calls the hook at least once, with SQLITE_ALTER_TABLE and the new name. It must then
** call no function about the change. */
void rq_report_renames(sqlite3* db);
/* Within the hook of an UPDATE: whether its SET clause names the column, even if the value stays the same. Always true
** if the statement was compiled before rq_report_renames(). */
int rq_is_assigned(sqlite3* db, int column);
int rq_repeats_row_change(sqlite3* db); /* whether the statement runs with RQ_ROWS_APPLY */

/* Within a preupdate hook: the table whose row is about to change. */
typedef struct rq_changed {
  const void* id; /* until the schema changes, see rq_schema_stamp() */
  int columns, row_ids;
} rq_changed;
rq_changed rq_changed_table(sqlite3* db);
/* Null: a generated column that isn't stored; the hook has no value of it. */
const char* rq_changed_column(sqlite3* db, int column);
int rq_is_in_primary_key(sqlite3* db, int column);
/* The same, for a deletion: whether it resolves a conflict of an INSERT with REPLACE. False within a trigger. */
int rq_is_replacing(sqlite3* db);
/* The same: whether SQLite takes notes by which it can undo what the statement under way does from now on. */
int rq_takes_notes(sqlite3* db);
/* Of a statement that has just ended with an error: it did so without undoing anything (OR FAIL, RAISE(FAIL)). */
int rq_keeps_its_work(sqlite3_stmt* statement);
/* VACUUM gives new row ids to tables without any key, but not while this is on. */
void rq_keep_row_ids(sqlite3* db, int on);
/* For a table of ours whose name is SQLite's own: until it is left no foreign key counts that clients have pointed at
** it, and, with `make`, it may be created. Statements compiled before mean what they meant. */
int rq_enter_own_tables(sqlite3* db, int make);
void rq_leave_own_tables(sqlite3* db, int before);
/* Whether statements that are compiled from now on miss sqlite_rq_once in sqlite_schema and PRAGMA table_list. They can
** still read it by its name. Returns the previous setting. */
int rq_hide_own_table(sqlite3* db, int on);

/* For the statements that are compiled from now on (edition.inc). Returns the previous edition. */
int rq_set_edition(sqlite3* db, int edition);
/* While this is on, edition 2 accepts strings in double quotes in constraints, indexes and generated columns. */
void rq_accept_stored_quotes(sqlite3* db, int on);
/* While this is on, SQL can call the functions with which ALTER TABLE rewrites the schema. */
void rq_allow_internal_functions(sqlite3* db, int on);

/* Of a connection in a read transaction: pages of its database, bytes of one, and a part of one as the transaction sees
** it (an SQLite result code). */
unsigned rq_pages(sqlite3* db);
unsigned rq_page_bytes(sqlite3* db);
int rq_read_page(sqlite3* db, unsigned page, void* out, int from, int bytes);
/* The same: a hash of what ANALYZE has found out. SQLite plans by it, and reads it with the schema alone. */
sqlite3_uint64 rq_statistics_stamp(sqlite3* db);
/* Within a write transaction: the pages that it has changed, in memory or already in the WAL. One that is in both
** counts twice. The time grows with those in memory. */
sqlite3_uint64 rq_changed_pages(sqlite3* db);

/* How a virtual table was declared: its module, two names, then what stood in the brackets, `count` texts in all. Null:
** the schema in use has no virtual table of this name. */
const char* const* rq_virtual_table(sqlite3* db, const char* name, int* count);
/* Whether a module has this name: it may be a table without having been created. */
int rq_is_module(sqlite3* db, const char* name);
/* Whether the module of the virtual table `owner` declares `name` as one of its shadow tables (xShadowName). */
int rq_is_shadow_table_of(sqlite3* db, const char* owner, const char* name);

/* From now on this process keeps the shared locks that its readers have had in the index of a WAL, until the file is
** closed: who reads next needs no call of the kernel. Other programs can read as before, by the marks that are there;
** they can't set marks of their own, so that one that reads for long may hold up checkpoints a little earlier. For a
** process whose database nobody else writes. Before the first connection; a second call does nothing. */
void rq_keep_read_locks(void);

/* The descriptor of an open file of the unix VFS, for io/writeback.h. -1: it is of another VFS. */
int rq_descriptor(sqlite3_file* file);

/* How much memory one statement of a connection may take to compile (compile_memory.inc). A statement that exceeds it
** fails with SQLITE_ERROR. Call it between statements. */
#define RQ_COMPILE_IN_TURN 0 /* the default: limited, and only one thread at a time goes beyond a few MiB */
#define RQ_COMPILE_AT_ONCE 1 /* the same limit, without waiting for other threads */
#define RQ_COMPILE_UNLIMITED 2
void rq_limit_compile_memory(sqlite3* db, int limit);

/* A further limit, on all that this thread compiles between the two calls. They do not nest. See sql::ShortCompiles. */
void rq_begin_short_compiles(sqlite3_int64 bytes);
void rq_end_short_compiles(void);
int rq_short_compile_exceeded(void);
/* Returns the previous setting of this thread. Pass 0 only within such a limit: a page that is not in the file cache
** then exceeds it, and fails its statement with SQLITE_INTERRUPT. Reading the schema always waits. */
int rq_allow_disk_waits(int allowed);
unsigned rq_refused_pages(void); /* counts them for this thread, and wraps around */

/* Closes the temporary database with all that it contains, also within a transaction. Its next use finds it as a new
** connection does. Returns whether it was open. No statement may be using it, and it has no virtual table. */
int rq_discard_temporary(sqlite3* db);
/* Whether the current transaction has begun to write to the temporary database. */
int rq_wrote_temporary(sqlite3* db);

/* While this thread has a policy, a statement fails with SQLITE_PERM when it opens a table that is not permitted,
** writes, or examines the whole file. That includes SQL which functions and virtual tables run. The schema is always
** readable, and a shadow table counts as its virtual table. Null: no policy. Returns the previous one. */
typedef struct rq_read_policy {
  int (*permits)(const void* context, const char* table, const char* module); /* module: null unless it is virtual */
  void (*denied)(const void* context, const char* table);                     /* table: null if it is not about one */
  const void* context;
} rq_read_policy;
const rq_read_policy* rq_restrict_reads(const rq_read_policy* policy);
/* The tables that a statement, which has just been compiled, or its triggers can open for reading, other than for
 * AUTOINCREMENT. */
void rq_each_read_table(sqlite3_stmt* statement, void (*see)(void* context, const char* table), void* context);

/* Row locks (row_locks.inc, row_queries.inc, row_triggers.inc). A statement may run only in the mode in which it was
** compiled, and with the same clauses. */
enum {
  RQ_ROWS_APPLY = 1, /* repeats a row change: foreign keys are deferred and have no actions, and no trigger fires */
  RQ_ROWS_WRITE,
  RQ_ROWS_CLAIM, /* a write WHERE key IN (SELECT key ...), whose subquery omits the rows that are not available */
  RQ_ROWS_LOCK,  /* the queries of the clauses report the rows that they return */
  RQ_ROWS_SKIP   /* the same, and they omit those that are not available */
};
enum { RQ_CLAUSES_MAX = 32, RQ_OUTERMOST = -1 };
typedef struct rq_locking_clause {
  int select_at; /* the offset of its SELECT keyword, or RQ_OUTERMOST for a query that must have only tables */
  const char* const* tables; /* after OF */
  int table_count;
} rq_locking_clause;
/* A call of FTS5's xUpdate. */
typedef struct rq_text_change {
  const char* table;
  const char* const* columns;
  int column_count;
  sqlite3_value** values; /* only the old rowid, or else also the new one, the columns and the command */
  int deletes, replaces;
  const char* content; /* null, or the table from whose row with the same rowid it reads the old values */
} rq_text_change;
typedef void (*rq_preupdate)(void*, sqlite3*, int, const char*, const char*, sqlite3_int64, sqlite3_int64);
/* `root` is the root page of a table or index. Lists of values are read with rq_value_at(). In the first two modes,
** either all functions after `rowid` are null, or none is. */
typedef struct rq_row_hooks {
  int mode;
  const rq_locking_clause* clauses; /* in the last three modes */
  int clause_count;
  void* context;
  /* `lowest` is SQLite's choice. If the result is lower and in use, a second call must return at least that. */
  sqlite3_int64 (*rowid)(void* context, unsigned root, sqlite3_int64 lowest, int was_taken);
  rq_preupdate changing; /* replaces the connection's hook */
  /* A check of uniqueness has found this rowid or index entry, or has not found this key. */
  void (*found)(void* context, unsigned root, sqlite3_value* entry, int count);
  void (*absent)(void* context, unsigned root, sqlite3_value* key, int count);
  /* A trigger is about to change the row with this rowid, if there is one. For another key, `absent` is called. */
  void (*wanted)(void* context, const char* table, sqlite3_value* rowid);
  void (*searching)(void* context); /* a trigger is about to depend on rows that it finds in any other way */
  void (*text_changing)(void* context, const rq_text_change* change);
  void (*text_changed)(void* context, const rq_text_change* change, int has_succeeded, sqlite3_int64 new_rowid);
  /* The number of the clause, and for each table its root, and its rowid or else the columns of its primary key. */
  void (*returned)(void* context, sqlite3_value* keys, int count);
  int (*is_available)(void* context, sqlite3_value* keys, int count);
  void (*unlockable)(void* context);  /* the rows of a clause cannot be reported, so the statement fails to compile */
  void (*unsupported)(void* context); /* a change of a virtual table cannot be reported */
  /* Private. */
  sqlite3_uint64 saved_flags, hash_of_clauses;
  rq_preupdate saved_hook;
  void* saved_context;
} rq_row_hooks;
void rq_begin_row_hooks(sqlite3* db, rq_row_hooks* hooks);
void rq_end_row_hooks(sqlite3* db);
/* Identifies the mode, the clauses and the setting of rq_switch_foreign_keys(), for caches of statements. Modulo
** RQ_COMPILE_VARIANTS, it omits the clauses. */
#define RQ_COMPILE_VARIANTS (2 * RQ_ROWS_SKIP + 2)
sqlite3_uint64 rq_compile_variant(sqlite3* db);
int rq_is_nested(sqlite3* db); /* whether the running statement was started by another, as by FTS5 */
sqlite3_value* rq_value_at(sqlite3_value* values, int index);
unsigned rq_changed_root(sqlite3* db);                      /* within a preupdate hook */
int rq_is_deferred(sqlite3* db, const char* table, int id); /* a key that PRAGMA foreign_key_list has just shown */

/* Entries of the log from before points 7 and 8 know no mathematical functions, rank by the logarithm of the
** machine's library, and are compiled however long it takes: on, for the statements of this thread. */
void rq_follow_first_rules(int on);

#ifdef __cplusplus
}
#endif
#endif

openapi: 3.1.0
info:
  title: rqlite++ HTTP API
  version: "10"
  license: {name: MIT, identifier: MIT}
  description: |
    SQLite, replicated with Raft. Any node accepts any request and forwards it to the leader if necessary.
    docs/reference/http.md has further rules, and docs/reference/errors.md says when a retry is safe.

    - **Status 200 does not mean that the SQL succeeded.** Check `error` in the response and in each result.
    - A boolean query parameter is enabled by its presence, even with the value `false`. Omit it to disable it.
      The undo and restore routes under `/db/history` differ: there, `false` or `0` also disables it.
    - Only `restoreHistory` supports `dry_run`. Any other request that could change something returns 400 if it has that
      parameter, unless its value is `false` or `0`, and nothing is executed.
    - Credentials are required only if the node runs with `-auth`. `x-permissions` lists alternatives: the user needs
      all permissions of one of its inner arrays.
    - `x-any-method` marks a path that treats every method like GET. `x-may-be-empty` marks a response whose body can
      be empty. `x-json-lines` gives the schema of each line of a body.
    - Every path responds to `OPTIONS` (CORS preflight) with 200, and to other undocumented methods with 405.
    - The paths use the database `main`, or the user's default database. For another one, use the second server URL;
      permissions then need `@NAME`, and an unknown name returns 404. docs/reference/http.md lists the paths that it has.
    - Every response has the server's version in `X-RQLITE-VERSION`, and with `-auth` also
      `WWW-Authenticate: Basic realm="rqlite"`. Text is UTF-8, and an error message in plain text ends with a line feed.
    - The routes under `/console/api/` are internal to the web console and are not described here.
servers:
  - url: http://localhost:4001
  - url: http://localhost:4001/d/{database}
    description: One database
    variables:
      database: {default: main}
security: [{basic: []}, {bearer: []}, {}]
tags:
  - {name: sql, description: "Reads, writes and transactions"}
  - {name: databases, description: "Creating, placing and dropping databases"}
  - {name: users, description: "Users, permissions and tokens"}
  - {name: backup, description: Backup and restore}
  - {name: cluster, description: "Membership, leadership and consistency checks"}
  - {name: activity, description: Running statements and statement statistics}
  - {name: monitoring, description: "Health checks, status, metrics and profiles"}
  - {name: libsql, description: "The Hrana protocol of libSQL clients, and other routes of libsql-server"}
  - {name: console, description: The web console}

paths:
  /db/execute:
    post:
      operationId: execute
      summary: Run writes
      tags: [sql]
      x-permissions: [[execute]]
      parameters:
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/transaction"
        - $ref: "#/components/parameters/tx"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/queue"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/queue_noleader"
        - $ref: "#/components/parameters/associative"
        - $ref: "#/components/parameters/blob_array"
        - $ref: "#/components/parameters/exact"
        - $ref: "#/components/parameters/undeclared_blobs"
        - $ref: "#/components/parameters/qualify_columns"
        - $ref: "#/components/parameters/max_rows"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/raft_index"
        - $ref: "#/components/parameters/db_timeout"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      requestBody: {$ref: "#/components/requestBodies/SqlOrText"}
      responses:
        "200": {$ref: "#/components/responses/Results"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "408": {$ref: "#/components/responses/QueueTimeout"}
        "409": {$ref: "#/components/responses/RolledBack"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/query:
    get:
      operationId: query
      summary: Run one read
      tags: [sql]
      x-permissions: [[query]]
      parameters:
        - $ref: "#/components/parameters/q"
        - $ref: "#/components/parameters/tx"
        - $ref: "#/components/parameters/level"
        - $ref: "#/components/parameters/freshness"
        - $ref: "#/components/parameters/freshness_strict"
        - $ref: "#/components/parameters/min_index"
        - $ref: "#/components/parameters/MinIndex"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/linearizable_timeout"
        - $ref: "#/components/parameters/associative"
        - $ref: "#/components/parameters/blob_array"
        - $ref: "#/components/parameters/exact"
        - $ref: "#/components/parameters/undeclared_blobs"
        - $ref: "#/components/parameters/qualify_columns"
        - $ref: "#/components/parameters/max_rows"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/raft_index"
        - $ref: "#/components/parameters/db_timeout"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/Results"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/RolledBack"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: queryMany
      summary: Run reads, optionally with parameters
      tags: [sql]
      x-permissions: [[query]]
      parameters:
        - $ref: "#/components/parameters/transaction"
        - $ref: "#/components/parameters/tx"
        - $ref: "#/components/parameters/level"
        - $ref: "#/components/parameters/freshness"
        - $ref: "#/components/parameters/freshness_strict"
        - $ref: "#/components/parameters/min_index"
        - $ref: "#/components/parameters/MinIndex"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/linearizable_timeout"
        - $ref: "#/components/parameters/associative"
        - $ref: "#/components/parameters/blob_array"
        - $ref: "#/components/parameters/exact"
        - $ref: "#/components/parameters/undeclared_blobs"
        - $ref: "#/components/parameters/qualify_columns"
        - $ref: "#/components/parameters/max_rows"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/raft_index"
        - $ref: "#/components/parameters/db_timeout"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      requestBody: {$ref: "#/components/requestBodies/SqlOrText"}
      responses:
        "200": {$ref: "#/components/responses/Results"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/RolledBack"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/request:
    post:
      operationId: request
      summary: Run any mix of reads and writes
      tags: [sql]
      x-permissions: [[query, execute]]
      parameters:
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/transaction"
        - $ref: "#/components/parameters/tx"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/level"
        - $ref: "#/components/parameters/freshness"
        - $ref: "#/components/parameters/freshness_strict"
        - $ref: "#/components/parameters/min_index"
        - $ref: "#/components/parameters/MinIndex"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/linearizable_timeout"
        - $ref: "#/components/parameters/associative"
        - $ref: "#/components/parameters/blob_array"
        - $ref: "#/components/parameters/exact"
        - $ref: "#/components/parameters/undeclared_blobs"
        - $ref: "#/components/parameters/qualify_columns"
        - $ref: "#/components/parameters/max_rows"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/raft_index"
        - $ref: "#/components/parameters/db_timeout"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      requestBody: {$ref: "#/components/requestBodies/Sql"}
      responses:
        "200": {$ref: "#/components/responses/Results"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/RolledBack"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/session:
    post:
      operationId: runInSession
      summary: Run statements in a session, which behaves like a SQLite connection
      externalDocs: {url: "reference/http.md#dbsession"}
      tags: [sql]
      x-permissions: [[query], [execute]]
      parameters:
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/transaction"
        - $ref: "#/components/parameters/level"
        - $ref: "#/components/parameters/freshness"
        - $ref: "#/components/parameters/freshness_strict"
        - $ref: "#/components/parameters/min_index"
        - $ref: "#/components/parameters/MinIndex"
        - $ref: "#/components/parameters/lease"
        - $ref: "#/components/parameters/linearizable_timeout"
        - $ref: "#/components/parameters/associative"
        - $ref: "#/components/parameters/blob_array"
        - $ref: "#/components/parameters/exact"
        - $ref: "#/components/parameters/undeclared_blobs"
        - $ref: "#/components/parameters/qualify_columns"
        - $ref: "#/components/parameters/max_rows"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/raft_index"
        - $ref: "#/components/parameters/db_timeout"
        - $ref: "#/components/parameters/timeout"
        - name: session
          in: query
          description: >-
            The token of the previous response, which stays valid after an error status. Without it, a new session
            starts.
          schema: {type: string}
        - name: on_error
          in: query
          description: >-
            After a failed statement, `stop` (the default) skips the rest and leaves the transaction as SQLite would.
            `rollback` (the default with `transaction`) also rolls back a transaction that this request began.
            `continue` runs the rest, unless the node cannot run statements.
          schema: {type: string, enum: [stop, rollback, continue]}
        - name: close
          in: query
          description: Roll back the open transaction at the end of the request.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: transaction_id
          in: query
          description: Identifies the transaction that this request begins. With `close` and no statements, rolls it back.
          schema: {type: string, pattern: "^[0-9a-fA-F]{32}$"}
        - name: transaction_term
          in: query
          description: The transaction of `transaction_id` may begin only in this Raft term.
          schema: {type: integer, minimum: 0}
        - name: request_number
          in: query
          description: Echoed in the response. The node then refuses duplicate, reordered and outdated requests.
          schema: {type: integer, minimum: 0}
        - name: replayable
          in: query
          description: The client replays transactions. An idle one that has not written may yield the write lock.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: replay_context
          in: query
          description: From an earlier response to the same statements, which get the same time and random values.
          schema: {type: string}
        - name: lock
          in: query
          description: In a transaction, the statements take the write lock even if they only read.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: read_committed
          in: query
          description: A `BEGIN IMMEDIATE` waits as in that mode. The value is an earlier `generation`, or 0.
          schema: {type: integer, minimum: 0}
        - name: edition
          in: query
          description: >-
            The edition that the database must have. In an open transaction, or with a key that may have been sent
            before, a write fails with `SQLITE_SCHEMA` instead of status 412.
          schema: {type: integer, enum: [1, 2]}
        - name: repeat
          in: query
          description: The request is a resend, or part of the replay of a transaction.
          schema: {$ref: "#/components/schemas/Switch"}
        - $ref: "#/components/parameters/IdempotencyKey"
        - name: brief
          in: query
          description: Omit results that have neither columns nor an error.
          schema: {$ref: "#/components/schemas/Switch"}
      requestBody: {$ref: "#/components/requestBodies/SqlOrText"}
      responses:
        "200":
          description: One result for each statement that was attempted, and the state of the session.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SessionResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409":
          description: With `repeat`, the database was replaced or changed its edition after the token was issued.
          content:
            text/plain: {schema: {type: string}}
        "412":
          description: The database does not have the edition of the parameter. Nothing was executed.
          content:
            text/plain: {schema: {type: string}}
        "413": {$ref: "#/components/responses/TooLarge"}
        "501": {$ref: "#/components/responses/NotImplemented"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/sql:
    get:
      operationId: checkSyntax
      summary: Check the syntax of one statement without running it
      tags: [sql]
      x-permissions: [[query]]
      parameters:
        - $ref: "#/components/parameters/q"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
      responses:
        "200": {$ref: "#/components/responses/Syntax"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
    post:
      operationId: checkSyntaxMany
      summary: Check the syntax of statements without running them
      tags: [sql]
      x-permissions: [[query]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
      requestBody: {$ref: "#/components/requestBodies/Sql"}
      responses:
        "200": {$ref: "#/components/responses/Syntax"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/changes:
    get:
      operationId: streamChanges
      summary: Stream committed row changes
      externalDocs: {url: "reference/http.md#dbchanges"}
      tags: [sql]
      x-permissions: [[query]]
      description: Needs `-watch` or `-cdc-config` on a voter. The response continues until the client disconnects.
      parameters:
        - name: since
          in: query
          description: Resume after this event `id`, or after the `raft_index` of a write. `0` streams all changes.
          schema: {type: string, pattern: "^[0-9]+(-[0-9]+)?$"}
        - name: Last-Event-ID
          in: header
          description: Resume after this event `id`. Overrides `since`, and causes a `reset` instead of status 410.
          schema: {type: string}
        - {name: tables, in: query, description: "Comma-separated names, in any case.", schema: {type: string}}
        - name: fmt
          in: query
          description: Send JSON lines instead of server-sent events, as for an `Accept` header with a JSON type.
          schema: {type: string, enum: [json]}
      responses:
        "200":
          description: >-
            The stream. The `data` of a server-sent event is a ChangeMessage without `id`; a heartbeat has none.
          headers:
            X-Rqlite-Warning:
              description: Names the first selected table whose changes are not captured.
              schema: {type: string}
          content:
            text/event-stream: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}, x-json-lines: {$ref: "#/components/schemas/ChangeMessage"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "410":
          description: The changes after `since` are not available. Those from `first_index` to `last_index` are.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ChangesGone"}}
        "503": {$ref: "#/components/responses/Unavailable"}

  /db/backup:
    get:
      operationId: backup
      summary: Download a consistent copy of the database
      externalDocs: {url: "reference/http.md#get-dbbackup"}
      tags: [backup]
      x-permissions: [[backup]]
      parameters:
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
        - name: fmt
          in: query
          description: >-
            A database file in WAL mode (`binary`) or DELETE mode (`delete`), or a SQL dump (`sql`). Letter case does
            not matter, and an unknown value means `binary`.
          schema: {type: string, enum: [binary, delete, sql], default: binary}
        - name: tables
          in: query
          description: With `fmt=sql`, the comma-separated tables to dump, in exact case. Unknown ones are ignored.
          schema: {type: string}
        - name: vacuum
          in: query
          description: >-
            Omit free pages, and use DELETE mode. With another `fmt` than `binary`, the response is 500 `invalid backup
            format`.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: compress
          in: query
          description: Compress with gzip. The response has no `Content-Encoding`.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: noleader
          in: query
          description: Back up this node's copy instead of the leader's.
          schema: {$ref: "#/components/schemas/Switch"}
      responses:
        "200":
          description: The backup. If it cannot be completed, the connection is reset.
          headers:
            X-Rqlite-Data-Version:
              description: For `if_data_version` of a load. Absent below feature version 17.
              schema: {type: string}
          content:
            application/octet-stream: {schema: {$ref: "#/components/schemas/File"}}
            application/sql: {schema: {$ref: "#/components/schemas/File"}}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/load:
    post:
      operationId: load
      summary: Replace the database with a database file, or run a SQL dump
      externalDocs: {url: "reference/http.md#post-dbload"}
      tags: [backup]
      x-permissions: [[load]]
      parameters:
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timings"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
        - name: encoding
          in: query
          description: The encoding of a dump that is neither UTF-8 nor UTF-16, such as `windows-1252`.
          schema: {type: string}
        - name: exact
          in: query
          description: Add `line` to the result of a failed statement, unless statements were reordered or repeated.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: if_data_version
          in: query
          description: >-
            Load a database file only if nothing was written since the backup with this `X-Rqlite-Data-Version`. SQL
            gets 400.
          schema: {type: string}
      requestBody: {$ref: "#/components/requestBodies/Upload"}
      responses:
        "200":
          description: A SqlResponse, labeled as plain text unless the node is starting. Check it for errors.
          content:
            text/plain: {schema: {type: string}, x-json-lines: {$ref: "#/components/schemas/SqlResponse"}}
            application/json: {schema: {$ref: "#/components/schemas/SqlResponse"}}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412":
          description: The database no longer has the version in `if_data_version`. Nothing was loaded.
          content:
            text/plain: {schema: {type: string}}
        "413": {$ref: "#/components/responses/TooLarge"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /boot:
    post:
      operationId: boot
      summary: Replace the database of a one-node cluster with a database file
      tags: [backup]
      x-permissions: [[load]]
      description: >-
        Another kind of body gets 400 `invalid SQLite data`. Status 503 comes with `not leader`, `not single-node`, or
        `EOF` for a body below 32 bytes. `X-Rqlite-Warning` reports rebuilt indexes.
      requestBody: {$ref: "#/components/requestBodies/Upload"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /db/history:
    get:
      operationId: getHistory
      summary: Show the restorable points in time
      externalDocs: {url: "reference/http.md#point-in-time-recovery"}
      tags: [backup]
      x-permissions: [[backup]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/History"}
        "301": {$ref: "#/components/responses/Redirect"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/NoHistory"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /db/history/sync:
    post:
      operationId: syncHistory
      summary: Wait until every acknowledged write is restorable
      tags: [backup]
      x-permissions: [[backup]]
      description: >-
        Also checks that the files exist. The wait continues across a change of leader, but ends with 503 after five
        seconds without one.
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/History"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoHistory"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /db/history/writes:
    get:
      operationId: listWrites
      summary: List recent writes
      externalDocs: {url: "reference/history.md#selecting-writes"}
      tags: [backup]
      x-permissions: [[backup]]
      parameters:
        - $ref: "#/components/parameters/writes_from"
        - $ref: "#/components/parameters/writes_to"
        - $ref: "#/components/parameters/writes_user"
        - $ref: "#/components/parameters/writes_table"
        - $ref: "#/components/parameters/writes_text"
        - $ref: "#/components/parameters/writes_limit"
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/Writes"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/UndoError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/UndoError"}
        "409": {$ref: "#/components/responses/UndoError"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /db/history/undo/preview:
    get:
      operationId: previewUndo
      summary: Show what an undo would change
      externalDocs: {url: "reference/http.md#dbhistoryundo"}
      tags: [backup]
      x-permissions: [[backup]]
      parameters:
        - $ref: "#/components/parameters/undo_id"
        - $ref: "#/components/parameters/skip_conflicts"
        - $ref: "#/components/parameters/trust_keys"
        - $ref: "#/components/parameters/skip_tables"
        - $ref: "#/components/parameters/undo_unproven"
        - $ref: "#/components/parameters/writes_user"
        - $ref: "#/components/parameters/writes_table"
        - $ref: "#/components/parameters/writes_text"
        - $ref: "#/components/parameters/writes_limit"
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/Undo"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/UndoError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/UndoError"}
        "409": {$ref: "#/components/responses/UndoError"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /db/history/undo:
    post:
      operationId: undoWrites
      summary: Undo one write or a range, and keep all others
      externalDocs: {url: "reference/http.md#dbhistoryundo"}
      tags: [backup]
      x-permissions: [[backup, load]]
      parameters:
        - $ref: "#/components/parameters/undo_id"
        - $ref: "#/components/parameters/skip_conflicts"
        - $ref: "#/components/parameters/trust_keys"
        - $ref: "#/components/parameters/skip_tables"
        - $ref: "#/components/parameters/undo_unproven"
        - $ref: "#/components/parameters/writes_user"
        - $ref: "#/components/parameters/writes_table"
        - $ref: "#/components/parameters/writes_text"
        - $ref: "#/components/parameters/writes_limit"
        - $ref: "#/components/parameters/cancel_key"
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200": {$ref: "#/components/responses/Undo"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/UndoError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/UndoError"}
        "409": {$ref: "#/components/responses/UndoError"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /db/history/restore:
    post:
      operationId: restoreHistory
      summary: Restore the database on all nodes to a point in time
      externalDocs: {url: "reference/http.md#post-dbhistoryrestore"}
      tags: [backup]
      x-permissions: [[backup, load]]
      description: >-
        The response is sent when the restore has finished, which can take hours. Never retry it automatically. A
        failure with `X-Rqlite-Effect: none` changed nothing. After any other 503 or a lost connection the outcome is
        unknown, and `GET /db/history` shows it.
      parameters:
        - name: at
          in: query
          required: true
          description: "`latest`, an RFC 3339 time with a zone, a time ago, a log index, or `before:INDEX`."
          schema: {type: string, examples: ["2026-03-01T14:05:00Z", -15m, "8812", "before:8812"]}
        - name: timeline
          in: query
          description: Restore from this timeline instead of the cluster's own.
          schema: {$ref: "#/components/schemas/Timeline"}
        - name: unproven
          in: query
          description: Accept a state that cannot be proven to equal the original.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: no_undo
          in: query
          description: Proceed even if the current state is not restorable.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: dry_run
          in: query
          description: Only resolve the point, and change nothing.
          schema: {$ref: "#/components/schemas/Switch"}
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200":
          description: The database was restored, or the point was resolved with `dry_run`.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestoreResponse"}}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/RestoreError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404":
          description: The point is not restorable, the timeline is unknown, or the leader runs without `-history`.
          content:
            application/json: {schema: {$ref: "#/components/schemas/NotRestorable"}}
        "409": {$ref: "#/components/responses/RestoreError"}
        "500": {$ref: "#/components/responses/RestoreError"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}
  /rebuild:
    post:
      operationId: rebuildCluster
      summary: Restore an empty cluster from the data of an earlier one, or start it empty
      externalDocs: {url: "operate/recovery.md#rebuild-a-lost-cluster"}
      tags: [backup]
      x-permissions: [[all]]
      description: >-
        Requires exactly one of `at`, `backup` and `empty`. The response is sent when `main` is loaded. The request is
        safe to repeat, because the status is 409 if the cluster does not wait, or if a rebuild is in progress.
      parameters:
        - name: at
          in: query
          description: The point in the history archive, as for `/db/history/restore`.
          schema: {type: string, examples: [latest]}
        - name: timeline
          in: query
          description: With `at`, the timeline to restore.
          schema: {$ref: "#/components/schemas/Timeline"}
        - name: unproven
          in: query
          description: With `at`, accept a state that cannot be proven to equal the original.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: backup
          in: query
          description: The name of an automatic backup, or `latest`.
          schema: {type: string}
        - name: empty
          in: query
          description: Start without the earlier data, which remains in the archive.
          schema: {$ref: "#/components/schemas/Switch"}
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/redirect"
      responses:
        "200":
          description: The cluster serves requests.
          content:
            application/json:
              schema:
                type: object
                required: [rebuilt]
                properties:
                  rebuilt: {type: string, description: What was restored.}
                  users: {type: boolean, description: Whether archived users were restored.}
                  databases: {type: array, items: {type: string}, description: The databases that are restored next.}
                  warnings: {type: array, items: {type: string}}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/RestoreError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/RestoreError"}
        "409": {$ref: "#/components/responses/RestoreError"}
        "500": {$ref: "#/components/responses/RestoreError"}
        "503": {$ref: "#/components/responses/HistoryUnavailable"}

  /databases:
    get:
      operationId: listDatabases
      summary: List the databases that the user may see
      externalDocs: {url: "reference/http.md#databases"}
      tags: [databases]
      x-permissions: [[status], [databases]]
      parameters:
        - name: after
          in: query
          description: List only later names. Pass the `next` of the previous response.
          schema: {type: string}
        - name: limit
          in: query
          description: The maximum number of entries.
          schema: {type: integer, minimum: 1}
        - $ref: "#/components/parameters/pretty"
      responses:
        "200":
          description: The databases, sorted by name.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DatabaseList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /databases/{name}:
    put:
      operationId: createDatabase
      summary: Create a database
      tags: [databases]
      x-permissions: [[databases]]
      description: Returns 201, or 200 if the database exists and the given options match. Other options get 409.
      parameters:
        - $ref: "#/components/parameters/database"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/pretty"
      requestBody:
        required: false
        content:
          application/json: {schema: {$ref: "#/components/schemas/DatabaseOptions"}}
      responses:
        "200": {$ref: "#/components/responses/Database"}
        "201": {$ref: "#/components/responses/Database"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/DatabaseConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
    get:
      operationId: getDatabase
      summary: Show a database
      tags: [databases]
      x-permissions: [[status], [databases]]
      parameters:
        - $ref: "#/components/parameters/database"
        - $ref: "#/components/parameters/pretty"
      responses:
        "200": {$ref: "#/components/responses/Database"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/NoDatabase"}
        "503": {$ref: "#/components/responses/Unavailable"}
    patch:
      operationId: changeDatabase
      summary: Change the quota or placement of a database
      tags: [databases]
      x-permissions: [[databases]]
      description: Returns when the quota is in force, but does not wait for a move. `foreign_keys` cannot be changed.
      parameters:
        - $ref: "#/components/parameters/database"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/pretty"
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/DatabaseOptions"}}
      responses:
        "200": {$ref: "#/components/responses/Database"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoDatabase"}
        "409": {$ref: "#/components/responses/DatabaseConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
    delete:
      operationId: dropDatabase
      summary: Drop a database
      tags: [databases]
      x-permissions: [[databases]]
      parameters:
        - $ref: "#/components/parameters/database"
        - name: force
          in: query
          description: Drop it even if it has no leader. Unlike other boolean parameters, it can be `false`.
          schema: {type: boolean}
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The database has been dropped.
          content:
            application/json: {schema: {type: object, maxProperties: 0}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoDatabase"}
        "409": {$ref: "#/components/responses/DatabaseConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /databases/{name}/recover:
    post:
      operationId: recoverDatabase
      summary: Recover a database from quorum loss
      tags: [databases]
      x-permissions: [[databases]]
      description: >-
        Discards the writes that only unreachable nodes have. Returns 409 if the database has a leader, or no running
        node has a copy.
      parameters:
        - $ref: "#/components/parameters/database"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/pretty"
      responses:
        "200": {$ref: "#/components/responses/Database"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoDatabase"}
        "409": {$ref: "#/components/responses/DatabaseConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /access:
    get:
      operationId: listUsers
      summary: List the users and their tokens
      externalDocs: {url: "reference/http.md#access"}
      tags: [users]
      x-permissions: [[all]]
      parameters:
        - $ref: "#/components/parameters/pretty"
      responses:
        "200": {$ref: "#/components/responses/Users"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /access/users/{name}:
    post:
      operationId: addUser
      summary: Create a user with its first token
      tags: [users]
      x-permissions: [[all]]
      description: Returns 409 if the user exists.
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [perms]
              properties:
                perms: {type: array, items: {type: string}}
                database: {type: string}
                expires: {type: string, examples: [90d]}
                time_limit: {type: string, examples: [30s]}
      responses:
        "201": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "405": {description: A node runs Release 5. Use PUT and then create a token.}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: putUser
      summary: Create a user, or replace its permissions
      tags: [users]
      x-permissions: [[all]]
      description: Returns 201, or 200 if the user existed, whose tokens and time limit then stay.
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [perms]
              properties:
                perms: {type: array, items: {type: string}}
                database: {type: string}
      responses:
        "200": {$ref: "#/components/responses/UsersChanged"}
        "201": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
    patch:
      operationId: changeUser
      summary: Grant or revoke permissions, or set the time limit
      tags: [users]
      x-permissions: [[all]]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                grant: {type: array, items: {type: string}}
                revoke: {type: array, items: {type: string}}
                time_limit: {type: string, examples: [30s, "0"]}
      responses:
        "200": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoUser"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
    delete:
      operationId: dropUser
      summary: Drop a user
      tags: [users]
      x-permissions: [[all]]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      responses:
        "200": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoUser"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /access/users/{name}/tokens:
    post:
      operationId: createToken
      summary: Create a token
      tags: [users]
      x-permissions: [[all]]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                expires: {type: string, examples: [90d]}
      responses:
        "201": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoUser"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /access/tokens/{id}:
    delete:
      operationId: revokeToken
      summary: Revoke a token
      tags: [users]
      x-permissions: [[all]]
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/pretty"
      responses:
        "200": {$ref: "#/components/responses/UsersChanged"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NoUser"}
        "409": {$ref: "#/components/responses/UsersConflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /nodes:
    get:
      operationId: listNodes
      summary: List the members and check whether they are reachable
      externalDocs: {url: "reference/status.md#nodes"}
      tags: [cluster]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timeout"
        - name: ver
          in: query
          description: With `2`, the response is a NodeList.
          schema: {type: string, enum: ["1", "2"]}
        - name: nonvoters
          in: query
          description: Include read replicas.
          schema: {$ref: "#/components/schemas/Switch"}
      responses:
        "200":
          description: The members.
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/NodeList"
                  - $ref: "#/components/schemas/NodesById"
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /leader:
    get:
      operationId: getLeader
      summary: Show the leader
      tags: [cluster]
      x-permissions: [[leader-ops]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The leader.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Node"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: transferLeadership
      summary: Transfer leadership to the given voter, or to any
      externalDocs: {url: "reference/http.md#cluster-administration"}
      tags: [cluster]
      x-permissions: [[leader-ops]]
      parameters:
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
        - name: wait
          in: query
          description: Respond after another node has become leader.
          schema: {$ref: "#/components/schemas/Switch"}
      requestBody:
        content:
          application/json: {schema: {$ref: "#/components/schemas/Id"}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /remove:
    delete:
      operationId: removeNode
      summary: Remove a node from the cluster
      externalDocs: {url: "reference/http.md#cluster-administration"}
      tags: [cluster]
      x-permissions: [[remove]]
      description: Moves the node's databases first. Also succeeds if there is no such node.
      parameters:
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/redirect"
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Id"}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "301": {$ref: "#/components/responses/Redirect"}
        "400":
          description: >-
            A parameter is invalid (text), or the body is not an object with only `id` (an empty response of the JSON type).
          x-may-be-empty: true
          content:
            application/json: {}
            text/plain: {schema: {type: string}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/DatabaseConflict"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /snapshot:
    post:
      operationId: snapshot
      summary: Compact this node's Raft log
      externalDocs: {url: "reference/http.md#cluster-administration"}
      tags: [cluster]
      x-permissions: [[snapshot]]
      parameters:
        - name: trailing_logs
          in: query
          description: How many of the newest log entries remain available to other nodes.
          schema: {type: integer, format: int64, minimum: 0}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "204": {description: There is nothing new to compact.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/erase/responses:
    post:
      operationId: eraseResponses
      summary: Remove rows and error messages from the idempotency records
      externalDocs: {url: "operate/erasure.md#http"}
      tags: [cluster]
      x-permissions: [[execute, snapshot]]
      responses:
        "200":
          description: The change is committed.
          content:
            application/json: {schema: {type: object}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/erase/files:
    post:
      operationId: eraseFiles
      summary: Remove the entries up to min_index from the logs of this node
      tags: [cluster]
      x-permissions: [[execute, snapshot]]
      parameters:
        - $ref: "#/components/parameters/min_index"
        - name: copies_of
          in: query
          description: In main, instead of min_index. Only report this node's copies of the named database.
          schema: {type: string}
      responses:
        "200":
          description: The progress of this node.
          content:
            application/json:
              schema:
                type: object
                required: [node, copies]
                properties:
                  node: {type: string}
                  database: {type: string}
                  copies: {type: array, items: {type: string}, description: Paths of earlier copies that remain.}
                  unknown: {type: array, items: {type: string}, description: Paths that the node does not use.}
                  cluster: {type: array, items: {type: string}, description: "In a named database, all node IDs."}
                  waiting: {type: string, description: Why the request must be repeated after another write.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /reap:
    post:
      operationId: reap
      summary: Do nothing; exists for compatibility with rqlite v10
      tags: [cluster]
      x-permissions: [[snapshot]]
      responses:
        "200":
          description: Both counts are always 0.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ReapResponse"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /db/proof:
    get:
      operationId: getConsistency
      summary: Show whether the replicas are identical
      externalDocs: {url: "operate/monitoring.md#consistency-checks"}
      tags: [cluster]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
      responses:
        "200":
          description: The result of the continuous consistency check.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Consistency"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: checkConsistency
      summary: Compare the complete databases, or resolve a divergence
      tags: [cluster]
      x-permissions: [[status]]
      description: Needs `scrub` or `trust`. `trust` also needs the `load` permission.
      parameters:
        - $ref: "#/components/parameters/pretty"
        - name: scrub
          in: query
          description: Start a comparison of the complete databases.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: trust
          in: query
          description: Make all nodes adopt the database of the node with this ID.
          schema: {type: string}
      responses:
        "200":
          description: The operation has started.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ConsistencyAction"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "405": {description: Neither `scrub` nor `trust` was given.}
        "503": {$ref: "#/components/responses/Unavailable"}

  /activity:
    get:
      operationId: listActivity
      summary: List the running statements and open transactions of all nodes
      externalDocs: {url: "reference/http.md#activity"}
      tags: [activity]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
      responses:
        "200":
          description: Running statements come first, and the longest first among them.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Activity"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/ActivityError"}
  /activity/top:
    get:
      operationId: listTopStatements
      summary: List the statements that took the most time
      externalDocs: {url: "reference/http.md#get-activitytop"}
      tags: [activity]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - $ref: "#/components/parameters/max_rows"
      responses:
        "200":
          description: Statements by total time, largest first.
          content:
            application/json: {schema: {$ref: "#/components/schemas/TopStatements"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/ActivityError"}
  /activity/slow:
    get:
      operationId: explainPeriod
      summary: Explain what was slow in a past period
      externalDocs: {url: "operate/monitoring.md#explain-a-slow-period"}
      tags: [activity]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - name: from
          in: query
          description: The start in Unix milliseconds. The default is an hour before the end.
          schema: {type: integer}
        - name: to
          in: query
          description: The end in Unix milliseconds. The default is now.
          schema: {type: integer}
      responses:
        "200":
          description: Up to 20 causes, worst first; see docs/operate/monitoring.md. Their wording may change.
          content:
            application/json:
              schema:
                type: object
                required: [from, to, causes, disks, nodes]
                properties:
                  verdict: {type: string, description: One sentence.}
                  from: {type: integer}
                  to: {type: integer}
                  step_ms: {type: integer}
                  timeline:
                    type: array
                    description: The cost of problems and of ordinary work in each `step_ms`.
                    items:
                      type: object
                      properties: {lost_us: {type: integer}, ordinary_us: {type: integer}}
                  causes:
                    type: array
                    items:
                      type: object
                      required: [kind, cost_us, summary, nodes, first, last, statements]
                      properties:
                        kind: {type: string}
                        problem: {type: boolean}
                        cost_us: {type: integer}
                        indexes: {type: array, items: {type: string}, description: "`CREATE INDEX` statements."}
                        summary: {type: string}
                        advice: {type: string}
                        user: {type: string}
                        nodes: {type: array, items: {type: string}}
                        first: {type: integer}
                        last: {type: integer}
                        statements: {type: array, items: {type: string}}
                        plan: {type: string}
                  disks:
                    type: array
                    description: The recorded syncs of each node.
                    items:
                      type: object
                      properties: {node: {type: string}, syncs: {type: integer}, total_us: {type: integer}}
                  nodes: {type: array, items: {$ref: "#/components/schemas/ActivityNode"}}
        "400": {$ref: "#/components/responses/ActivityError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/ActivityError"}
  /activity/slow-log:
    post:
      operationId: setSlowLog
      summary: Set the threshold of the slow query log on all nodes
      tags: [activity]
      x-permissions: [[status, execute]]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [threshold]
              properties:
                threshold: {type: string, description: A duration such as 100ms. 0 disables the log.}
      responses:
        "200":
          description: Each node without an error uses the threshold until it restarts.
          content:
            application/json:
              schema:
                type: object
                required: [nodes]
                properties:
                  nodes: {type: array, items: {$ref: "#/components/schemas/ActivityNode"}}
        "400": {$ref: "#/components/responses/ActivityError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/ActivityError"}
  /activity/cancel:
    post:
      operationId: cancel
      summary: Cancel a statement or roll back a transaction
      externalDocs: {url: "reference/http.md#post-activitycancel"}
      tags: [activity]
      x-permissions: [[status, execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Id"}}
      responses:
        "200":
          description: The statement was told to stop. One that was about to finish may still succeed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Canceled"}}
        "400": {$ref: "#/components/responses/ActivityError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/ActivityError"}
        "409": {$ref: "#/components/responses/ActivityError"}
        "503": {$ref: "#/components/responses/ActivityError"}
  /activity/interrupt:
    post:
      operationId: interrupt
      summary: Cancel the request that has this cancel_key
      externalDocs: {url: "reference/http.md#post-activityinterrupt"}
      tags: [activity]
      x-permissions: [[execute], [load], [backup]]
      description: Returns 404 if there is no leader, or if this node or the leader lacks the feature.
      parameters:
        - $ref: "#/components/parameters/cancel_key"
      responses:
        "200":
          description: Nothing is left to stop. The response to that request has its outcome.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Canceled"}}
        "400": {$ref: "#/components/responses/ActivityError"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/ActivityError"}
        "409": {$ref: "#/components/responses/ActivityError"}
        "503": {$ref: "#/components/responses/ActivityError"}

  /readyz:
    get:
      operationId: checkReady
      summary: Check whether this node can serve requests
      externalDocs: {url: "reference/status.md#readyz"}
      tags: [monitoring]
      x-permissions: [[ready]]
      parameters:
        - $ref: "#/components/parameters/ready_noleader"
        - $ref: "#/components/parameters/sync"
        - $ref: "#/components/parameters/timeout"
        - name: stop
          in: query
          description: Check instead whether every database keeps a current quorum without this node.
          schema: {$ref: "#/components/schemas/Switch"}
        - name: requests
          in: query
          description: >-
            Up to 200 values of `request_number`, separated by commas. If a member is silent, the header
            `X-Rqlite-Lost` lists those that no other member has. Any user may ask.
          schema: {type: string}
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /findings:
    get:
      operationId: listFindings
      summary: List what is wrong with the cluster, with causes and remedies
      externalDocs: {url: "reference/findings.md"}
      tags: [monitoring]
      x-permissions: [[status]]
      description: Polls the other nodes again, for up to 2 seconds.
      parameters:
        - $ref: "#/components/parameters/pretty"
        - name: all
          in: query
          description: Also list what was checked and is in order.
          schema: {$ref: "#/components/schemas/Switch"}
      responses:
        "200":
          description: docs/reference/findings.md explains the codes.
          content:
            application/json:
              schema:
                type: object
                required: [severity, complete, findings]
                properties:
                  severity: {type: string, enum: [ok, warning, critical], description: That of the worst finding.}
                  complete:
                    type: boolean
                    description: >-
                      False if the user's `status` permission names databases. Only their findings are then listed.
                  findings:
                    type: array
                    items:
                      type: object
                      required: [severity, code, area, cause, remedy]
                      properties:
                        severity: {type: string, enum: [ok, warning, critical]}
                        code: {type: string}
                        area: {type: string}
                        node: {type: string, description: "The node that it is about, if any."}
                        database: {type: string, description: Likewise.}
                        cause:
                          type: string
                          description: For people. In it, "this node" is the one that responds.
                        remedy: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /status:
    get:
      operationId: getStatus
      summary: Show the state of this node
      externalDocs: {url: "reference/status.md#status"}
      tags: [monitoring]
      x-permissions: [[status]]
      parameters:
        - $ref: "#/components/parameters/pretty"
        - name: key
          in: query
          description: Return only this part, such as `store.raft.state`.
          schema: {type: string}
      responses:
        "200":
          description: A Status. With `key`, any JSON value.
          content:
            application/json: {schema: {anyOf: [{$ref: "#/components/schemas/Status"}, {}]}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /metrics:
    get:
      operationId: getMetrics
      summary: Export metrics in the Prometheus text format
      externalDocs: {url: "reference/metrics.md"}
      tags: [monitoring]
      x-permissions: [[status]]
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /debug/vars:
    x-any-method: true
    get:
      operationId: getCounters
      summary: Show counters in the format of Go's expvar
      externalDocs: {url: "reference/status.md#debugvars"}
      tags: [monitoring]
      x-permissions: [[status]]
      parameters:
        - {name: key, in: query, description: Return only this map., schema: {type: string}}
      responses:
        "200":
          description: "`cmdline`, `memstats`, and maps of counters."
          content:
            application/json: {schema: {type: object}}
        "401": {$ref: "#/components/responses/Unauthorized"}
  /debug/pprof:
    x-any-method: true
    get:
      operationId: listProfiles
      summary: List the available profiles
      tags: [monitoring]
      x-permissions: [[status]]
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "401": {$ref: "#/components/responses/Unauthorized"}
  /debug/pprof/{profile}:
    x-any-method: true
    get:
      operationId: getProfile
      summary: Take a CPU profile, or show memory statistics or thread stacks
      externalDocs: {url: "reference/metrics.md#profiling"}
      tags: [monitoring]
      x-permissions: [[status]]
      parameters:
        - name: profile
          in: path
          required: true
          schema: {type: string, enum: [cmdline, profile, heap, allocs, goroutine, threadcreate]}
        - name: seconds
          in: query
          description: The duration of a CPU profile.
          schema: {type: integer, minimum: 1, default: 30}
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/Text"}
        "500": {$ref: "#/components/responses/Failed"}
        "501": {$ref: "#/components/responses/NotImplemented"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /licenses:
    get:
      operationId: getLicenses
      summary: Show the licenses of the product and its libraries
      tags: [monitoring]
      x-permissions: [[status]]
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "401": {$ref: "#/components/responses/Unauthorized"}

  /v2:
    get:
      operationId: probeHrana2
      summary: Confirm support for Hrana 2
      tags: [libsql]
      x-permissions: [[]]
      security: []
      responses:
        "200": {$ref: "#/components/responses/Text"}
  /v3:
    get:
      operationId: probeHrana3
      summary: Confirm support for Hrana 3
      tags: [libsql]
      x-permissions: [[]]
      security: []
      responses:
        "200": {$ref: "#/components/responses/Text"}
  /v1/execute:
    post:
      operationId: hranaExecute
      summary: Run one statement (Hrana 1)
      tags: [libsql]
      x-permissions: [[query], [execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/HranaExecuteRequest"}}
      responses:
        "200":
          description: The statement succeeded.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HranaExecuteResponse"}}
        "400": {$ref: "#/components/responses/HranaFailure"}
        "401": {$ref: "#/components/responses/HranaFailure"}
        "403": {$ref: "#/components/responses/HranaFailure"}
        "413": {$ref: "#/components/responses/HranaFailure"}
        "503": {$ref: "#/components/responses/HranaFailure"}
  /v1/batch:
    post:
      operationId: hranaBatch
      summary: Run a batch (Hrana 1)
      tags: [libsql]
      x-permissions: [[query], [execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/HranaBatchRequest"}}
      responses:
        "200":
          description: The result or error of each step.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HranaBatchResponse"}}
        "400": {$ref: "#/components/responses/HranaFailure"}
        "401": {$ref: "#/components/responses/HranaFailure"}
        "403": {$ref: "#/components/responses/HranaFailure"}
        "413": {$ref: "#/components/responses/HranaFailure"}
        "503": {$ref: "#/components/responses/HranaFailure"}
  /v2/pipeline:
    post:
      operationId: hranaPipeline2
      summary: Run requests on a stream (Hrana 2)
      tags: [libsql]
      x-permissions: [[query], [execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/HranaPipelineRequest"}}
      responses:
        "200":
          description: One result per request.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HranaPipelineResponse"}}
        "400": {$ref: "#/components/responses/HranaFailure"}
        "401": {$ref: "#/components/responses/HranaFailure"}
        "403": {$ref: "#/components/responses/HranaFailure"}
        "413": {$ref: "#/components/responses/HranaFailure"}
        "503": {$ref: "#/components/responses/HranaFailure"}
  /v3/pipeline:
    post:
      operationId: hranaPipeline3
      summary: Run requests on a stream (Hrana 3)
      externalDocs: {url: "reference/hrana.md#http"}
      tags: [libsql]
      x-permissions: [[query], [execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/HranaPipelineRequest"}}
      responses:
        "200":
          description: One result per request.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HranaPipelineResponse"}}
        "400": {$ref: "#/components/responses/HranaFailure"}
        "401": {$ref: "#/components/responses/HranaFailure"}
        "403": {$ref: "#/components/responses/HranaFailure"}
        "413": {$ref: "#/components/responses/HranaFailure"}
        "503": {$ref: "#/components/responses/HranaFailure"}
  /v3/cursor:
    post:
      operationId: hranaCursor
      summary: Run a batch on a stream and return one entry per line (Hrana 3)
      tags: [libsql]
      x-permissions: [[query], [execute]]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/HranaBatchRequest"}}
      responses:
        "200":
          description: A line with the next baton, then the entries.
          content:
            text/plain: {schema: {type: string}, x-json-lines: {$ref: "#/components/schemas/HranaCursorEntry"}}
        "400": {$ref: "#/components/responses/HranaFailure"}
        "401": {$ref: "#/components/responses/HranaFailure"}
        "403": {$ref: "#/components/responses/HranaFailure"}
        "413": {$ref: "#/components/responses/HranaFailure"}
        "503": {$ref: "#/components/responses/HranaFailure"}
  /health:
    get:
      operationId: checkHealth
      summary: Like /readyz, but with an empty body on success
      externalDocs: {url: "reference/hrana.md#other-routes-of-libsql-server"}
      tags: [libsql]
      x-permissions: [[ready]]
      parameters:
        - $ref: "#/components/parameters/ready_noleader"
        - $ref: "#/components/parameters/sync"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: checkHealthHead
      summary: Like GET, without a body
      tags: [libsql]
      x-permissions: [[ready]]
      parameters:
        - $ref: "#/components/parameters/ready_noleader"
        - $ref: "#/components/parameters/sync"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /version:
    get:
      operationId: getVersion
      summary: Show the server version
      tags: [libsql]
      x-permissions: [[status]]
      responses:
        "200": {$ref: "#/components/responses/Text"}
        "401": {$ref: "#/components/responses/Unauthorized"}
  /dump:
    get:
      operationId: dump
      summary: Download a SQL dump
      tags: [libsql]
      x-permissions: [[backup]]
      responses:
        "200":
          description: The dump.
          content:
            application/sql: {schema: {$ref: "#/components/schemas/File"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /:
    x-any-method: true
    get:
      operationId: getRoot
      summary: Redirect to the console, or open a WebSocket for Hrana
      externalDocs: {url: "reference/hrana.md#websocket"}
      tags: [console]
      x-permissions: [[]]
      security: []
      description: docs/reference/hrana.md describes the WebSocket protocol and the errors of its handshake.
      responses:
        "101": {description: The WebSocket handshake succeeded.}
        "302":
          description: The location of the console.
          content:
            text/html: {schema: {type: string}}
        "404": {$ref: "#/components/responses/NoConsole"}
  /console/:
    get:
      operationId: getConsole
      summary: Serve the web console
      externalDocs: {url: "reference/http.md#console"}
      tags: [console]
      x-permissions: [[]]
      security: []
      responses:
        "200": {$ref: "#/components/responses/Page"}
        "404": {$ref: "#/components/responses/NoConsole"}
    head:
      operationId: getConsoleHead
      summary: Like GET, without a body
      tags: [console]
      x-permissions: [[]]
      security: []
      responses:
        "200": {$ref: "#/components/responses/Page"}
        "404": {$ref: "#/components/responses/NoConsole"}
  /console/plain:
    get:
      operationId: getPlainConsole
      summary: Serve a status page that needs no JavaScript
      tags: [console]
      x-permissions: [[ui]]
      description: Shows the version, with `status` the node and the leader, and with `ready` the readiness.
      responses:
        "200": {$ref: "#/components/responses/Page"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/NoConsole"}
    head:
      operationId: getPlainConsoleHead
      summary: Like GET, without a body
      tags: [console]
      x-permissions: [[ui]]
      responses:
        "200": {$ref: "#/components/responses/Page"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/NoConsole"}

components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, description: The token is `NAME:PASSWORD` in base64.}

  parameters:
    q: {name: q, in: query, required: true, description: The SQL statement., schema: {type: string, minLength: 1}}
    database:
      name: name
      in: path
      required: true
      description: The name of the database.
      schema: {type: string, pattern: "^[a-z][a-z0-9-]{0,62}$"}
    transaction:
      name: transaction
      in: query
      description: Run the statements as one transaction, which the first error rolls back.
      schema: {$ref: "#/components/schemas/Switch"}
    tx:
      name: tx
      in: query
      description: >-
        `begin`, `immediate`, `concurrent` or `readonly` opens an interactive transaction. The ID from the response
        header `X-Rqlite-Transaction` continues it, until a `COMMIT` or `ROLLBACK` statement.
      schema: {type: string, minLength: 1}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: Makes the request safe to retry. Use a new key, such as a UUID, for each write.
      schema: {type: string, minLength: 1}
    queue:
      name: queue
      in: query
      description: Queue the write and respond immediately. A crash of this node loses it.
      schema: {$ref: "#/components/schemas/Switch"}
    wait:
      name: wait
      in: query
      description: With `queue`, respond after the request has been written.
      schema: {$ref: "#/components/schemas/Switch"}
    queue_noleader:
      name: noleader
      in: query
      description: With `queue`, accept the write even if there is no leader.
      schema: {$ref: "#/components/schemas/Switch"}
    level:
      name: level
      in: query
      description: The read consistency level, in any letter case.
      schema: {type: string, enum: [none, weak, lease, linearizable, strong, auto], default: weak}
    lease:
      name: lease
      in: query
      description: The leader's lease may confirm a linearizable read or a new transaction. With `auto`, only in edition 2.
      schema: {type: string, enum: ["", auto]}
    freshness:
      name: freshness
      in: query
      description: Fail a local read if the last contact with the leader is older than this.
      schema: {$ref: "#/components/schemas/Duration"}
    freshness_strict:
      name: freshness_strict
      in: query
      description: Also apply `freshness` to the last applied entry. Requires `freshness`.
      schema: {$ref: "#/components/schemas/Switch"}
    min_index:
      name: min_index
      in: query
      description: Wait until the node has applied this index, the `raft_index` of an earlier write.
      schema: {$ref: "#/components/schemas/Index"}
    MinIndex:
      name: X-Rqlite-Min-Index
      in: header
      description: Like `min_index`. The higher of the two is used.
      schema: {$ref: "#/components/schemas/Index"}
    writes_from:
      name: from
      in: query
      description: The point at which the search begins; by default `-1h`.
      schema: {type: string}
    writes_to:
      name: to
      in: query
      description: The point at which it ends; by default `latest`.
      schema: {type: string}
    writes_user:
      name: user
      in: query
      description: Only the writes of this user.
      schema: {type: string}
    writes_table:
      name: table
      in: query
      description: Only requests with a statement whose target is this table.
      schema: {type: string}
    writes_text:
      name: text
      in: query
      description: Only requests with a statement that has all these words, in its SQL or values.
      schema: {type: string}
    writes_limit:
      name: limit
      in: query
      description: The most writes to list, and the most rows of each table and kind.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 20}
    undo_id:
      name: id
      in: query
      required: true
      description: The ID of a write, or a range with both ends.
      schema: {type: string, examples: ["8812.3", 8812.3..8850]}
    skip_conflicts:
      name: skip_conflicts
      in: query
      description: Leave the rows in conflict, and undo the rest.
      schema: {type: boolean, default: false}
    trust_keys:
      name: trust_keys
      in: query
      description: Treat rows with the same key as the same row.
      schema: {type: boolean, default: false}
    skip_tables:
      name: skip_tables
      in: query
      description: Comma-separated tables to leave as they are.
      schema: {type: string}
    undo_unproven:
      name: unproven
      in: query
      description: Accept a replay that cannot be proven.
      schema: {type: boolean, default: false}
    cancel_key:
      name: cancel_key
      in: query
      description: A random 64-bit number, new for each request, with which /activity/interrupt cancels it.
      schema: {type: integer, minimum: 1}
    linearizable_timeout:
      name: linearizable_timeout
      in: query
      description: How long a linearizable read may wait. The default is 10s.
      schema: {$ref: "#/components/schemas/Duration"}
    db_timeout:
      name: db_timeout
      in: query
      description: The time limit for all statements together.
      schema: {$ref: "#/components/schemas/Duration"}
    timeout:
      name: timeout
      in: query
      description: How long to wait for other nodes, a queued write or `min_index`. The default is 30s.
      schema: {$ref: "#/components/schemas/Duration"}
    redirect:
      name: redirect
      in: query
      description: Respond with 301 instead of forwarding the request to the leader.
      schema: {$ref: "#/components/schemas/Switch"}
    associative:
      name: associative
      in: query
      description: Return rows as objects in `rows`, instead of arrays in `values`.
      schema: {$ref: "#/components/schemas/Switch"}
    blob_array:
      name: blob_array
      in: query
      description: Return BLOBs as arrays of bytes instead of base64.
      schema: {$ref: "#/components/schemas/Switch"}
    exact:
      name: exact
      in: query
      description: Return values as they are stored, and BLOBs as objects with the key `blob`.
      schema: {$ref: "#/components/schemas/Switch"}
    undeclared_blobs:
      name: undeclared_blobs
      in: query
      description: >-
        As `exact`, and adds the field of this name to the results, unless the request has an idempotency key.
      schema: {$ref: "#/components/schemas/Switch"}
    qualify_columns:
      name: qualify_columns
      in: query
      description: Prefix column names with their table.
      schema: {$ref: "#/components/schemas/Switch"}
    max_rows:
      name: max_rows
      in: query
      description: The maximum number of rows per result. 0 returns all.
      schema: {type: integer, format: int64, minimum: 0}
    pretty:
      name: pretty
      in: query
      description: Indent the JSON.
      schema: {$ref: "#/components/schemas/Switch"}
    timings:
      name: timings
      in: query
      description: Add `time` to the response and to each result.
      schema: {$ref: "#/components/schemas/Switch"}
    raft_index:
      name: raft_index
      in: query
      description: Add the log index of the write to the response.
      schema: {$ref: "#/components/schemas/Switch"}
    ready_noleader:
      name: noleader
      in: query
      description: Skip the checks of the leader and the store, for use as a liveness probe.
      schema: {$ref: "#/components/schemas/Switch"}
    sync:
      name: sync
      in: query
      description: Wait until this node has applied everything that the leader has committed.
      schema: {$ref: "#/components/schemas/Switch"}

  requestBodies:
    Sql:
      required: true
      content:
        application/json: {schema: {$ref: "#/components/schemas/Statements"}}
    SqlOrText:
      required: true
      content:
        application/json: {schema: {$ref: "#/components/schemas/Statements"}}
        text/plain: {schema: {type: string, description: One SQL string.}}
    Upload:
      required: true
      description: The file, optionally compressed with gzip.
      content:
        application/octet-stream: {schema: {$ref: "#/components/schemas/File"}}

  responses:
    Results:
      description: The request was processed. It failed if the response or a result has `error`.
      headers:
        X-Rqlite-Transaction:
          description: The transaction ID, while the request's interactive transaction is open.
          schema: {type: string, pattern: "^[0-9a-f]{32}-[0-9]+$"}
        X-Rqlite-Effect:
          description: With a top-level `error`, and with every error status. What the request did to the database.
          schema: {type: string, enum: [none, committed, unknown]}
        X-Rqlite-Served-By:
          description: This node's HTTP address, or the leader's Raft address if the request needed the leader.
          schema: {type: string}
      content:
        application/json: {schema: {$ref: "#/components/schemas/SqlResponse"}}
    Syntax:
      description: One result per statement.
      content:
        application/json: {schema: {$ref: "#/components/schemas/SyntaxResponse"}}
    Done: {description: Success. The body is empty.}
    Text:
      description: Plain text.
      content:
        text/plain: {schema: {type: string}}
    Page:
      description: An HTML page.
      content:
        text/html: {schema: {type: string}}
    NoConsole: {description: The node runs with `-http-no-console`.}
    Redirect:
      description: The request has `redirect`, and another node is the leader. Nothing was executed.
      headers:
        Location: {required: true, description: The same URL on the leader., schema: {type: string}}
    BadRequest:
      description: A parameter or the body is invalid. Nothing was executed.
      content:
        text/plain: {schema: {type: string}}
    Unauthorized:
      description: The credentials are wrong or lack the permission. The body is empty unless the leader rejected them.
      x-may-be-empty: true
      content:
        text/plain: {schema: {type: string}}
    Forbidden:
      description: A cross-origin request that `-http-allow-origin` does not allow.
      content:
        text/plain: {schema: {type: string}}
    QueueTimeout:
      description: The queued write was not written within `timeout`. It may still be written.
      content:
        text/plain: {schema: {type: string}}
    RolledBack:
      description: >-
        The interactive transaction was rolled back. Run it again from its start, with `tx=immediate` if the message
        contains `SQLITE_BUSY_SNAPSHOT` (a conflict of a concurrent transaction).
      content:
        text/plain: {schema: {type: string}}
    TooLarge:
      description: The request is too large. Nothing was executed.
      content:
        text/plain: {schema: {type: string}}
    KeyReused:
      description: The idempotency key was used for another request. Nothing was executed.
      content:
        text/plain: {schema: {type: string}}
    Failed:
      description: The operation failed, or the request has `redirect` and there is no leader.
      content:
        text/plain: {schema: {type: string}}
    NotImplemented:
      description: This server, or another member of the cluster, does not support the request.
      content:
        text/plain: {schema: {type: string}}
    Unavailable:
      description: >-
        There is no leader, or the node is starting or overloaded. Retry. The outcome is unknown for a `COMMIT`, a
        queued write with `wait`, and a request with an idempotency key.
      headers:
        Retry-After: {description: Seconds to wait if the node is overloaded., schema: {type: string}}
      content:
        text/plain: {schema: {type: string}}
    History:
      description: The state of the archive, according to the leader.
      content:
        application/json: {schema: {$ref: "#/components/schemas/History"}}
    Database:
      description: The database.
      content:
        application/json: {schema: {$ref: "#/components/schemas/Database"}}
    Users:
      description: The users, without secrets, and the version that each member has stored.
      content:
        application/json:
          schema:
            type: object
            required: [version, users, dropped, nodes]
            properties:
              version: {type: integer}
              changed: {type: string, format: date-time}
              dropped: {type: array, items: {type: string}}
              nodes:
                type: array
                items:
                  type: object
                  required: [id]
                  properties: {id: {type: string}, version: {type: integer}, error: {type: string}}
              users:
                type: array
                items:
                  type: object
                  required: [name, source, perms, tokens]
                  properties:
                    name: {type: string}
                    source: {type: string, enum: [cluster, file]}
                    perms: {type: array, items: {type: string}}
                    database: {type: string}
                    time_limit: {type: string}
                    tokens:
                      type: array
                      items:
                        type: object
                        required: [id]
                        properties:
                          id: {type: string}
                          created: {type: string, format: date-time}
                          expires: {type: string, format: date-time}
                          expired: {type: boolean}
                          last_used:
                            type: string
                            format: date-time
                            description: >-
                              When any node last accepted the token. The nodes exchange these times every ten seconds
                              and save them every minute. The use of a password from the users file is not recorded.
    UsersChanged:
      description: The change is committed. `id`, `secret` and `expires` describe a new token.
      content:
        application/json:
          schema:
            type: object
            required: [version]
            properties:
              version: {type: integer}
              pending: {type: array, items: {type: string}, description: Members that may not enforce it yet.}
              id: {type: string}
              secret: {type: string}
              expires: {type: string, format: date-time}
    NoUser:
      description: There is no such user, token or permission.
      content:
        text/plain: {schema: {type: string}}
    UsersConflict:
      description: The node has no `-auth`, or the change would cause a lock-out or exceed a limit.
      content:
        text/plain: {schema: {type: string}}
    NoDatabase:
      description: There is no database with this name.
      content:
        text/plain: {schema: {type: string}}
    DatabaseConflict:
      description: The request conflicts with the state of a database, or exceeds a limit.
      content:
        text/plain: {schema: {type: string}}
    Writes:
      description: The writes that match.
      content:
        application/json: {schema: {$ref: "#/components/schemas/Writes"}}
    Undo:
      description: What the selected writes changed. With `raft_index`, that has been reversed.
      content:
        application/json: {schema: {$ref: "#/components/schemas/Undo"}}
    UndoError:
      description: >-
        Nothing was changed. A parameter is wrong, or the write cannot be reversed (400); it is not in the archive, or
        the leader runs without `-history` (404); or later writes conflict with the undo (409).
      content:
        application/json: {schema: {anyOf: [{$ref: "#/components/schemas/HistoryError"}, {$ref: "#/components/schemas/Undo"}]}}
        text/plain: {schema: {type: string}}
    NoHistory:
      description: The leader runs without `-history`.
      content:
        application/json: {schema: {$ref: "#/components/schemas/HistoryError"}}
    HistoryUnavailable:
      description: There is no leader, the leader was lost, the archive is unreachable, or `timeout` has passed.
      content:
        application/json: {schema: {$ref: "#/components/schemas/HistoryError"}}
        text/plain: {schema: {type: string}}
    RestoreError:
      description: >-
        Nothing was changed. The point is misspelled or ambiguous, or a parameter is unknown or repeated (400); another
        restore is running, the cluster waits for `/rebuild`, the current state did not become restorable within 30
        seconds, or the state cannot be proven (409); or the archive is damaged (500).
      content:
        application/json: {schema: {$ref: "#/components/schemas/HistoryError"}}
        text/plain: {schema: {type: string}}
    ActivityError:
      description: >-
        The ID is missing (400); it is unknown, or the leader has already decided the outcome of the write (404); its
        statement cannot be canceled or has just finished (409); or a node is unavailable (503).
      content:
        application/json: {schema: {$ref: "#/components/schemas/Error"}}
        text/plain: {schema: {type: string}}
    HranaFailure:
      description: The request failed. docs/reference/hrana.md lists the codes.
      content:
        application/json: {schema: {$ref: "#/components/schemas/HranaError"}}

  schemas:
    Switch: {type: boolean, enum: [true], description: Omit the parameter to disable it.}
    Duration:
      type: string
      pattern: '^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|ms|s|m|h))+)$'
      examples: [300ms, 1m30s]
    Index: {type: integer, format: int64, minimum: 0}
    File: {type: string, format: binary}
    Id:
      type: object
      required: [id]
      properties:
        id: {type: string}
    Error:
      type: object
      required: [error]
      properties:
        error: {type: string}

    Statements:
      type: array
      description: May be empty only with `tx`, with `queue` and `wait`, or in a session.
      items:
        oneOf:
          - {type: string, description: SQL without parameters.}
          - type: array
            minItems: 1
            items: {}
            description: >-
              A SQL string, then its parameters. Each is a number, string, boolean, null, array of bytes (a BLOB) or
              object of named parameters. A string of the form x'00ff' is a BLOB. A pair such as
              ["text", "x'00'"], ["blob", "AP8="] or ["real", "Infinity"] states its type.
      examples:
        - ["CREATE TABLE t(v)", ["INSERT INTO t VALUES(?)", 1], ["INSERT INTO t VALUES(:v)", {v: text}]]
    SqlResponse:
      type: object
      description: Fields appear in this order, also in a result.
      required: [results]
      properties:
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        error: {type: string, description: The request failed as a whole. A write may still have been applied.}
        warning: {type: string, description: "The statements were executed, but their VACUUM may not have run."}
        time: {type: number, format: double, description: Seconds.}
        sequence_number: {type: integer, format: int64, description: Identifies a queued write.}
        raft_index: {$ref: "#/components/schemas/Index"}
    Result:
      type: object
      description: The result of one SQL string. Fields that are zero or empty are omitted.
      properties:
        last_insert_id: {type: integer, format: int64}
        rows_affected: {type: integer, format: int64}
        columns: {type: array, items: {type: string}}
        types:
          description: The declared types; an object by column name with `associative`.
          oneOf:
            - {type: array, items: {type: string}}
            - {type: object, additionalProperties: {type: string}}
        values: {type: array, items: {type: array, items: {}}}
        rows:
          type: [array, "null"]
          items: {type: object}
          description: Replaces `values` with `associative`. The keys are sorted. It is null for a write on /db/request.
        more: {type: boolean, description: The rows were truncated to `max_rows`.}
        undeclared_blobs:
          {type: array, items: {type: integer}, description: The columns that have `blob` from their first value.}
        error: {type: string}
        code: {type: string, description: "`RESPONSE_TOO_LARGE` for such a query with `undeclared_blobs`."}
        line: {type: integer, description: The line of a dump on which the failed statement begins.}
        time: {type: number, format: double, description: Seconds.}
    SessionResponse:
      type: object
      required: [results, statements, session, transaction]
      properties:
        results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        statements: {type: array, items: {$ref: "#/components/schemas/SessionStatement"}}
        session: {type: string, description: The token for the next request.}
        transaction: {type: string, enum: [none, open, aborted]}
        reason: {type: string, description: "Why it is aborted, which may be a `COMMIT` with an unknown outcome."}
        session_after: {type: string, description: The token for after a READ COMMITTED transaction that has no lock.}
        replay_context: {type: string, description: "With `replayable`, for a replay of this request."}
        feature_version: {type: integer, description: "With `request_number`, that of the database."}
        edition: {type: integer, description: That of the request. Release 6 omits it.}
        generation: {type: integer, description: "With `request_number`. It changes when the database is replaced."}
        request_number: {type: integer, description: That of the request.}
        term: {type: integer, description: "With `request_number`, the Raft term of the node."}
        rolled_back: {type: boolean, description: A transaction was rolled back other than by `ROLLBACK`.}
        cause:
          type: string
          description: Why the transaction is gone.
          enum: [failover, disconnect, conflict, canceled, revoked, timeout, disk_full, memory, other, locked, unavailable]
        time: {type: number, format: double}
        raft_index: {$ref: "#/components/schemas/Index"}
    SessionStatement:
      type: object
      description: Locates the statement of the result at the same position.
      required: [text, offset, length]
      properties:
        text: {type: integer, description: "The index in the body, or -1 for a statement added by `transaction`."}
        offset: {type: integer, description: In bytes.}
        length: {type: integer, description: In bytes.}
        code:
          type: string
          description: "SQLite's extended error code, `TRANSACTION_ABORTED`, `TRANSACTION_COMMITTED` or `OUTCOME_UNKNOWN`."
        effect: {type: string, enum: [none, committed, unknown], description: Of a statement that failed.}
        rows_affected: {type: integer, format: int64, description: Of a statement with `RETURNING`.}
        last_insert_id: {type: integer, format: int64, description: Of a statement with `RETURNING`.}
    SyntaxResponse:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items:
            type: object
            required: [original]
            properties:
              original: {type: string}
              rewritten: {type: string, description: Equal to `original`; absent if there is an error.}
              error: {type: string}
        time: {type: number, format: double}

    ChangeMessage:
      type: object
      description: A message without `seq` is a heartbeat. docs/reference/changes.md says when a `reset` is sent.
      required: [index]
      properties:
        id: {type: string, description: The position from which to resume.}
        index: {$ref: "#/components/schemas/Index", description: The index of the Raft log entry.}
        seq: {type: integer, format: int64, description: "The part of that entry, from 0. It can have gaps."}
        more: {type: boolean, description: More messages with this `index` follow.}
        reset: {type: string, description: Why the subscriber must read the tables again.}
        schema: {type: boolean, description: "A schema object was created, altered or dropped."}
        commit_timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        events: {type: array, items: {$ref: "#/components/schemas/RowChange"}}
    RowChange:
      type: object
      required: [op, table]
      properties:
        op: {type: string, enum: [INSERT, UPDATE, DELETE]}
        table: {type: string}
        old_row_id: {type: integer, format: int64, description: Absent if it is 0 or the table is `WITHOUT ROWID`.}
        new_row_id: {type: integer, format: int64, description: Likewise.}
        before:
          type: object
          description: The whole row, sorted by column name. Generated columns are included if they are `STORED`.
        after: {type: object, description: Likewise.}
    ChangesGone:
      type: object
      required: [error, first_index, last_index]
      properties:
        error: {type: string}
        first_index: {$ref: "#/components/schemas/Index"}
        last_index: {$ref: "#/components/schemas/Index"}

    Timeline: {type: string, pattern: "^[0-9a-f]{16}$"}
    Point:
      type: object
      required: [index, time]
      properties:
        index: {$ref: "#/components/schemas/Index"}
        time: {type: string, format: date-time}
    Write:
      type: object
      required: [id, time, user, tables, statements, omitted_statements, similar, stopped]
      properties:
        id: {type: string}
        time: {type: string, format: date-time}
        user: {type: string}
        tables: {type: array, description: Up to ten., items: {type: string}}
        statements: {type: array, description: "Up to three, abridged, with their values.", items: {type: string}}
        omitted_statements: {type: integer}
        similar: {type: integer, description: The earlier requests of the same kind that it stands for.}
        stopped: {type: boolean, description: It was canceled or timed out.}
    Writes:
      type: object
      required: [writes, matches, omitted_kinds, searched, notes]
      properties:
        writes: {type: array, description: Oldest first., items: {$ref: "#/components/schemas/Write"}}
        matches: {type: integer, description: "The number of selected requests, listed or not."}
        omitted_kinds: {type: integer, description: The kinds of request for which `limit` has left no room.}
        range: {type: string, description: "The IDs of the first and last match, as a value of `id`."}
        notes: {type: array, items: {type: string}}
        searched: {type: integer, description: The number of writes in the period.}
    RowReasons:
      type: array
      items:
        type: object
        required: [table, row, reason]
        properties: {table: {type: string}, row: {type: string}, reason: {type: string}}
    Undo:
      type: object
      required: [writes, matches, range, tables, conflicts, warnings, other_changes, notes]
      properties:
        writes: {type: array, description: Oldest first., items: {$ref: "#/components/schemas/Write"}}
        matches: {type: integer, description: "The number of selected requests, listed or not."}
        omitted_kinds: {type: integer, description: The kinds of request for which `limit` has left no room.}
        range: {type: string, description: "The IDs of the first and last match, as a value of `id`."}
        notes: {type: array, items: {type: string}}
        index: {$ref: "#/components/schemas/Index"}
        time: {type: string, format: date-time}
        last: {$ref: "#/components/schemas/Point"}
        checked: {$ref: "#/components/schemas/Point"}
        requests: {type: integer}
        kept: {type: integer, description: The other requests in the log entry or the range.}
        tables:
          type: array
          items:
            type: object
            required: [name, inserted, updated, deleted, conflicts, warnings, rows]
            properties:
              name: {type: string}
              inserted: {type: integer}
              updated: {type: integer}
              deleted: {type: integer}
              conflicts: {type: integer}
              warnings: {type: integer}
              rows:
                type: array
                items:
                  type: object
                  required: [change, row, values]
                  properties:
                    change: {type: string, enum: [inserted, updated, deleted]}
                    row: {type: string}
                    values: {type: string}
        conflicts: {$ref: "#/components/schemas/RowReasons"}
        warnings: {$ref: "#/components/schemas/RowReasons"}
        other_changes: {type: array, items: {type: string}}
        problem: {type: string, description: Present if the undo cannot be applied as it is.}
        error: {type: string}
        effect: {type: string, enum: [none]}
        raft_index: {$ref: "#/components/schemas/Index"}
        skipped: {type: array, description: Rows that came into conflict while it was applied., items: {type: string}}
    History:
      type: object
      required: [timeline, ranges, archived, restorable, unrestorable_seconds, restores, error]
      properties:
        timeline: {oneOf: [{$ref: "#/components/schemas/Timeline"}, {type: "null"}]}
        ranges:
          type: array
          items:
            type: object
            required: [from, to]
            properties:
              from: {$ref: "#/components/schemas/Point"}
              to: {$ref: "#/components/schemas/Point"}
        archived: {oneOf: [{$ref: "#/components/schemas/Point"}, {type: "null"}]}
        restorable: {oneOf: [{$ref: "#/components/schemas/Point"}, {type: "null"}]}
        unrestorable_seconds: {type: integer, description: The age of the oldest write that is not restorable yet.}
        restores: {type: array, description: Oldest first., items: {$ref: "#/components/schemas/PastRestore"}}
        error: {type: string, description: Why archiving fails; empty while it works.}
        damage: {type: string, description: Present if a missing or corrupt file makes some past states unrestorable.}
        needs_timeline_id:
          type: boolean
          description: >-
            Present if a restore of a lost cluster must name `timeline`, because the archive also has one that is
            unreadable or from another cluster.
        verify:
          type: object
          description: Present with `-history-verify-int`, once the database has been written.
          required: [interval, error, last_success_unix]
          properties:
            interval: {type: string}
            error: {type: string, description: Why the last test restore failed; empty if it did not.}
            last_success_unix: {type: integer, format: int64, description: 0 until one has succeeded on the leader.}
            last_success_time: {type: string, format: date-time}
            last_duration_ms: {type: integer, format: int64}
            last_index: {$ref: "#/components/schemas/Index"}
        undo:
          type: object
          description: Present while an undo is planned or applied.
          required: [phase, done, total]
          properties: {phase: {type: string}, done: {type: integer}, total: {type: integer}}
        base_upload:
          type: object
          description: Present while a base backup is being uploaded. In bytes.
          required: [done, total]
          properties:
            done: {type: integer, format: int64}
            total: {type: integer, format: int64}
        restore:
          type: object
          description: Present while a restore runs.
          required: [at, phase, done, total]
          properties:
            at: {type: string}
            phase: {type: string, enum: [search, base, replay, write, load, archive]}
            done: {type: integer, format: int64}
            total: {type: integer, format: int64, description: 0 if unknown.}
    PastRestore:
      type: object
      required: [index, time, timeline, restored_index, undo]
      properties:
        index: {$ref: "#/components/schemas/Index"}
        time: {type: string, format: date-time}
        timeline: {$ref: "#/components/schemas/Timeline"}
        restored_index: {$ref: "#/components/schemas/Index"}
        undo: {type: string, description: The value of `at` that undoes this restore.}
    RestoreResponse:
      type: object
      description: With `dry_run`, there is no `proven`, `raft_index` or `undo`.
      required: [restored]
      properties:
        restored:
          type: object
          required: [index, time, timeline]
          properties:
            index: {$ref: "#/components/schemas/Index"}
            time: {type: string, format: date-time}
            timeline: {$ref: "#/components/schemas/Timeline"}
            proven: {type: boolean}
        raft_index: {$ref: "#/components/schemas/Index"}
        undo: {type: [string, "null"], description: "The value of `at` that undoes this restore, if there is one."}
        warning: {type: string, description: Present if the restore is not archived yet.}
    HistoryError:
      type: object
      required: [error]
      properties:
        error: {type: string}
        effect:
          type: string
          enum: [none, committed, unknown]
          description: What the request did to the database. The header `X-Rqlite-Effect` has the same value.
    NotRestorable:
      type: object
      required: [error]
      properties:
        error: {type: string}
        effect: {type: string, enum: [none]}
        nearest: {type: array, items: {$ref: "#/components/schemas/Point"}}

    DatabaseOptions:
      type: object
      additionalProperties: false
      properties:
        foreign_keys: {type: boolean, description: Whether foreign keys are enforced. The default is that of `-fk`.}
        max_bytes: {type: integer, format: int64, minimum: 0, description: "The quota: at least 65536, or 0 for none."}
        replicas: {type: integer, minimum: 0, description: How many nodes store the database. 0 means every node.}
        nodes:
          type: array
          description: The IDs of the nodes that store the database, instead of `replicas`.
          items: {type: string}
          minItems: 1
          uniqueItems: true
    Database:
      type: object
      description: >-
        It serves requests only while its `state` is `ready` and it is not `restoring`. `voters`, `moving`, `leader` and
        `bytes` can be a few seconds old.
      required: [name, id, state, nodes, voters, moving, leader, bytes, max_bytes, replicas, pinned]
      properties:
        name: {type: string}
        id: {type: string, pattern: "^[0-9a-f]{16}$", description: Never used again.}
        state: {type: string, enum: [creating, ready, recovering, lost, dropping]}
        nodes: {type: array, items: {type: string}, description: The nodes that should store it.}
        voters: {type: array, items: {type: string}, description: The nodes that vote in it now.}
        moving: {type: boolean, description: Whether its members differ from `nodes`.}
        restoring: {type: boolean, description: Present while the responding node's copy waits for a restore.}
        leader: {type: string, description: Empty if no leader is known.}
        bytes: {type: integer, format: int64}
        max_bytes: {type: integer, format: int64, description: 0 means no quota.}
        replicas: {type: integer, description: 0 means every node.}
        pinned: {type: boolean, description: Whether it was placed with `nodes`.}
        error: {type: string, description: Why the responding node cannot use its own copy.}
    DatabaseList:
      type: object
      required: [databases]
      properties:
        databases: {type: array, items: {$ref: "#/components/schemas/Database"}}
        next: {type: string, description: Present if `limit` ended the list. Pass it as `after`.}
    Node:
      type: object
      required: [id, addr, version, voter, reachable, leader]
      properties:
        id: {type: string}
        addr: {type: string, description: The Raft address.}
        api_addr: {type: string, description: "The HTTP URL, if the node has responded."}
        version: {type: string}
        voter: {type: boolean}
        reachable: {type: boolean}
        leader: {type: boolean}
        time: {type: number, format: double, description: The response time in seconds.}
        time_s: {type: string}
        error: {type: string, description: Why the node did not respond.}
    NodeList:
      type: object
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
    NodesById: {type: object, additionalProperties: {$ref: "#/components/schemas/Node"}}
    Status:
      type: object
      description: |
        Keys are sorted by name. Besides the properties below, it has these:
        - `build.{version, commit, build_time, compiler_toolchain}`, `node.{start_time, current_time, uptime}`: The
          binary and its process.
        - `os.*`, `runtime.*`, `network.interfaces.*`: The process and its machine. `runtime.num_goroutine` is the
          number of threads.
        - `findings`: The findings about the cluster, in the status of `main`; null if the `status` permission names
          databases.
        - `last_backup_time`: When a backup was last downloaded through this node.
        - `otlp_metrics`: The OpenTelemetry exporter; present with `-otlp-endpoint`.
      properties:
        cluster:
          type: object
          description: |
            - `addr`, `api_addr`, `https`: The advertised addresses. `https` is the string `"true"` or `"false"`.
        http:
          type: object
          description: |
            - `bind_addr`, `auth`, `allow_origin`, `tls`, `queue`, `cluster`: The HTTP server.
              `queue._default.sequence_number` identifies the last queued write that was written.
        mux:
          type: object
          description: |
            - `addr`, `tls`: The Raft port.
        memory:
          type: object
          description: |
            - `limit`, `capacity`, `work`, `buffers`, `peak`, `other`: In bytes: the limit, the budget, its two kinds of
              reservation, their highest sum, and other uses such as open transactions.
            - `waiting`, `waits`, `refusals`: As the metrics.
        hrana:
          type: object
          description: |
            - `streams`, `websockets`: The streams of libSQL clients on this node, and their authenticated WebSockets.
        store:
          type: object
          description: |
            It is `{"open":false}` until the database is open. Then `open` is `{}`.
            - `ready`, `node_id`, `addr`, `dir`, `dir_size`: Readiness, identity, Raft address and data directory. For
              `main`, `dir_size` includes the other databases and the trash, but not the disk reserve.
            - `leader.{node_id, addr}`: The leader as this node knows it; empty if there is none.
            - `nodes[].{id, addr, suffrage}`: The members. `suffrage` is `voter` or `nonvoter`.
            - `fsm_index`, `fsm_term`, `fsm_update_time`: The last applied entry.
            - `db_applied_index`: The last entry that changed the database.
            - `apply.stalled`: `true` once one entry has blocked all others for 5 s.
            - `apply.{index, statement, elapsed}`: A long-running entry. The statement is shown without values. Index 0
              is the trial run of a write with `db_timeout`.
            - `apply.{held, waiting}`: Whether the entry needs the leader's decision to commit, and whether this node
              has finished it and is waiting for that decision.
            - `apply_error`, `raft_error`: Present if the node has stopped applying entries, or Raft has stopped, with
              the reason.
            - `raft.{state, term, commit_index, applied_index, last_log_index, last_snapshot_index, fsm_pending,
              num_peers, voter, log_size}`: The state of Raft and its log, as in the metrics.
            - `raft.last_contact`: On a follower, the time since the last contact with the leader, or `never`. On the
              leader, the number 0.
            - `raft.{latest_configuration, transport, config}`: Raft's membership and settings.
            - `transactions.{open, reading, oldest}`: Open interactive transactions, how many of them hold a snapshot,
              and the age of the oldest.
            - `transactions.{writing, waiting_to_write, writes_held_back}`: Whether a transaction holds the write lock,
              and how many transactions and single writes are waiting for it or for a table.
            - `transactions.{row_locks, waiting_for_rows}`: The rows and keys that have row locks, and the statements
              that wait for them.
            - `transactions.{row_waits, deadlocks}`: Such waits since the start, and those that failed their
              transaction.
            - `transactions.waiting_to_commit`: Concurrent transactions whose `COMMIT` is queued for validation.
            - `transactions.{committed, rolled_back, timed_out, lost, refused, conflicts, busy, moved, fallbacks,
              validated, batches}`: Counts since startup, as in the transaction metrics.
            - `integrity.{state, reason}`: `serving`, or `quarantined` with the reason.
            - `integrity.{index, chain, engine}`: The hash of all changes up to `index`, and the fingerprint of the SQL
              engine. Nodes compare these.
            - `integrity.scrub.{index, bytes, total, hash}`: The progress and result of the latest hash of the whole
              database.
            - `snapshot_store.snapshots[]`: Snapshots, named `TERM-INDEX-MILLISECONDS`.
            - `load`, `fetches`: The progress of database files that this node is receiving.
            - `sqlite3.{version, path, size, wal_size, db_size, compile_options, mem_stats, pragmas, conn_pool_stats}`:
              SQLite and its files.
            - `db_conf.fk_constraints`: Whether foreign keys are enforced.
            - `{apply,heartbeat,election,commit}_timeout`, `snapshot_interval`, `snapshot_threshold`, `trailing_logs`,
              `reap_timeout`, `reap_read_only_timeout`: The configured values.
        databases:
          type: object
          description: |
            Present if there is one besides `main`. It is `{"hidden":true}` without plain `status` or `all`.
            - `count`, `count_max`, `open`, `open_max`: The number of databases besides `main` in the cluster and on
              this node, and their limits.
            - `unlisted`: The IDs of directories on this node that the catalog does not list.
            - `by_name.NAME`: The keys of `database` for each database, including `main`.
        database:
          type: object
          description: |
            Present under `/d/NAME`.
            - `name`, `id`, `state`, `nodes`, `voters`, `moving`, `leader`, `bytes`, `max_bytes`: As in `GET
              /databases/NAME`, according to this node. Without a leader, `voters` lists the intended ones. `leader` and
              `bytes` are absent if unknown.
            - `down`: Those of its nodes that have stopped reporting to the leader of `main`; absent if unknown.
            - `error`: Why this node's copy has failed; empty if it works, and absent if there is no copy.
            - `copy.{is_leader, quarantined, applied_index, lag_entries, apply_running_seconds}`: This node's copy,
              while it is open.
            - `copy.{auto_backups, history, cdc}`: The `error` of each feature that is enabled, and
              `history.unrestorable_seconds`. If `auto_backups` or `history` fails only to save the list of databases,
              its `catalog_error` has the reason.
        auto_backups:
          type: object
          description: |
            - `upload_destination`, `upload_interval`: The settings of `-auto-backup`.
            - `last_upload_time`, `last_upload_duration`, `last_upload_name`, `last_upload_bytes`, `last_index`: The
              last upload by this process. `last_index` is a string.
            - `under_way.{bytes, of}`: The progress of a running upload.
            - `last_success_time`: When the newest data was last known to be backed up.
            - `catalog.{version, archived_version, error}`: In `main`, if there are other databases: whether the leader
              has saved their list.
            - `users`: The same for the users that the cluster keeps.
            - `storage`: In `main`: whether this node reaches the same storage as the others.
            - `error`: Why the last attempt failed; empty after a success.
        history:
          type: object
          description: |
            Present with `-history`.
            - `destination`, `interval`, `keep`, `encrypted`: The settings, without credentials or keys.
            - `leader`, `timeline`, `error`: Whether this node archives, the timeline's ID, and why archiving fails, if
              it does.
            - `archived_index`, `restorable_index`, `unrestorable_seconds`, `segments`, `bases`: As the metrics of these
              names.
            - `catalog`, `users`, `storage`: As for `auto_backups`.
        changes:
          type: object
          description: |
            - `listeners`, `sent_bytes`: This node's change stream subscribers, and the bytes sent since startup.
            - `cut_off`, `resets`: Subscribers that were disconnected for not reading, and resets caused by missing or
              wrong changes.
        cdc:
          type: object
          description: |
            - `sink`, `service_id`, `node_id`, `dir`: The settings of `-cdc-config`, without passwords.
            - `is_leader`, `highwater_mark`: Whether this node delivers the changes, and the log index up to which they
              are delivered.
            - `fifo.{has_next, length}`: Log entries that the leader has not processed yet.
            - `failed_tries`, `error`: Failed attempts to deliver the current batch.
            - `uncaptured_tables`: On the leader, the selected virtual tables and views.
        journal:
          type: object
          description: |
            - `on`, `first_index`, `newest_index`, `bytes`, `delivered_index`, `dropped`: As the change log metrics.
        disco:
          type: object
          description: |
            - `mode`, `name`: The settings of `-disco-mode`.
            - `last_contact`, `last_error`: When DNS, Consul or etcd last responded, and the error since then.
            - `port`, `service`, `dns_name:`, `last_addresses`: For `dns` and `dns-srv`: the lookup and its last result.
            - `register_interval`, `report_interval`: For `consul-kv` and `etcd-kv`: how often the key is checked, in
              nanoseconds.
        extensions:
          type: object
          description: |
            - `dir`, `names`: The SQLite extensions in use.
            - `next`: The extensions that this node was started with, while they wait for the other nodes.
    ReapResponse:
      type: object
      required: [snapshots_reaped, wals_checkpointed]
      properties:
        snapshots_reaped: {type: integer, format: int64}
        wals_checkpointed: {type: integer, format: int64}
    Consistency:
      type: object
      required: [apply_rules, nodes, agreed_index, agreed_scrub_index]
      properties:
        apply_rules: {type: integer, description: The cluster's feature version.}
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeConsistency"}}
        agreed_index: {$ref: "#/components/schemas/Index", description: The newest write on which a majority agrees.}
        agreed_scrub_index: {$ref: "#/components/schemas/Index", description: The same for a full comparison.}
        alarm: {type: string, description: Why the nodes cannot resolve a divergence without an operator.}
        upgrade:
          type: object
          description: Present while the cluster changes its SQLite version.
          properties:
            state: {type: string}
            node: {type: string}
            message: {type: string}
    NodeConsistency:
      type: object
      required: [id, index, chain, state, voter, engine]
      properties:
        id: {type: string}
        index: {$ref: "#/components/schemas/Index"}
        chain: {type: string, description: The hash of all changes up to `index`.}
        state: {type: string, enum: [ok, unknown, upgrading, divergent, quarantined, unreachable]}
        voter: {type: boolean}
        engine: {type: string, description: The fingerprint of the SQL engine.}
        knows_apply_rules: {type: integer, description: The highest feature version that the node supports.}
        scrub: {$ref: "#/components/schemas/Scrub"}
        gap:
          type: object
          description: Entries that this node applied with another SQLite version than other members.
          properties:
            after: {$ref: "#/components/schemas/Index"}
            until: {type: [integer, "null"], format: int64}
        integrity_check: {type: string, description: The error of a failed integrity check.}
        copy_of: {type: string, description: The node from which this one copied its database.}
    Scrub:
      type: object
      description: A hash of the complete database, and its progress.
      required: [index]
      properties:
        index: {$ref: "#/components/schemas/Index"}
        hash: {type: string}
        bytes: {type: integer, format: int64}
        total: {type: integer, format: int64}
    ConsistencyAction:
      type: object
      properties:
        scrub: {$ref: "#/components/schemas/Scrub"}
        trusted: {type: string}

    Activity:
      type: object
      required: [statements, transactions, nodes]
      properties:
        statements: {type: array, items: {$ref: "#/components/schemas/RunningStatement"}}
        transactions: {type: array, items: {$ref: "#/components/schemas/OpenTransaction"}}
        nodes: {type: array, items: {$ref: "#/components/schemas/ActivityNode"}}
    RunningStatement:
      type: object
      required: [id, node, sql, state, elapsed_ms, can_cancel]
      properties:
        id: {type: string, description: The ID for /activity/cancel. It is never used again.}
        node: {type: string}
        user: {type: string}
        sql: {type: string, description: The statement without its values.}
        state: {type: string, enum: [running, waiting]}
        waits_for:
          type: string
          enum: [read_pool, write_lock, log, apply, leader]
          description: >-
            A read thread or connection (`read_pool`), an interactive transaction (`write_lock`), its own entry (`log`),
            earlier writes because of its read consistency level (`apply`), or the leader's decision about a long write
            (`leader`).
        elapsed_ms:
          type: integer
          format: int64
          description: >-
            Since it started. For a waiting one since its request arrived, and with `index` since the entry started.
        index: {$ref: "#/components/schemas/Index", description: The log entry that is being applied.}
        position: {type: integer, description: "Its position in the request, counted from 1."}
        of: {type: integer, description: The number of statements in the request.}
        can_cancel: {type: boolean}
        cannot_cancel: {type: string, description: Why it cannot be canceled.}
    OpenTransaction:
      type: object
      required: [id, node, sql, state, elapsed_ms, write_lock]
      properties:
        id: {type: string, description: The ID for /activity/cancel. It is not valid for `tx`.}
        node: {type: string}
        user: {type: string}
        sql: {type: string, description: Its current or most recent statement.}
        state: {type: string, enum: [idle, running, waiting, committing]}
        elapsed_ms: {type: integer, format: int64}
        write_lock: {type: boolean, description: Whether it holds the write lock.}
        row_locks: {type: boolean, description: Whether it uses row locks instead.}
        blocked_by: {type: string, description: The `id` of a transaction that holds its row or waits ahead of it.}
    ActivityNode:
      type: object
      required: [id, responded]
      properties:
        id: {type: string}
        responded: {type: boolean}
        error: {type: string}
        warning: {type: string}
        omitted: {type: integer, description: Statements and transactions that are not listed.}
    TopStatements:
      type: object
      required: [since, statements, nodes]
      properties:
        since: {type: integer, format: int64, description: "When the statistics began, in Unix milliseconds."}
        statements: {type: array, items: {$ref: "#/components/schemas/StatementStatistics"}}
        nodes: {type: array, items: {$ref: "#/components/schemas/ActivityNode"}}
    StatementStatistics:
      type: object
      required: [sql, calls, errors, rows, total_us, mean_us, p95_us, max_us]
      properties:
        sql: {type: string}
        calls: {type: integer, format: int64}
        errors: {type: integer, format: int64}
        rows: {type: integer, format: int64, description: "Those changed, or else those returned."}
        total_us: {type: integer, format: int64}
        mean_us: {type: integer, format: int64}
        p95_us: {type: integer, format: int64, description: The highest of any node.}
        max_us: {type: integer, format: int64}
    Canceled:
      type: object
      required: [canceled]
      properties:
        canceled: {type: boolean}

    HranaValue:
      type: object
      description: An integer is a decimal string in `value`. A blob is in `base64`.
      required: [type]
      properties:
        type: {type: string, enum: ["null", integer, float, text, blob]}
        value: {type: [string, number]}
        base64: {type: string}
    HranaStatement:
      type: object
      description: Has either `sql` or `sql_id`.
      properties:
        sql: {type: string}
        sql_id: {type: integer, format: int32}
        args: {type: array, items: {$ref: "#/components/schemas/HranaValue"}}
        named_args:
          type: array
          items:
            type: object
            required: [name, value]
            properties:
              name: {type: string}
              value: {$ref: "#/components/schemas/HranaValue"}
        want_rows: {type: boolean}
    HranaCondition:
      type: object
      description: "`ok` and `error` take `step`, `not` takes `cond`, and `and` and `or` take `conds`."
      required: [type]
      properties:
        type: {type: string, enum: [ok, error, not, and, or, is_autocommit]}
        step: {type: integer, minimum: 0}
        cond: {$ref: "#/components/schemas/HranaCondition"}
        conds: {type: array, items: {$ref: "#/components/schemas/HranaCondition"}}
    HranaBatch:
      type: object
      required: [steps]
      properties:
        steps:
          type: array
          items:
            type: object
            required: [stmt]
            properties:
              condition: {$ref: "#/components/schemas/HranaCondition"}
              stmt: {$ref: "#/components/schemas/HranaStatement"}
    HranaExecuteRequest:
      type: object
      required: [stmt]
      properties:
        stmt: {$ref: "#/components/schemas/HranaStatement"}
    HranaBatchRequest:
      type: object
      required: [batch]
      properties:
        baton: {type: [string, "null"], description: Continues a stream. Ignored by /v1/batch.}
        batch: {$ref: "#/components/schemas/HranaBatch"}
    HranaPipelineRequest:
      type: object
      required: [requests]
      properties:
        baton: {type: [string, "null"], description: "The baton of the previous response, or null to open a stream."}
        requests: {type: array, items: {$ref: "#/components/schemas/HranaRequest"}}
    HranaRequestType:
      type: string
      enum: [execute, batch, sequence, describe, store_sql, close_sql, get_autocommit, close]
    HranaRequest:
      type: object
      description: >-
        `execute` takes `stmt`, and `batch` takes `batch`. `sequence` and `describe` take `sql` or `sql_id`,
        `store_sql` takes both, and `close_sql` takes `sql_id`.
      required: [type]
      properties:
        type: {$ref: "#/components/schemas/HranaRequestType"}
        stmt: {$ref: "#/components/schemas/HranaStatement"}
        batch: {$ref: "#/components/schemas/HranaBatch"}
        sql: {type: string}
        sql_id: {type: integer, format: int32}
    HranaColumn:
      type: object
      required: [name, decltype]
      properties:
        name: {type: [string, "null"]}
        decltype: {type: [string, "null"]}
    HranaStatementResult:
      type: object
      required: [cols, rows, affected_row_count, last_insert_rowid]
      properties:
        cols: {type: array, items: {$ref: "#/components/schemas/HranaColumn"}}
        rows:
          type: array
          items: {type: array, items: {$ref: "#/components/schemas/HranaValue"}}
        affected_row_count: {type: integer, format: int64}
        last_insert_rowid: {type: [string, "null"]}
        replication_index: {type: [string, "null"]}
    HranaBatchResult:
      type: object
      description: Both arrays have one element per step. Both elements are null for a step that was skipped.
      required: [step_results, step_errors]
      properties:
        step_results:
          type: array
          items: {oneOf: [{$ref: "#/components/schemas/HranaStatementResult"}, {type: "null"}]}
        step_errors:
          type: array
          items: {oneOf: [{$ref: "#/components/schemas/HranaError"}, {type: "null"}]}
    HranaDescription:
      type: object
      required: [params, cols, is_explain, is_readonly]
      properties:
        params:
          type: array
          items: {type: object, properties: {name: {type: [string, "null"]}}}
        cols: {type: array, items: {$ref: "#/components/schemas/HranaColumn"}}
        is_explain: {type: boolean}
        is_readonly: {type: boolean}
    HranaError:
      type: object
      required: [message, code]
      properties:
        message: {type: string}
        code: {type: string}
        extended_code: {type: string}
        effect: {type: string, enum: [committed, unknown], description: Absent if the failure changed nothing.}
        error: {type: string, description: Repeats `message`.}
    HranaExecuteResponse:
      type: object
      required: [result]
      properties:
        result: {$ref: "#/components/schemas/HranaStatementResult"}
    HranaBatchResponse:
      type: object
      required: [result]
      properties:
        result: {$ref: "#/components/schemas/HranaBatchResult"}
    HranaPipelineResponse:
      type: object
      required: [baton, base_url, results]
      properties:
        baton: {type: [string, "null"], description: "The baton for the next request, or null if the stream is closed."}
        base_url: {type: [string, "null"]}
        results:
          type: array
          items:
            type: object
            required: [type]
            properties:
              type: {type: string, enum: [ok, error]}
              response: {$ref: "#/components/schemas/HranaResponse"}
              error: {$ref: "#/components/schemas/HranaError"}
    HranaResponse:
      type: object
      required: [type]
      properties:
        type: {$ref: "#/components/schemas/HranaRequestType"}
        result:
          oneOf:
            - $ref: "#/components/schemas/HranaStatementResult"
            - $ref: "#/components/schemas/HranaBatchResult"
            - $ref: "#/components/schemas/HranaDescription"
        is_autocommit: {type: boolean}
    HranaCursorEntry:
      type: object
      description: The first line has only `baton` and `base_url`. Every other line has a `type`.
      properties:
        baton: {type: [string, "null"]}
        base_url: {type: [string, "null"]}
        type: {type: string, enum: [step_begin, row, step_end, step_error, error, replication_index]}
        step: {type: integer}
        cols: {type: array, items: {$ref: "#/components/schemas/HranaColumn"}}
        row: {type: array, items: {$ref: "#/components/schemas/HranaValue"}}
        affected_row_count: {type: integer, format: int64}
        last_insert_rowid: {type: [string, "null"]}
        replication_index: {type: [string, "null"]}
        error: {$ref: "#/components/schemas/HranaError"}

#!/usr/bin/env python3
"""Reaches the limits of the manual with real nodes: just below one the request works, just above it gets the documented
response, and the cluster is intact afterwards. A trial takes its numbers from the page.

usage: limits.py [NAME...]    the trials whose names contain one of these words
       limits.py --check      only checks that every row of the pages is claimed below
"""

import functools
import inspect
import resource
import sys
from dataclasses import dataclass

import pages

sys.path.insert(0, str(pages.TOP / "tests/cluster"))
import client_trials as clients
import database_trials as databases
import harness
import libsql_trials as libsql
import peer_trials as peers
import storage_trials as storage
import trial
import write_trials as writes


@dataclass(frozen=True)
class Unreachable:
    why: str


# For each limit, the first words of its row or sentence, and what reaches it: trials, or tests as DIRECTORY/SUITE:CASE.
CLAIMS = {
    "docs/reference/limits.md": {
        "Request body": [clients.request_body],
        "Arriving or waiting bodies": [clients.arriving_bodies],
        "Request headers": [clients.request_headers, clients.slow_headers],
        "Pipelined GET requests": [clients.pipelined_requests],
        "Client connections": [clients.client_connections],
        "Open files": [
            "cluster/budgets:idle_connections_leave_descriptors_for_the_database",
            "cluster/budgets:databases_that_take_most_descriptors_do_not_lock_out_clients",
        ],
        "Client TLS handshakes": [clients.tls_handshakes],
        "Distinct password hashes": [clients.password_hashes],
        "Inactivity of a client": [clients.inactivity],
        "The results of one request": [clients.large_results],
        "These files leave a tenth": ["cluster/large_results:results_yield_the_disk_to_the_database"],
        "One write": [writes.one_write],
        "Writes that wait for the disk": [writes.waiting_writes],
        "Time for a quorum": [writes.time_for_a_quorum],
        "Waiting to enter the Raft log": [Unreachable("needs a sync that hangs; replica/proposals_test.cc checks it")],
        "Executing a write": ["cluster/runaway:timeout_in_transactions_and_libsql"],
        "One statement of a transaction": ["cluster/user_limits:a_time_limit_applies_to_every_front_end"],
        "Duration of an interactive transaction": [writes.transaction_duration],
        "The duration of an import": ["drivers/bulk:an_import_has_more_time_unless_the_statements_are_limited"],
        "A migration": ["drivers/waiting:a_working_migration_keeps_the_lock_until_its_own_timeout"],
        "A driver's wait": ["cluster/write_lock:drivers_wait_while_the_queue_moves_and_other_clients_do_not"],
        "Any other wait": ["cluster/write_lock:drivers_wait_while_the_queue_moves_and_other_clients_do_not"],
        "The same waits": ["drivers/waiting:a_failed_wait_leaves_the_transaction_open"],
        "Waiting for a row lock": ["drivers/row_locks:waiters_are_served_in_order_and_the_last_one_ends_a_deadlock"],
        "Delaying a leadership": ["cluster/failover:a_transfer_waits_for_open_transactions_and_new_ones_wait_for_it"],
        "Replaying a request": [Unreachable("too slow; http/replay_context_test.cc checks it")],
        "A driver's attempts": ["drivers/scenarios:only_what_may_have_committed_has_an_unknown_outcome"],
        "Being idle": [
            "cluster/transactions:who_leaves_is_forgotten",
            "cluster/write_lock:an_idle_holder_that_has_not_written_yields_and_continues_unless_its_reads_have_changed",
            "cluster/committer:a_repeat_obeys_the_time_limit_of_the_write_lock",
        ],
        "Open interactive transactions": [writes.open_transactions],
        "The statements of one interactive": [writes.transaction_statements, "cluster/transactions:limits"],
        "Its write statements": [writes.compressed_statements],
        "Its changes": [writes.transaction_changes],
        "If readers always overlap": [writes.write_ahead_log],
        "Databases besides": [databases.databases_of_a_node, databases.databases_of_a_cluster],
        "Size of a database": [
            "cluster/databases_limits:all_copies_enforce_the_quota",
            "cluster/databases_limits:the_quota_bounds_loads_and_survives_them",
        ],
        "All users": ["cluster/access:the_users_can_take_a_mebibyte_and_are_still_managed_and_restored"],
        "Concurrent downloads": [databases.concurrent_downloads],
        "Requests in progress from nodes": [databases.relayed_requests],
        "A string, BLOB": [writes.largest_value],
        "Temporary tables": [writes.temporary_tables],
        "SQLite virtual machine steps": [writes.steps],
        "Common table expressions": [writes.common_table_expressions],
        "Compiling a statement": ["cluster/compile_limit:many_at_once_are_refused_on_every_route"],
        "Extension files": [databases.extension_files],
        "A SQL dump": [storage.sql_dump],
        "A database file": [storage.loaded_file],
        "An automatic backup": [Unreachable("5 TB is too much; a unit test checks the size of the parts")],
        "Concurrent backups": [storage.concurrent_backups, storage.concurrent_loads],
        "Change stream subscribers": [storage.subscribers],
        "Retained changes": [storage.retained_changes],
        "Connections on the Raft port": [peers.peer_connections],
        "Time to identify": [peers.time_to_identify],
        "Incoming messages": [peers.incoming_messages],
        "Inactivity of an RPC": [peers.idle_calls],
        "The reserve": ["cluster/reserve:all_databases_restart_and_delete_on_a_full_disk"],
        "All Raft logs": [storage.all_raft_logs],
        "One Raft log": [storage.one_raft_log, "cluster/budgets:a_quota_also_limits_the_log"],
        "Logs that wait": [storage.archive_backlog],
        "Results, and bodies": [
            "cluster/large_results:no_node_needs_memory_for_a_large_result",
            "cluster/memory:twenty_large_writes_on_every_route_are_each_applied_once",
        ],
        "Requests and statements that need": [clients.waiting_for_memory],
        "Larger ones": [
            "cluster/memory:the_largest_write_succeeds_and_a_larger_one_gets_413",
            "cluster/memory:reads_that_need_too_much_memory_fail_alone",
        ],
        "Requests of 4 to 64 KiB": ["cluster/memory:many_connections_with_unfinished_requests"],
        "Read buffers": ["cluster/memory:many_connections_with_unfinished_requests"],
        "The first 4 MiB of reads": ["cluster/memory:reads_that_need_too_much_memory_fail_alone"],
        "Statements of open interactive": ["cluster/memory:open_transactions_share_the_limit"],
        "The copies of the schema": ["drivers/bulk:the_schemas_of_open_transactions_count_toward_the_memory_limit"],
        "Unused copies": ["src/state/transaction/views:WithALargeSchemaASixteenthOfTheMemoryIsKeptForMinutes"],
        "The statements of a session's": ["drivers/bulk:the_statements_of_a_script_count_toward_the_memory_limit"],
        "SQLite's memory in writes": ["cluster/runaway:a_write_that_needs_too_much_memory_is_stopped"],
    },
    "docs/reference/hrana.md": {
        "Message size": [libsql.message_size, "cluster/web_socket:bad_messages"],
        "Time that a message": [libsql.message_waiting_for_memory],
        "Time until": [libsql.time_until_hello],
        "Requests in flight": [libsql.requests_in_flight],
        "Responses that the client": ["cluster/web_socket:a_client_that_does_not_read_holds_up_its_own_requests"],
        "Streams": [libsql.streams],
        "Stored SQL": [libsql.stored_sql],
        "Authenticated connections": [clients.client_connections],
        "Inactivity": [libsql.silent_web_sockets],
    },
    "docs/develop/http.md": {"A response above": [writes.stored_responses]},
    "docs/develop/sql.md": {"A vector is a BLOB": [writes.vector_dimensions]},
    "docs/operate/users.md": {"A user can have": [databases.tokens_of_a_user]},
}


def trials():
    """By name, with the numbers of the first limit that each claims."""
    found = {}
    for page, limits in CLAIMS.items():
        for words, claims in limits.items():
            for function in filter(callable, claims):
                numbers = pages.numbers(pages.statement(page, words))
                found.setdefault(function.__name__, functools.partial(function, *numbers))
    return found


def test_every_row_is_claimed():
    rows = [(page, name) for page in CLAIMS for name, _ in pages.rows(page)]
    unclaimed = [(page, name) for page, name in rows if not name.startswith(tuple(CLAIMS[page]))]
    assert len(rows) > 50 and not unclaimed, f"add a trial or a test for {unclaimed} to tests/limits/limits.py"


def test_every_claim_has_its_limit_and_its_tests():
    for page, limits in CLAIMS.items():
        for words, claims in limits.items():
            assert pages.statement(page, words) and claims, words
            for suite, case in (claim.split(":") for claim in claims if isinstance(claim, str)):
                is_unit_test = suite.startswith("src/")
                path = pages.TOP / (f"{suite}_test.cc" if is_unit_test else f"tests/{suite}_test.py")
                assert (f", {case})" if is_unit_test else f"def test_{case}(") in path.read_text(), (suite, case)


def test_every_trial_takes_the_numbers_of_its_limit():
    for name, call in trials().items():
        assert len(call.args) == len(inspect.signature(call.func).parameters), (name, call.args)


def main():
    if sys.argv[1:] == ["--check"]:
        del sys.argv[1]
        harness.run_tests("claims of limits", globals())
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    calls = {f"test_{name}": call for name, call in trials().items()}
    waiting = {
        name: trial.threads.submit(call).result
        for name, call in calls.items()
        if hasattr(call.func, "waits") and any(word in name for word in sys.argv[1:] or [""])
    }
    harness.run_tests("limits", {name: call for name, call in calls.items() if name not in waiting} | waiting)


if __name__ == "__main__":
    main()

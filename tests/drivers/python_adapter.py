"""Serves the commands of scenarios_test.py with the Python driver. usage: python_adapter.py blocking|asyncio URL"""

import asyncio
import inspect
import itertools
import json
import signal
import sys
import threading
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp  # noqa: E402
import rqlitepp.aio  # noqa: E402

HANDLER_ERRORS = itertools.cycle([TimeoutError, LookupError, LookupError])


async def result_of(value):
    return await value if inspect.isawaitable(value) else value


def described(error):
    return {"error": error.sqlite_errorname, "retryable": error.retryable, "message": str(error)}


async def execute(connection, command):
    def time_limit(*_):
        raise next(HANDLER_ERRORS)

    seconds = command.get("cancel_after_ms", 0) / 1000
    if isinstance(connection, rqlitepp.aio.Connection):
        return await asyncio.wait_for(connection.execute(command["sql"], command["parameters"]), seconds or None)
    signal.signal(signal.SIGALRM, time_limit)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        return connection.execute(command["sql"], command["parameters"])
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


async def on_new_connection(connect, url, sql):
    connection = await result_of(connect(url, autocommit=True))
    await result_of(connection.execute(sql))
    await result_of(connection.close())


async def main(mode, url):
    connect = rqlitepp.aio.connect if mode == "asyncio" else rqlitepp.connect
    try:
        connection = await result_of(connect(url, autocommit=True))
    except rqlitepp.Error as error:
        print(json.dumps(described(error)), flush=True)
        return
    cursors = []
    print(json.dumps({}), flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        command = json.loads(line)
        try:
            if "insert_id_of" in command:
                response = {"insert_id": cursors[command["insert_id_of"]].lastrowid}
            elif "background" in command:
                work, response = on_new_connection(connect, url, command["background"]), {}
                threading.Thread(target=asyncio.run, args=(work,)).start()
            else:
                cursor = await execute(connection, command)
                cursors.append(cursor)
                rows = await result_of(cursor.fetchall())
                response = {"rows": rows, "affected": cursor.rowcount, "result": len(cursors) - 1}
        except rqlitepp.Error as error:
            response = described(error)
        except (TimeoutError, LookupError):
            response = {"error": "OUTCOME_UNKNOWN", "retryable": False, "message": "canceled"}
        print(json.dumps(response), flush=True)


asyncio.run(main(*sys.argv[1:]))

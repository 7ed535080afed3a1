"""Serves one store of tests/cluster/object_stores.py to a C++ test: object_store_server.py s3|gcs|azure DIRECTORY

Prints the object "sub" of a configuration. Each line of input is a JSON object with attributes to set on the store,
and is acknowledged by a line of output. Exits at the end of the input.
"""

import importlib
import json
import pathlib
import sys


def main(kind: str, directory: str) -> None:
    sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
    stores = importlib.import_module("object_stores")
    store = stores.GoogleStorage(directory) if kind == "gcs" else {"s3": stores.S3, "azure": stores.Azure}[kind]()
    print(json.dumps(store.sub(**{"path" if kind == "s3" else "name": "a prefix/history"})), flush=True)
    for line in sys.stdin:
        for name, value in json.loads(line).items():
            if name == "hang":
                (store.held.clear if value else store.held.set)()
            elif hasattr(store, name):
                setattr(store, name, value)
            else:
                raise AttributeError(name)
        print("ok", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])

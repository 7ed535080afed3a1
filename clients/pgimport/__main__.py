#!/usr/bin/env python3
"""The entry point of rqlite-pg-import. packaging/CMakeLists.txt packs it and its modules into one executable file."""

import sys

from pgimport.cli import main

if __name__ == "__main__":
    sys.exit(main())

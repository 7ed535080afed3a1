#!/usr/bin/env python3
"""The console in a headless browser, against three real nodes.

usage: checks_test.py [name...]    only the checks whose names have this in them
"""
import cluster_checks
import data_checks
import database_checks
import edition_checks
import history_checks
import outcome_checks
import proxy_checks
import secure_checks
import session_checks
from console import Console
from harness import run_tests

if __name__ == "__main__":
    with Console() as console:
        modules = session_checks, data_checks, outcome_checks, proxy_checks, history_checks, database_checks
        run_tests("console", console.checks(*modules, edition_checks, secure_checks, cluster_checks))

"""Prisma and Drizzle on the installed npm package, connected by the manual's examples to a secure cluster."""

import os
import re
import subprocess

from application import application, block, run_tests
from install import INSTALLED


def run(project, *command):
    environment = {**os.environ, "DATABASE_URL": shop.setting(project)}
    options = {"cwd": INSTALLED / project, "env": environment, "stdout": subprocess.PIPE, "text": True}
    return subprocess.run(command, check=True, timeout=300, **options).stdout


def run_main(project):
    example = block("develop/typescript.md", project.title(), language="ts").replace("DATABASE_URL!", "DATABASE_URL")
    (INSTALLED / project / "example.mjs").write_text(example.replace('"@prisma/client"', '"./client.mjs"'))
    run(project, "node", "main.mjs")


def test_prisma():
    deploy = ["node_modules/.bin/rqlitepp-prisma-deploy", "migrations"]
    assert re.findall(r"applied (\w+)", run("prisma", *deploy)) == ["1_tables", "2_rebuild"]
    assert "applied" not in run("prisma", *deploy)
    run_main("prisma")
    assert shop.rows("SELECT id, balance, (SELECT count(*) FROM Entry) FROM Account") == [[1, 6, 7]]
    run("prisma", "node", "turns.mjs")


def test_drizzle():
    run_main("drizzle")
    assert shop.rows("SELECT balance FROM wallet") == [[3]]


if __name__ == "__main__":
    with application() as shop:
        run_tests("Node.js frameworks", globals())

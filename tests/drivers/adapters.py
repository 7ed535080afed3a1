"""Builds and runs the programs through which the drivers take part in the scenarios."""

import atexit
import functools
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
CLIENTS = HERE.parents[1] / "clients"
GO_ENVIRONMENT = {**os.environ, "CGO_ENABLED": "0", "GOFLAGS": "-buildvcs=false", "GOPROXY": "off"}


def new_folder():
    folder = tempfile.mkdtemp(prefix="rq-driver-")
    atexit.register(shutil.rmtree, folder)
    return folder


def java_program(name):
    """The command for a class of the directory java, which gets the driver as a user does: from its jar."""
    folder = new_folder()
    path = f"{folder}:{folder}/driver.jar:/usr/share/java/gson.jar"
    subprocess.run([CLIENTS / "java/build", f"{folder}/driver.jar"], check=True)
    sources = ["-encoding", "UTF-8", "-d", folder, HERE / f"java/{name}.java"]
    subprocess.run(["javac", "-Xlint:all,-path", "-Werror", "-cp", path, *sources], check=True)
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", path, name]


@functools.cache
def typescript_project():
    """A copy of the directory typescript, which gets the driver as a user does: from its package."""
    folder = Path(shutil.copytree(HERE / "typescript", new_folder(), dirs_exist_ok=True))
    subprocess.run([CLIENTS / "typescript/build", folder / "driver.tgz"], check=True)
    options = ["--offline", "--no-audit", "--no-fund", "--loglevel=error", "--prefix=.", "--cache=cache"]
    subprocess.run(["npm", "install", *options, "./driver.tgz"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    return folder


@functools.cache
def command_of(driver):
    if driver == "typescript":
        return ["node", typescript_project() / "adapter.mjs"]
    if driver == "java":
        return java_program("Adapter")
    if driver == "go":
        program = new_folder() + "/adapter"
        subprocess.run(["go", "build", "-o", program, "."], cwd=HERE / "go", env=GO_ENVIRONMENT, check=True)
        return [program]
    return [sys.executable, HERE / "python_adapter.py", {"python": "blocking", "python_asyncio": "asyncio"}[driver]]


class Driver:
    def __init__(self, url):
        command = [*command_of(os.environ.get("RQ_DRIVER", "python")), url]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
        self.failure = json.loads(self.process.stdout.readline())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.process:
            self.process.kill()

    def ask(self, command):
        print(json.dumps(command), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def run(self, sql, *parameters):
        response = self.ask({"sql": sql, "parameters": parameters})
        assert "error" not in response, (sql, response)
        return response

    def error(self, sql, *parameters):
        response = self.ask({"sql": sql, "parameters": parameters})
        assert "error" in response, (sql, response)
        return response["error"], response["retryable"]

    def insert_id(self, response):
        return self.ask({"insert_id_of": response["result"]})["insert_id"]

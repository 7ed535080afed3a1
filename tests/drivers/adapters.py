"""Builds the programs through which the drivers take part in the scenarios."""

import atexit
import functools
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
def command_of(driver):
    if driver == "java":
        return java_program("Adapter")
    if driver == "go":
        program = new_folder() + "/adapter"
        subprocess.run(["go", "build", "-o", program, "."], cwd=HERE / "go", env=GO_ENVIRONMENT, check=True)
        return [program]
    return [sys.executable, HERE / "python_adapter.py", {"python": "blocking", "python_asyncio": "asyncio"}[driver]]

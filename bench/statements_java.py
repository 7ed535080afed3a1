"""Builds the programs of statements/java, with our driver's jar and pgjdbc."""

import functools
import subprocess
from pathlib import Path

from servers import CLIENTS, TOP

FOLDER = Path(TOP, "build/bench/java")
PGJDBC_VERSION = "42.7.15"
GSON = "/usr/share/java/gson.jar"  # for the driver of an earlier release


@functools.cache
def class_path() -> str:
    FOLDER.mkdir(parents=True, exist_ok=True)
    driver, pgjdbc = FOLDER / "rqlitepp-jdbc.jar", FOLDER / f"postgresql-{PGJDBC_VERSION}.jar"
    if not pgjdbc.exists():
        maven = ["mvn", "--batch-mode", "--quiet", f"-Dmaven.repo.local={TOP}/build/clients/maven"]
        artifact = [f"-Dartifact=org.postgresql:postgresql:{PGJDBC_VERSION}", f"-DoutputDirectory={FOLDER}"]
        subprocess.run([*maven, "dependency:copy", *artifact], cwd=FOLDER, check=True)
    subprocess.run([Path(CLIENTS, "java/build"), driver], check=True)
    subprocess.run(["javac", "-d", FOLDER, *Path(TOP, "bench/statements/java").glob("*.java")], check=True)
    return f"{FOLDER}:{driver}:{pgjdbc}:{GSON}"


def command() -> list[str]:
    """By default, code that runs once per transaction would be fully compiled only after 15,000 of them."""
    return ["java", "-XX:CompileThresholdScaling=0.1", "-cp", class_path(), "Statements"]

"""Builds the Java program of statements.py, with our driver's jar and pgjdbc."""

import subprocess
from pathlib import Path

import servers

TOP = Path(servers.TOP)
FOLDER = TOP / "build/bench/java"
# By default, code that runs once per transaction is fully compiled only after 15,000 of them.
JAVA = ["java", "-XX:CompileThresholdScaling=0.1"]
GSON = "/usr/share/java/gson.jar"  # for the driver of an earlier release
PGJDBC_VERSION = "42.7.15"


def command() -> list[str]:
    FOLDER.mkdir(parents=True, exist_ok=True)
    driver, pgjdbc = FOLDER / "rqlitepp-jdbc.jar", FOLDER / f"postgresql-{PGJDBC_VERSION}.jar"
    if not pgjdbc.exists():
        maven = ["mvn", "--batch-mode", "--quiet", f"-Dmaven.repo.local={TOP / 'build/clients/maven'}"]
        artifact = [f"-Dartifact=org.postgresql:postgresql:{PGJDBC_VERSION}", f"-DoutputDirectory={FOLDER}"]
        subprocess.run([*maven, "dependency:copy", *artifact], cwd=FOLDER, check=True)
    subprocess.run([Path(servers.CLIENTS, "java/build"), driver], check=True)
    subprocess.run(["javac", "-d", FOLDER, TOP / "bench/statements/java/Statements.java"], check=True)
    return [*JAVA, "-cp", f"{FOLDER}:{driver}:{pgjdbc}:{GSON}", "Statements"]

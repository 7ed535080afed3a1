"""The frameworks that run on the JDBC driver."""

import os
import re
import shutil
import sys
from pathlib import Path

from installation import HERE, build, call, tool
from manual import driver_example


class JavaDriver:
    """clients/java, installed with Maven, under a program that also runs on a SQLite file."""

    def install(self, folder: str) -> tuple[list[str], str]:
        maven = [tool("mvn"), "-q", "-B", "-Dmaven.repo.local=" + os.path.join(folder, "repository")]
        shutil.copytree(os.path.join(HERE, "driver-java"), folder, dirs_exist_ok=True)
        Path(folder, "Example.java").write_text(driver_example("Java"))
        build([os.path.join(HERE, "../../clients/java/build"), "driver.jar"], folder)
        install = "org.apache.maven.plugins:maven-install-plugin:3.1.3:install-file"
        call(
            "mvn",
            [*maven, install, "-Dfile=driver.jar", "dependency:build-classpath", "-Dmdep.outputFile=path"],
            folder,
        )
        path = Path(folder, "path").read_text()
        build(["javac", "-encoding", "UTF-8", "-cp", path, "-d", "classes", "Flows.java", "Example.java"], folder)
        versions = re.findall(r"/((?:hibernate|flyway)-core-[\d.]+\d)", path)
        return [sys.executable, os.path.join(HERE, "driver_compare_test.py"), "java"], " ".join(versions).replace(
            "-core", ""
        )


CLIENTS = {"rqlitepp-java": JavaDriver()}

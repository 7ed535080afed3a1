"""The programs that check the console, from npm: in build/console-tools, of the versions that tools/console pins."""
import fcntl
import os
import shutil
import subprocess

TOP = os.path.abspath(os.path.join(os.path.dirname(os.path.realpath(__file__)), "../.."))
SETTINGS = os.path.join(TOP, "tools/console")
FOLDER = os.path.join(TOP, "build/console-tools")


def installed():
    """The folder node_modules; installed when it is missing or the lock file has changed."""
    os.makedirs(FOLDER, exist_ok=True)
    mark = os.path.join(FOLDER, "installed.json")
    with open(os.path.join(SETTINGS, "package-lock.json"), encoding="utf-8") as file:
        wanted = file.read()
    with open(os.path.join(FOLDER, "lock"), "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(mark) or open(mark, encoding="utf-8").read() != wanted:
            for name in ("package.json", "package-lock.json"):
                shutil.copy(os.path.join(SETTINGS, name), FOLDER)
            subprocess.run(
                ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"], cwd=FOLDER, check=True
            )
            with open(mark, "w", encoding="utf-8") as file:
                file.write(wanted)
    return os.path.join(FOLDER, "node_modules")


if __name__ == "__main__":
    print(installed())

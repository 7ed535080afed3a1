"""The TypeScript program of the group `statements`."""

import shutil
import subprocess
from pathlib import Path

from servers import CLIENTS, TOP


def command() -> list[str]:
    """It gets the driver as a user does: from its package."""
    folder = Path(TOP, "build/bench/typescript")
    shutil.copytree(Path(__file__).parent / "statements/typescript", folder, dirs_exist_ok=True)
    subprocess.run([f"{CLIENTS}/typescript/build", folder / "rqlitepp.tgz"], check=True)
    options = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]
    for arguments in (["ci"], ["install", "--no-save", "./rqlitepp.tgz"]):
        subprocess.run(["npm", *arguments, *options], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    return ["node", str(folder / "main.mjs")]

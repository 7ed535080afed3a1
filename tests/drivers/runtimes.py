#!/usr/bin/env python3
"""Bun and Deno, from their makers' npm packages. As a program, it installs them into build/runtimes."""

import platform
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "frameworks"))
from install import install_once  # noqa: E402

FOLDER = HERE.parents[1] / "build/runtimes"
IS_ARM = platform.machine() == "aarch64"
BUN = "@oven/bun-linux-" + ("aarch64" if IS_ARM else "x64")
DENO = f"@deno/linux-{'arm64' if IS_ARM else 'x64'}-glibc"
PACKAGES = [BUN + "@1.5.0", DENO + "@2.9.10"]
ENVIRONMENT = ["env", "DO_NOT_TRACK=1", "DENO_NO_UPDATE_CHECK=1", f"DENO_DIR={FOLDER}/deno"]
PERMISSIONS = ["--allow-net", "--allow-read", "--allow-write", "--allow-env", "--no-prompt"]
COMMANDS = {
    "bun": [*ENVIRONMENT, FOLDER / "node_modules" / BUN / "bin/bun", "--no-install"],
    "deno": [*ENVIRONMENT, FOLDER / "node_modules" / DENO / "deno", "run", *PERMISSIONS],
}

if __name__ == "__main__":
    npm = ["npm", "install", "--prefix=.", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"]
    install_once(FOLDER, " ".join(PACKAGES), lambda: subprocess.run([*npm, *PACKAGES], cwd=FOLDER, check=True))

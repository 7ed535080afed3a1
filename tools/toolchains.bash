# The compilers and interpreters that are newer than Debian's. Sourced by ./dev after system.bash.
#
# One on PATH is used if it is recent enough. Otherwise those that the build needs are installed into the user's cache.
toolchains=${XDG_CACHE_HOME:-$HOME/.cache}/rqlitepp/toolchains
declare -A minimum=([g++]=16 [cmake]=4.4 [rustc]=1.100 [python3]=$(cat .python-version) [go]=1.27 [javac]=25 [mvn]=3.10 [node]=26)

version_of() { # PROGRAM
  case $1 in
    g++) g++ -dumpfullversion ;;
    go) go version ;;
    *) "$1" --version ;;
  esac 2> /dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | head -n 1 || true
}

is_recent() { at_least "${minimum[$1]}" "$(version_of "$1")"; }

require() { # ADVICE PROGRAM...
  local program found problems=''
  for program in "${@:2}"; do
    found=$(version_of "$program")
    at_least "${minimum[$program]}" "$found" || problems+=$'\n'"  $program ${minimum[$program]} or later (found: ${found:-none})"
  done
  [ -z "$problems" ] || die "these programs are required on PATH:$problems"$'\n'"$1"
}

# Links only the named programs into $toolchains/bin, because a package brings others, such as its own openssl.
install_from_conda_forge() { # PACKAGE=VERSION PROGRAM...
  local prefix=$toolchains/${1%=*} program
  say "installing $1 from conda-forge"
  micromamba create -q -y -p "$prefix" -c conda-forge "$1" >&2 || die "cannot install $1"
  mkdir -p "$toolchains/bin"
  for program in "${@:2}"; do ln -sf "$prefix/bin/$program" "$toolchains/bin/"; done
}

# conda-forge's GCC must use the system's C library and packages, and must not record its own directory in a program.
install_gcc() {
  local platform=linux-64 programs specs name
  [ "$(uname -m)" = x86_64 ] || platform=linux-$(uname -m)
  install_from_conda_forge "gxx_impl_$platform=${minimum[g++]}"
  programs=$toolchains/gxx_impl_$platform/bin/$(uname -m)-conda-linux-gnu
  # Replaces specs that add a run path. The last field names Debian's directories for this architecture.
  specs=$(dirname "$("$programs-gcc" -print-libgcc-file-name)")/specs
  rm -f "$specs"
  printf '%s\n\n*multilib:\n.:../lib:%s-linux-gnu ;\n\n' "$("$programs-gcc" -dumpspecs)" "$(uname -m)" | install -m 644 /dev/stdin "$specs"
  for name in gcc-ar gcc-ranlib gcov; do ln -sf "$programs-$name" "$toolchains/bin/$name"; done
  for name in cc gcc c++ g++; do
    printf '#!/bin/sh\nexec %q --sysroot=/ "$@"\n' "$programs-$name" | install /dev/stdin "$toolchains/bin/$name"
  done
}

# The user's own rustup, if there is one, keeps its default toolchain.
install_rust() {
  if ! command -v rustup > /dev/null; then
    say "installing rustup into $toolchains"
    mkdir -p "$toolchains"
    curl -sSf -o "$toolchains/rustup-init" "https://static.rust-lang.org/rustup/dist/$(uname -m)-unknown-linux-gnu/rustup-init"
    chmod +x "$toolchains/rustup-init"
    RUSTUP_HOME=$toolchains/rustup CARGO_HOME=$toolchains "$toolchains/rustup-init" -qy --no-modify-path --default-toolchain none > /dev/null
    rm "$toolchains/rustup-init"
    use_toolchains
  fi
  say "installing Rust ${minimum[rustc]}"
  rustup -q toolchain install --no-self-update --profile minimal "${minimum[rustc]}" >&2
  export RUSTUP_TOOLCHAIN=${minimum[rustc]}
}

use_toolchains() {
  [[ :$PATH: == *":$toolchains/bin:"* ]] || PATH=$PWD/build/python/bin:$toolchains/bin:$PATH
  [ ! -d "$toolchains/rustup" ] || export RUSTUP_HOME=$toolchains/rustup
  hash -r
  is_recent rustc || ! RUSTUP_AUTO_INSTALL=0 RUSTUP_TOOLCHAIN=${minimum[rustc]} is_recent rustc ||
    export RUSTUP_TOOLCHAIN=${minimum[rustc]}
}

# All scripts run in the virtual environment build/python, which comes first on PATH.
install_build_toolchains() {
  if command -v micromamba > /dev/null; then
    is_recent g++ || install_gcc
    is_recent cmake || install_from_conda_forge "cmake=${minimum[cmake]}" cmake cpack ctest
    is_recent python3 || { rm -rf build/python && install_from_conda_forge "python=${minimum[python3]}" python3; }
    hash -r
  fi
  require "With micromamba on PATH, ./dev installs them. See docs/design/building.md." g++ cmake python3
  is_recent rustc || install_rust
  [ -x build/python/bin/pip ] || python3 -m venv --clear build/python
  hash -r
}

install_python_packages() {
  cmp -s tests/requirements.txt build/python/requirements.txt && return
  say "installing tests/requirements.txt into build/python"
  build/python/bin/pip -q --disable-pip-version-check install --no-deps --only-binary=:all: -r tests/requirements.txt >&2
  cp tests/requirements.txt build/python/
}

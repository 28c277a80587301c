# shellcheck shell=bash
# Builds the programs, and installs the libraries and their competitors. The caller sets $root.

# shellcheck source=../../../deploy/lib/say.sh
source "$root/deploy/lib/say.sh"
# shellcheck source=../../../deploy/lib/machine.sh
source "$root/deploy/lib/machine.sh"
# shellcheck source=../../../deploy/lib/packages.sh
source "$root/deploy/lib/packages.sh"
# shellcheck source=../../../deploy/lib/toolchain.sh
source "$root/deploy/lib/toolchain.sh"
# shellcheck source=../../../deploy/lib/build.sh
source "$root/deploy/lib/build.sh"

bench=$(realpath -m -- "${PENSTOCK_BUILD:-$root/build/dev}/bench")
export PYTHONPATH=$root/tests/bench/processes:$root/tests/support:$root/deploy/lib/cluster

# build_programs PRESET [SERVER_PACKAGE...]
build_programs() {
  local preset=$1
  shift
  require_tools gcc cmake node python
  ensure_packages "$root/build/logs/apt.log" "${build_packages[@]}" "${relay_packages[@]}"
  proxy_packages=(redis-server rabbitmq-server "$@")
  ensure_proxies "$root/build/logs/apt.log"
  jobs=$(default_jobs)
  # An earlier configuration may not have found librabbitmq.
  (cd -- "$root" && cmake --preset "$preset" -DPENSTOCK_BUILD_BENCHMARKS=ON >/dev/null)
  build_preset "$preset" penstock penstock-broker penstock-worker penstock_load redis_load rabbitmq_load
}

install_python() {
  [[ -x $bench/env/bin/pip ]] || python3 -m venv "$bench/env"
  local install=("$bench/env/bin/pip" install --quiet --disable-pip-version-check)
  "${install[@]}" -r "$root/client/python/bench/requirements.txt" -c "$root/client/python/dev-requirements.txt" grpcio protobuf
  "${install[@]}" --no-deps --upgrade --target "$bench/libraries" "$root/client/python"
}

install_node() {
  npm install --prefix "$root/client/typescript/bench" --no-audit --no-fund --loglevel=error
  [[ -d $root/client/typescript/node_modules ]] || npm ci --prefix "$root/client/typescript" --no-audit --no-fund --loglevel=error
  (cd -- "$root/client/typescript" && node scripts/build.mjs)
  rm -rf -- "$bench/libraries/penstock-queue"
  mkdir -p -- "$bench/libraries/penstock-queue"
  cp -r -- "$root"/client/typescript/{package.json,dist} "$bench/libraries/penstock-queue"
}

install_go() {
  require_tools go
  go build -C "$root/tests/bench/processes/load/go" -o "$bench/go/" ./...
}

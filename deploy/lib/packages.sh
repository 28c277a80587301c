# shellcheck shell=bash
# The Debian 12 packages that Penstock is built with, and how they get here. toolchain.sh lists the tools that are not Debian's.

# To configure and build everything, tests included, and to run the demo. Each is named by what asks for it.
# shellcheck disable=SC2034  # The scripts that source this file use it.
build_packages=(
  build-essential ninja-build ccache pkg-config lld               # tools
  libgrpc++-dev protobuf-compiler-grpc                            # gRPC
  protobuf-compiler libprotobuf-dev                               # Protobuf
  librocksdb-dev libxxhash-dev                                    # storage
  libabsl-dev libspdlog-dev libfmt-dev                            # status, time, logs, text
  libcli11-dev libyaml-cpp-dev nlohmann-json3-dev                 # flags, YAML, JSON
  libmicrohttpd-dev libssl-dev libgnutls28-dev zlib1g-dev         # HTTP, TLS, gzip
  libcurl4-openssl-dev                                            # HTTP push
  libcjose-dev libjansson-dev                                     # OpenID Connect
  prometheus-cpp-dev                                              # metrics
  libjemalloc-dev                                                 # the programs' memory
  libexpat1-dev                                                   # JUnit XML
  libre2-dev                                                      # stack traces
  libutf8proc-dev                                                 # column widths of the CLI's tables
  libsqlite3-dev                                                  # an example: a store that refuses stale workers
  tzdata                                                          # time zones of schedules, when it runs
  libgtest-dev libgmock-dev python3 valgrind                      # tests
)

# To build penstock-relay.
# shellcheck disable=SC2034  # deploy/demo does not need them.
relay_packages=(libpq-dev libmariadb-dev librdkafka-dev librabbitmq-dev)

# For the default tier of deploy/test.
# shellcheck disable=SC2034  # deploy/demo does not need them.
test_packages=(
  openssl                                                         # certificates for the tests of TLS
  python3-grpcio python3-grpc-tools                               # the Python example
  python3-protobuf python3-yaml python3-h2                        # the cases of all languages
  python3-venv                                                    # the Python library and its example
  curl jq                                                         # examples of the manual
  git                                                             # a project that fetches Penstock
  etcd-server etcd-client iproute2                                # a cluster, and its network
  rclone                                                          # off-site backups
  chromium                                                        # the dashboard
  strace                                                          # faults of the producer spool
  python3-psycopg2 sqlite3                                        # the outbox
  python3-jwt python3-cryptography                                # OpenID Connect
  python3-redis                                                   # the Redis source
  fish zsh                                                        # shell completion
  systemd procps                                                  # systemd-analyze checks the units; pgrep
  clang-format clang-tidy-22 shellcheck                           # linters
)

# Caches, load balancers and databases; install them with ensure_proxies.
proxy_packages=(haproxy nginx libnginx-mod-stream varnish postgresql pgbouncer redis-server)

# The full tier's servers and clients for the relay and HTTP push. The servers join proxy_packages.
# shellcheck disable=SC2034
{
  connector_server_packages=(mariadb-server rabbitmq-server)
  connector_client_packages=(python3-pymysql python3-pika python3-confluent-kafka wrk)
}

# The PHP client of tests/features/sqs. Its Java client needs JDK 25 and Maven 3.10, which Debian 12 lacks.
# shellcheck disable=SC2034
sqs_client_packages=(php-cli php-symfony-amazon-sqs-messenger php-symfony-event-dispatcher)

# For deploy/package.
# shellcheck disable=SC2034
{
  packaging_packages=(dpkg-dev file patchelf ca-certificates tzdata)
  image_packages=(buildah)
}

# To run the image, and to resolve the names of pods.
# shellcheck disable=SC2034
container_packages=(runc umoci dnsmasq-base)

# To install these packages in a Debian of their own.
# shellcheck disable=SC2034
clean_debian_packages=(mmdebstrap systemd-container lintian)

# For the sanitizers; llvm symbolizes their reports.
# shellcheck disable=SC2034
sanitizer_packages=(clang-22 llvm-22 libclang-rt-22-dev)

# missing_packages NAME...: those that are not installed, one a line.
missing_packages() {
  local name installed
  installed=$(dpkg-query --show --showformat '${db:Status-Abbrev} ${Package}\n' "$@" 2>/dev/null |
    awk '$1 == "ii" { print $2 }') || true
  for name in "$@"; do
    grep -qxF -- "$name" <<<"$installed" || printf '%s\n' "$name"
  done
}

# as_root COMMAND...: runs it as root.
as_root() {
  if ((EUID == 0)); then
    "$@"
  elif [[ -t 0 ]]; then
    sudo -- "$@"
  else
    sudo -n -- "$@"
  fi
}

# why_apt_failed LOG: a few words.
why_apt_failed() {
  if grep -qE 'Temporary failure resolving|Could not (resolve|connect)|Unable to connect|Connection timed out|Network is unreachable' "$1"; then
    echo 'no network'
  elif grep -qiE 'No space left on device|enough free space' "$1"; then
    echo 'not enough disk space'
  elif grep -qE 'Could not get lock' "$1"; then
    echo 'another program is installing packages'
  elif grep -qE 'a password is required|not in the sudoers' "$1"; then
    echo 'sudo requires a password, but there is no terminal'
  else
    local line
    line=$(grep -E '^E: ' "$1" | tail -n 1) || true
    echo "${line:-apt-get failed}"
  fi
}

# ensure_packages LOG NAME...: installs what is missing; apt-get is not called when nothing is.
ensure_packages() {
  local log=$1
  shift
  command -v dpkg-query >/dev/null ||
    fail "cannot check packages: this system is not Debian. Build manually instead: cmake --workflow --preset dev."
  local missing
  mapfile -t missing < <(missing_packages "$@")
  if ((${#missing[@]} == 0)); then
    note "all $# are installed"
    return
  fi
  local again="Packages missing: ${missing[*]}. Install them and try again."
  if ((EUID != 0)) && ! command -v sudo >/dev/null; then
    fail "cannot install packages: you are not root and there is no sudo. $again"
  fi
  note "installing ${#missing[@]} packages and their dependencies: ${missing[*]}"
  mkdir -p "${log%/*}"
  local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=120)
  local install=("${apt[@]}" install -y --no-install-recommends "${missing[@]}")
  : >"$log"
  # The lists on this machine may do; if they are missing or too old, fetch them once.
  if ! as_root "${install[@]}" >>"$log" 2>&1; then
    # Somebody else's broken source is no reason to give up.
    as_root "${apt[@]}" update >>"$log" 2>&1 || true
    if ! as_root "${install[@]}" >>"$log" 2>&1; then
      tail -n 5 "$log" | indent >&2
      fail "cannot install packages: $(why_apt_failed "$log"). $again"
    fi
  fi
}

# ensure_proxies LOG: proxy_packages, which tests start by themselves. Debian would start them, now and at each boot, on
# ports that other machines reach; so their services are masked first, unless they were here before.
ensure_proxies() {
  local package units=()
  for package in $(missing_packages "${proxy_packages[@]}"); do
    case $package in
      lib*) ;;
      varnish) units+=(varnish.service varnishncsa.service) ;;
      mariadb-server) units+=(mariadb.service) ;;
      rabbitmq-server)
        units+=(rabbitmq-server.service)
        command -v epmd >/dev/null || units+=(epmd.service epmd.socket)
        ;;
      *) units+=("$package.service") ;;
    esac
  done
  if ((${#units[@]} > 0)) && [[ -d /run/systemd/system ]]; then
    as_root systemctl mask --quiet "${units[@]}" || fail "cannot mask ${units[*]}."
    note "masked, so that they do not start: ${units[*]}"
  elif ((${#units[@]} > 0)) && [[ ! -e /usr/sbin/policy-rc.d ]]; then
    # Without systemd, packages ask this file whether a service may start.
    printf '#!/bin/sh\nexit 101\n' | as_root install /dev/stdin /usr/sbin/policy-rc.d
    (
      trap 'as_root rm /usr/sbin/policy-rc.d' EXIT
      ensure_packages "$1" "${proxy_packages[@]}"
    )
    return
  fi
  ensure_packages "$1" "${proxy_packages[@]}"
}

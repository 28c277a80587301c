#!/usr/bin/env bash
# packages_test.sh SOURCE_FOLDER PACKAGES_FOLDER ARCHIVE: installs the Debian packages in a Debian of its own, which is kept in
# ARCHIVE for the next time, and does there what administrators do: first with systemd not running, as in a container, then with
# it. Exit code 77: this machine does not let it, and why.
# shellcheck disable=SC2016  # What stands in single quotes is for a shell there.
set -euo pipefail

source_folder=$1 packages=$2 archive=$3
# shellcheck source=../../../deploy/lib/clean_debian.sh
source "$source_folder/deploy/lib/clean_debian.sh"

if ((EUID != 0)); then
  echo 'another system in a folder takes root: not tested'
  exit 77
fi
folder=$(mktemp -d -- "$(roomy_folder)/penstock-packages.XXXXXX")
clean_up() {
  local status=$?
  trap - EXIT
  if ((status != 0 && status != 77)) && [[ -n "$debian_init" ]]; then
    in_debian journalctl --no-pager --output=cat --lines=60 -u 'penstock*' >&2 || true
  fi
  stop_debian
  rm -rf -- "$folder"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 143' TERM INT

# fail TEXT: ends the test.
fail() {
  printf 'packages_test: %s\n' "$1" >&2
  exit 1
}

# expect TEXT COMMAND...: what the command prints has TEXT in it, whatever its exit code.
expect() {
  local text=$1 output
  shift
  output=$("$@" 2>&1) || true
  if [[ "$output" != *"$text"* ]]; then
    fail "\"$text\" is missing in what $* says:"$'\n'"$output"
  fi
}

# until_true COMMAND...: waits for it; ten minutes at most, only so that a test that hangs ends.
until_true() {
  local tries
  for ((tries = 0; tries < 6000; tries++)); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.1
  done
  fail "it does not become true: $*"
}

apt() { in_debian apt-get --quiet=2 --yes --no-install-recommends -o Dpkg::Use-Pty=0 "$@"; }

# newer PACKAGE TO: the same as a later version.
newer() {
  local parts="$folder/parts"
  dpkg-deb --raw-extract "$1" "$parts"
  sed -i 's/^Version: .*/&.later/' "$parts/DEBIAN/control"
  dpkg-deb --root-owner-group -Zgzip -z1 --build "$parts" "$2" >/dev/null
  rm -rf -- "$parts"
}

began=$SECONDS
say() { printf '%3d s  %s\n' $((SECONDS - began)) "$1"; }

make_clean_debian "$archive" bash-completion,fish,zsh || fail 'mmdebstrap made no Debian: its reason is above.'
unpack_clean_debian "$archive" "$folder"
mkdir -p "$folder/root/first" "$folder/root/later"
cp -- "$packages"/*.deb "$folder/root/first"
for name in penstock-broker penstock-worker penstock-relay penstock; do
  newer "$packages/${name}"_*.deb "$folder/root/later/$name.deb"
done
say 'a clean Debian is there'

# --- systemd does not run
in_debian apt-get --quiet=2 update
in_debian sh -c 'apt-get install --quiet=2 --simulate /root/first/*.deb' >/dev/null || fail 'not every package can be installed.'
in_debian sh -c 'dpkg-statoverride --add root games 0750 /var/lib/penstock-worker
  apt-get install --quiet=2 --yes --no-install-recommends -o Dpkg::Use-Pty=0 /root/first/penstock*.deb' >"$folder/install.log" 2>&1 ||
  fail "apt install failed: $(<"$folder/install.log")"
say 'installed while no systemd runs'
apt install sqlite3 >/dev/null # for the relay's test, which has no network

for program in penstock-broker penstock-worker penstock-relay penstock; do
  expect "/lib/$program/runtime/libstdc++.so.6" in_debian ldd "/usr/bin/$program"
  expect 'GCC RUNTIME LIBRARY EXCEPTION' in_debian cat "/usr/share/doc/$program/copyright.libraries"
  search_path=$(patchelf --print-rpath "$folder/usr/bin/$program")
  [[ "$search_path" == "/usr/lib/$program/runtime" ]] || fail "$program looks for libraries in $search_path."
done
expect 'penstock penstock 700' in_debian stat --format='%U %G %a' /var/lib/penstock
expect 'root games 750' in_debian stat --format='%U %G %a' /var/lib/penstock-worker
in_debian dpkg-statoverride --remove /var/lib/penstock-worker
in_debian chown penstock-worker:penstock-worker /var/lib/penstock-worker
for file in broker worker-reports; do
  expect 'is valid' in_debian "penstock-${file%-reports}" --config "/etc/penstock/$file.yaml" --check-config
done
# The examples in it, too.
in_debian sed 's/^#\( *[a-z_]*:\)/\1/' /etc/penstock/broker.yaml >"$folder/root/examples.yaml"
grep -q '^  dir: /backup/penstock' "$folder/root/examples.yaml"
in_debian sh -c 'cd /etc/penstock && for file in broker.pem broker.key ca.pem; do echo any >$file; done'
expect 'is valid' in_debian penstock-broker --config /root/examples.yaml --check-config
in_debian rm /etc/penstock/broker.pem /etc/penstock/broker.key /etc/penstock/ca.pem

# Every command stands in the manual page, and every shell completes it without being told to.
for command in 'queue list' 'schedule create' 'dead redrive'; do
  expect $'\n'".SS penstock $command"$'\n' in_debian zcat /usr/share/man/man1/penstock.1.gz
done
expect 'limits.payload' in_debian zcat /usr/share/man/man8/penstock-broker.8.gz
expect 'schedule' in_debian bash -lic '_completion_loader penstock
  COMP_WORDS=(penstock sch) COMP_CWORD=1 COMP_LINE="penstock sch" COMP_POINT=12
  _penstock && echo "${COMPREPLY[@]}"'
expect '_penstock' in_debian zsh -fc 'autoload -Uz compinit && compinit -D -u && echo ${_comps[penstock]}'
expect 'schedule' in_debian fish -c 'complete -C "penstock sch"'
say 'configuration, manual and completion are there'

# --- systemd runs
if ! start_debian; then
  cat "$folder.log" >&2
  rm -f -- "$folder.log"
  say 'no systemd starts on this machine: services are not tested'
  exit 77
fi
rm -f -- "$folder.log"
until_true in_debian systemctl is-active penstock-broker penstock-worker@reports
expect 'app.js' in_debian bash -c 'exec 3<>/dev/tcp/127.0.0.1/7423 && printf "GET / HTTP/1.0\r\n\r\n" >&3 && cat <&3'
say 'systemd started broker and worker'

in_debian install -D --mode=0600 /dev/stdin /root/junit.xml <<'XML'
<testsuite name="pump" tests="2" failures="1"><testcase name="starts" time="0.1"/>
<testcase name="stops" time="0.2"><failure message="it goes on"/></testcase></testsuite>
XML
# The worker's sandbox hides /root.
task=$(in_debian penstock enqueue reports report.generate '{"title": "Pump"}' --attach /root/junit.xml -o name)
in_debian penstock task wait "$task" --timeout 10m >/dev/null
expect 'it goes on' in_debian penstock task download "$task" report.html

tar -C "$source_folder" -c deploy tests/testdata/junit | tar -C "$folder/root" -x
expect 'served from the cache' in_debian /root/deploy/demo --installed --port 7430 --out /root/reports

# A second worker. What programs expect to be allowed: a home, a folder for temporary files, chown to what is so already, the
# machine's addresses.
in_debian sh -c 'cat >/etc/penstock/worker-mail.yaml' <<'YAML'
queues: [mail]
handlers:
  - type: mail.send
    command: [bash, -ec, "cd && echo kept >cache && chown $(id -u) cache && cat cache $(mktemp) && sleep 2"]
YAML
in_debian systemctl enable --quiet --now penstock-worker@mail
expect 'kept' in_debian penstock enqueue mail mail.send --wait --timeout 10m

# jemalloc looks there for how memory can be given back.
broker=$(in_debian systemctl show --property=MainPID --value penstock-broker)
in_debian nsenter --target "$broker" --mount test -r /proc/sys/vm/overcommit_memory || fail 'the broker does not see /proc/sys/vm.'
# Backups ask for a low priority.
expect ' setpriority' in_debian systemctl show --property=SystemCallFilter --value penstock-broker

# A folder that the unit does not let the broker write to: it says so, and how to mend it.
in_debian sh -c 'install -d -o penstock -g penstock /srv/backups /backup/penstock
  printf "backup: {dir: /srv/backups}\n" >>/etc/penstock/broker.yaml
  systemctl restart penstock-broker'
in_debian penstock backup list >/dev/null 2>&1  # answered when the broker has looked at the folder
expect 'ReadWritePaths=' in_debian penstock status
expect 'ReadWritePaths=' in_debian penstock backup create
in_debian sh -c 'mkdir -p /etc/systemd/system/penstock-broker.service.d
  printf "[Service]\nReadWritePaths=/srv/backups\n" >/etc/systemd/system/penstock-broker.service.d/override.conf
  systemctl daemon-reload
  systemctl restart penstock-broker'
in_debian penstock backup create >/dev/null || fail 'no backup to a folder that the unit names.'
# The manual's.
in_debian sh -c 'sed -i s,/srv/backups,/backup/penstock, /etc/penstock/broker.yaml && systemctl restart penstock-broker'
in_debian penstock backup create >/dev/null || fail 'no backup to /backup/penstock.'
say 'reports, programs and backups work'

# The relay starts only when it is enabled, and reaches a SQLite outbox with the manual's settings.
expect 'disabled' in_debian systemctl is-enabled penstock-relay
for program in penstock-broker penstock-worker penstock; do
  libraries=$(in_debian ldd "/usr/bin/$program")
  if [[ "$libraries" =~ lib(pq|mariadb|sqlite|rdkafka|rabbitmq) ]]; then fail "$program needs ${BASH_REMATCH[0]}."; fi
done
in_debian sh -ec 'mkdir /srv/shop /etc/systemd/system/penstock-relay.service.d
  penstock-relay schema sqlite | sqlite3 /srv/shop/shop.db
  printf "[Service]\nUser=www-data\nReadWritePaths=/srv/shop\n" >/etc/systemd/system/penstock-relay.service.d/override.conf
  echo "sources: [{name: shop, sqlite: {path: /srv/shop/shop.db}}]" >>/etc/penstock/relay.yaml'
in_debian sqlite3 /srv/shop/shop.db "INSERT INTO penstock_outbox (queue, type) VALUES ('orders', 'order.pack')"
in_debian chown -R www-data /srv/shop
in_debian systemctl enable --quiet --now penstock-relay
until_true in_debian sh -c 'penstock task list --queue orders | grep order.pack'
say 'the relay enqueued an outbox row'

# An upgrade: each service restarts once, what runs is drained, edited files stay.
mail_runs() { in_debian penstock task list --queue mail --state running -o name | grep -q .; }
mail_is_done() { ! mail_runs; }
starts() {
  in_debian journalctl --sync
  in_debian journalctl --output=cat --unit="$1" | grep -c '^Started ' || true
}
in_debian penstock enqueue mail mail.send --request-id during >/dev/null 2>&1
until_true mail_runs
units=(penstock-broker penstock-worker@reports penstock-worker@mail penstock-relay)
before=()
for unit in "${units[@]}"; do before+=("$(starts "$unit")"); done
in_debian sh -c 'apt-get install --quiet=2 --yes -o Dpkg::Use-Pty=0 /root/later/*.deb' >"$folder/upgrade.log" 2>&1 ||
  fail "the upgrade failed: $(<"$folder/upgrade.log")"
for i in "${!units[@]}"; do
  after=$(starts "${units[i]}")
  ((after == before[i] + 1)) || fail "${units[i]} was started $((after - before[i])) times by the upgrade, not once."
done
expect 'backup: {dir: /backup/penstock}' in_debian cat /etc/penstock/broker.yaml
until_true mail_is_done
expect '"attempt": 1' in_debian penstock task list --queue mail --state completed -o json
say 'upgraded: each service restarted once'

# What is wrong can be read where people look first.
in_debian sh -c 'echo "limits: {payloat: 1}" >>/etc/penstock/broker.yaml; systemctl restart penstock-broker' 2>/dev/null || true
in_debian journalctl --sync
expect 'payloat' in_debian systemctl status --no-pager penstock-broker
in_debian sed -i '/payloat/d' /etc/penstock/broker.yaml
in_debian sh -c 'penstock-broker --data-dir /tmp/other --http.address "" >/dev/null 2>&1 & echo $! >/tmp/other.pid'
until_true in_debian penstock status --timeout 1s
in_debian systemctl start penstock-broker 2>/dev/null || true
expect 'cannot listen on 127.0.0.1:7420' in_debian systemctl status --no-pager penstock-broker
in_debian sh -c 'kill $(cat /tmp/other.pid)'
until_true in_debian systemctl is-active penstock-broker
say 'wrong configuration and a taken port are shown by systemctl status'

# Removal leaves the tasks, and whoever installs again finds them.
in_debian penstock enqueue later nobody.handles 'still there' >/dev/null
expect '/var/lib/penstock' apt remove penstock-broker
if in_debian systemctl is-active --quiet penstock-broker; then fail 'the broker outlives its package.'; fi
in_debian sh -c 'apt-get install --quiet=2 --yes -o Dpkg::Use-Pty=0 /root/later/penstock-broker.deb' >/dev/null 2>&1
expect 'nobody.handles' in_debian penstock task list --queue later
expect '/var/lib/penstock' apt purge penstock-broker penstock-worker penstock-relay
left=$(in_debian find /var/lib/penstock /var/lib/penstock-worker /etc/penstock/{broker,relay}.yaml /usr/bin/penstock-broker 2>/dev/null) || true
[[ -z "$left" ]] || fail "a purge leaves $left"
say 'removed, found again and purged'

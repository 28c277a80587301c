#!/bin/sh
# Installs this directory. Run it as root on the machine that it is for; it is safe to repeat.
# A service is restarted only if its settings or CAs change. Replaced settings are kept as FILE.~N~.
#
#   --overwrite         also replace settings that were edited on this machine
#   --no-restart        change nothing and exit with 75 if a running service needs a restart
#   --expect-etcd-data  fail if the etcd member has no data
set -eu
cd "$(dirname "$0")"

fail() {
  echo "install: $*" >&2
  exit 1
}

overwrite=false may_restart=true expect_data=false
for option; do
  case $option in
    --overwrite) overwrite=true ;;
    --no-restart) may_restart=false ;;
    --expect-etcd-data) expect_data=true ;;
    *) fail "unknown option $option" ;;
  esac
done

setting() { sed -n "s/^ETCD_$1=//p" etcd.env | tail -n 1 | tr -d "\"'"; }

# same_except PATTERN FILE FILE
same_except() { [ -f "$3" ] && [ "$(grep -Ev "$1" "$2")" = "$(grep -Ev "$1" "$3")" ]; }

name=$(setting NAME)
data=$(setting DATA_DIR)
snapshot=${data##*/}.db
drop_in=/etc/systemd/system/penstock-broker.service.d/cluster.conf
last=/etc/penstock/installed

each_settings_file() {
  "$1" broker.yaml /etc/penstock/broker.yaml
  "$1" etcd.env /etc/default/etcd
  # Last, because it marks the machine as installed.
  "$1" cluster.conf $drop_in
}

check_unedited() {
  generated='^ +etcd:|^ETCD_INITIAL_|^ETCD_DATA_DIR=/var/lib/etcd/penstock(/generation-.*)?$'
  [ ! -f "$2" ] || same_except "$generated" "$2" "$1" || cmp -s "$2" "$last/$1" ||
    fail "$2 on $name has edits that $name/$1 lacks. Copy them into that file, or discard them with --overwrite"
}

put_settings() {
  if ! cmp -s "$1" "$2"; then
    install -D -m 644 "$1" "$2.new"
    mv --backup=numbered "$2.new" "$2"
  fi
  install -D -m 644 "$1" "$last/$1"
}

# put_certificates DIRECTORY GROUP FILE...: a single mv, because the running services reload keys and certificates.
put_certificates() {
  directory=$1 group=$2
  shift 2
  install -d -m 755 "$directory/.new"
  install -m 640 -g "$group" "$@" "$directory/.new"
  chmod 644 "$directory"/.new/*.pem
  sync "$directory"/.new/*
  mv "$directory"/.new/* "$directory"
  rmdir "$directory/.new"
}

restore_snapshot() {
  tool=$(command -v etcdutl || command -v etcdctl) || fail "etcdctl is not installed: apt-get install etcd-client"
  install -d -m 700 -o etcd -g etcd "${data%/*}"
  rm -rf "$data.partial"
  "$tool" snapshot restore "$snapshot" --data-dir "$data.partial" --name "$name" \
    --initial-cluster "$(setting INITIAL_CLUSTER)" --initial-cluster-token "$(setting INITIAL_CLUSTER_TOKEN)" \
    --initial-advertise-peer-urls "$(setting INITIAL_ADVERTISE_PEER_URLS)"
  chown -R etcd:etcd "$data.partial"
  mv "$data.partial" "$data"
}

getent group penstock etcd >/dev/null || fail "install the packages penstock-broker and etcd-server on $name first"
if [ -f "$snapshot" ] && [ ! -d "$data" ]; then restore_snapshot; fi
if $expect_data && [ ! -d "$data/member" ]; then
  fail "the etcd member $name has no data in $data and cannot rejoin. Run: deploy/cluster replace $name"
fi

# etcd does not reload CAs. A broker does, but keeps the connections that an old CA admitted.
restart=
{ cmp -s broker.yaml /etc/penstock/broker.yaml && cmp -s cluster.conf $drop_in &&
  cmp -s cluster-ca.pem /etc/penstock/cluster-ca.pem && cmp -s clients-ca.pem /etc/penstock/clients-ca.pem; } ||
  restart=penstock-broker
{ same_except '^ETCD_INITIAL_' etcd.env /etc/default/etcd && cmp -s cluster-ca.pem /etc/penstock-etcd/cluster-ca.pem; } ||
  restart="$restart etcd"

if [ -f $drop_in ]; then
  $overwrite || each_settings_file check_unedited
  for service in $restart; do
    if ! $may_restart && systemctl is-active --quiet "$service"; then exit 75; fi
  done
fi

# Stopping first ensures that an interrupted run leaves no service running with replaced settings.
for service in $restart; do systemctl stop "$service"; done
put_certificates /etc/penstock penstock api.pem api.key clients-ca.pem cluster.pem cluster.key cluster-ca.pem
put_certificates /etc/penstock-etcd etcd cluster.pem cluster.key cluster-ca.pem
each_settings_file put_settings
systemctl daemon-reload
systemctl enable --quiet etcd penstock-broker
# etcd is ready only when it has a quorum.
systemctl start --no-block etcd
systemctl start penstock-broker

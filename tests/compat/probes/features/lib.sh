# shellcheck shell=bash disable=SC2154,SC2034
# What run-data-5.sh and run-features.sh share. Sourced after ../lib.sh, in the project's root, with BIN_DIR as $1.
[[ -x "${1:-}/penstock-broker" && -d client/python ]] || { echo "usage, from the project's root: ${0##*/} BIN_DIR" >&2; exit 64; }
[[ -x "$1/penstock-relay" ]] || { echo "$1 has no penstock-relay"; exit 1; }
bin=$(cd -- "$1" && pwd -P) from=$here/features languages=(python typescript go)
apps=$(realpath -m "${COMPAT_APPS:-$work/apps}")
unset "${!PENSTOCK_@}"
export PENSTOCK_BROKER_PROGRAM=$bin/penstock-broker PYTHONDONTWRITEBYTECODE=1
checks=0 failed=0 part='' patience=90

# Builds each library from a copy of the work tree, and its program as $apps/LANGUAGE/app. The programs' commands:
#   work ERA    runs the handlers; each result names the era, old or new, in which it was computed
#   begin -     starts three durable handlers and prints their IDs
#   fetch -     prints a cached result
#   spool DIR, flush DIR
#   api old     tries the API and prints the number of checks
launcher() { printf '#!/bin/sh\nexec "%s" "%s" "$@"\n' "$@" >app && chmod +x app; }
build_python() { python3 -m venv env && env/bin/pip -q install ../src/client/python && launcher "$PWD/env/bin/python" "$from/app.py"; }
build_typescript() {
  (cd ../src/client/typescript && npm ci && npm run package) && cp "$from/app.mts" . &&
    npm install --prefix . ../src/client/typescript/build/*.tgz typescript@6.0.3 @types/node@20.19.43 &&
    node_modules/.bin/tsc --strict --module nodenext --target es2023 --lib es2023 --types node app.mts && launcher node "$PWD/app.mjs"
}
build_go() {
  { [[ ! -x ../src/client/go/generate ]] || ../src/client/go/generate; } && cp "$from/app_test.go" ../src/client/go/go.sum . && go mod init app &&
    go mod edit -require=penstock.internal/penstock@v0.1.0 -replace=penstock.internal/penstock=../src/client/go && go test -mod=mod -vet=off -c -o app
}
[[ -d "$apps/src" ]] || { mkdir -p "$apps/src" && git ls-files -z -co --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$apps/src"; }
for language in "${languages[@]}"; do
  [[ -x "$apps/$language/app" ]] || (rm -rf "${apps:?}/$language" && mkdir "$apps/$language" && cd "$apps/$language" && "build_$language") >"$work/build.log" 2>&1 ||
    { tail -n 25 "$work/build.log" >&2; echo "the $language program of 7bab2374 does not build"; exit 1; }
done
cd "$work" || exit 1
export no_proxy='*'

p() { timeout 90 "$bin/penstock" "$@"; }
app() { timeout 240 "$apps/$1/app" "${@:2}"; }
spawn() { "${@:2}" >"$1.log" 2>&1 & pids+=($!); }
stop() { kill "$1"; wait "$1"; }
# After one timeout the run has failed, so later waits are short.
soon() { local end=$((SECONDS + patience)); until "$@" >"$work/try" 2>&1; do ((SECONDS < end)) || { patience=5; cat "$work/try"; return 1; }; sleep 0.3; done; }
check() { ((++checks)); "$@" >"$work/said" 2>&1 || { ((++failed)); echo "FAILED$part: $*: $(tail -c 700 "$work/said")" >&2; }; }
prints() { local got; got=$("${@:2}") && [[ $got == "$1" ]] || { echo "got $got"; false; }; }
gives() { local got; got=$("${@:2}"); [[ $(jq "$1" <<<"$got") == true ]] || { echo "got $(tr -d ' \n' <<<"$got")"; false; }; }
shows() { gives "$1" p "${@:2}" -o json; }
api() { curl -s -m 60 --json "$2" "$web/penstock.v1.$1"; }
sqs() { curl -s -m 60 -H 'Content-Type: application/x-amz-json-1.0' -H "X-Amz-Target: AmazonSQS.$1" -d "$2" "${@:3}" "$sqs_url/"; }
receive() { sqs ReceiveMessage "{\"QueueUrl\": \"$1\", \"MaxNumberOfMessages\": ${2:-10}, \"VisibilityTimeout\": ${3:-43200}, \"WaitTimeSeconds\": ${4:-10},
  \"AttributeNames\": [\"All\"], \"MessageAttributeNames\": [\"All\"]}"; }
payloads() { local id; for id in $(p task list --queue "$1" -o name | sort); do p task payload "$id"; done | tr -d ' \n'; }
sql() { python3 -c 'import sqlite3, sys; db = sqlite3.connect("outbox.db", timeout=60); db.executescript(sys.argv[1])
print(*db.execute("SELECT count(*), count(error) FROM penstock_outbox").fetchone()); db.close()' "$1"; }
serve() { # serve DATA [OPTION...]
  : >"$work/broker.log"
  start_broker "$bin" "$1" --disk.ballast 0 --web.address 127.0.0.1:0 --sqs.address 127.0.0.1:0 "${@:2}"
  port() { sed -n "s,.*server: ready.* $1=\([0-9]*\).*,http://127.0.0.1:\1,p" "$work/broker.log"; }
  web=$(port web) sqs_url=$(port sqs)
  export PENSTOCK_ENDPOINT=$broker
}
start_worker() { # penstock-worker, and the HTTP endpoint that it pushes to
  (umask 077; echo "whsec_$(head -c 32 /dev/urandom | base64)" >push.secret; echo dummy >push.token)
  spawn endpoint python3 "$from/endpoint.py"
  soon test -s endpoint.port
  sed "s/PORT/$(<endpoint.port)/; s/ERA/$1/" "$from/worker.yaml" >worker.yaml
  spawn worker "$bin/penstock-worker" --config worker.yaml "${@:2}"
}

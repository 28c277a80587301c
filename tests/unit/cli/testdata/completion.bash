# Completion of penstock for bash, made by: penstock completion bash
# To use it: source <(penstock completion bash)

# Offers those of the words that go on with what was typed. Not by compgen, which would run what stands in a name.
_penstock_words() {
  local word words
  read -r -d '' -a words <<<"$1"
  for word in "${words[@]}"; do
    if [[ $word == "$cur"* ]]; then
      word=$option$word
      COMPREPLY+=("${word#"$typed"}")
    fi
  done
}

# Asks the broker, at the address that the command line or the environment names.
_penstock_ask() { penstock "$@" --timeout 2s "${endpoint[@]}" 2>/dev/null; }

_penstock_offer() {
  case $1 in
    '') ;;
    '='*) _penstock_words "${1#=}" ;;
    file) compopt -o default ;;
    type) _penstock_words "$(_penstock_ask status -o jsonl | grep -o 'types":\[[^]]*' | cut -d '[' -f 2 | tr -d '"' | tr , '\n' | sort -u)" ;;
    *) _penstock_words "$(_penstock_ask "$1" list -o name --limit 0)" ;;
  esac
}

_penstock() {
  local line=() word i cur typed option='' command='' before='' argument=0 endpoint=() options='' arguments=() rest=''
  local everywhere='-h --help --version -e --endpoint --broker --timeout -o --output --color --no-headers --tls --tls-ca --tls-cert --tls-key --tls-server-name --token-file'
  COMPREPLY=()
  # Bash takes host:port and --option=value apart. Here they are one word again, and `typed` is what bash has of the last
  # one before the part that it replaces.
  for ((i = 1; i <= COMP_CWORD; i++)); do
    word=${COMP_WORDS[i]}
    if ((i > 1)) && [[ $word =~ ^[:=]+$ || ${COMP_WORDS[i - 1]} =~ ^[:=]+$ ]]; then
      line[-1]+=$word
    else
      line+=("$word")
    fi
  done
  cur=${line[-1]}
  typed=$cur
  if [[ ! $word =~ ^[:=]+$ ]]; then typed=${cur%"$word"}; fi
  for word in "${line[@]:0:${#line[@]} - 1}"; do
    if [[ -n $before && $word != -?* ]]; then
      case $before in -e | --endpoint | --broker) endpoint=(--endpoint "$word") ;; esac
      before=''
      continue
    fi
    before=''
    case "$command|$word" in
      *'|-h' | *'|--help' | *'|--version' | *'|--no-headers' | *'|--tls' | ' enqueue|--stdin-lines' | ' enqueue|--all-or-none' | ' enqueue|--wait' | ' enqueue|--unique-while-waiting' | ' task get|--payload' | ' task result|--wait' | ' queue purge|--yes' | ' queue delete|--yes' | ' queue delete|--force' | ' dead redrive|--all' | ' dead purge|--all' | ' dead purge|--yes' | ' bulk cancel|--dry-run' | ' bulk cancel|--wait' | ' bulk cancel|--detach' | ' bulk cancel|--yes' | ' bulk retry|--dry-run' | ' bulk retry|--wait' | ' bulk retry|--detach' | ' bulk delete|--dry-run' | ' bulk delete|--wait' | ' bulk delete|--detach' | ' bulk delete|--yes' | ' bulk rerun|--dry-run' | ' bulk rerun|--wait' | ' bulk rerun|--detach' | ' bulk rerun|--yes' | ' schedule create|--paused' | ' schedule create|--unique-while-waiting' | ' schedule update|--no-end' | ' schedule update|--unique-while-waiting' | ' throttle update|--no-max-running' | ' throttle update|--no-rate' | ' throttle update|--all-queues' | ' throttle update|--all-types' | ' throttle update|--all-groups' | ' throttle update|--all-keys' | ' backup delete|--yes' | ' cluster status|--own-view' | ' cluster begin|--anew' | ' cluster begin|--accept-loss' | ' cluster rebuild|--accept-loss' | ' cluster salvage|--accept-loss' | ' audit|-f' | ' audit|--follow' | ' bench enqueue|--skewed' | ' bench enqueue|--relaxed' | ' bench enqueue|--force' | ' bench drain|--skewed' | ' bench drain|--relaxed' | ' bench drain|--force' | ' bench both|--skewed' | ' bench both|--relaxed' | ' bench both|--force' | ' bench fill|--skewed' | ' bench fill|--relaxed' | ' bench fill|--force' | ' bench idle|--relaxed' | ' bench idle|--force' | ' bench latency|--skewed' | ' bench latency|--relaxed' | ' bench latency|--force') ;;
      *'|--endpoint='* | *'|--broker='*) endpoint=(--endpoint "${word#*=}") ;;
      *'|-'*=*) ;;
      *'|-'?*) before=$word ;;
      *)
        case "$command $word" in
          ' status' | ' top' | ' enqueue' | ' task' | ' task get' | ' task list' | ' task cancel' | ' task retry' | ' task rerun' | ' task update' | ' task delete' | ' task wait' | ' task result' | ' task link' | ' task tail' | ' task payload' | ' task checkpoint' | ' explain' | ' queue' | ' queue list' | ' queue get' | ' queue watch' | ' queue create' | ' queue update' | ' queue pause' | ' queue resume' | ' queue drain' | ' queue purge' | ' queue delete' | ' dead' | ' dead list' | ' dead show' | ' dead redrive' | ' dead purge' | ' bulk' | ' bulk cancel' | ' bulk retry' | ' bulk delete' | ' bulk rerun' | ' bulk list' | ' bulk get' | ' bulk wait' | ' bulk stop' | ' schedule' | ' schedule list' | ' schedule get' | ' schedule create' | ' schedule update' | ' schedule pause' | ' schedule resume' | ' schedule run' | ' schedule delete' | ' schedule preview' | ' throttle' | ' throttle list' | ' throttle get' | ' throttle create' | ' throttle update' | ' throttle delete' | ' key' | ' key list' | ' key release' | ' worker' | ' worker list' | ' worker drain' | ' backup' | ' backup create' | ' backup list' | ' backup verify' | ' backup delete' | ' cluster' | ' cluster status' | ' cluster begin' | ' cluster lead' | ' cluster forget' | ' cluster copies' | ' cluster rebuild' | ' cluster salvage' | ' cluster check-partitions' | ' access' | ' access token' | ' access token create' | ' access check' | ' access whoami' | ' audit' | ' tls' | ' tls init' | ' limits' | ' bench' | ' bench enqueue' | ' bench drain' | ' bench both' | ' bench fill' | ' bench idle' | ' bench latency' | ' completion' | ' version') command+=" $word" ;;
          *) ((++argument)) ;;
        esac
        ;;
    esac
  done
  if [[ $cur == --*=* ]]; then
    before=${cur%%=*}
    option=$before=
    cur=${cur#*=}
  fi
  case $command in
    '') rest='=status top enqueue task explain queue dead bulk schedule throttle key worker backup cluster access audit tls limits bench completion version' ;;
    ' status') options='--watch --max-queues --max-workers' arguments=() ;;
    ' top') options='--every --sort' arguments=() ;;
    ' enqueue') options='--file --stdin-lines --all-or-none --wait --request-id --delay --run-at --expire-at --expire-in --start-within --priority --run-timeout --life-timeout --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --unique-key --unique-window --unique-while-waiting --on-conflict --key --group --cost --retention --keep-input --header --worker-label --tag --content-type' arguments=('queue' 'type' '') ;;
    ' task') options='' rest='=get list cancel retry rerun update delete wait result link tail payload checkpoint' ;;
    ' task get') options='--payload' arguments=('') rest='' ;;
    ' task list') options='--state -q --queue --type --tag --key --group --created-after --created-before --error --where --limit --page-token' arguments=() ;;
    ' task cancel') options='--reason' arguments=('') rest='' ;;
    ' task retry') options='' arguments=('') rest='' ;;
    ' task rerun') options='' arguments=('') rest='' ;;
    ' task update') options='--queue --payload --file --delay --run-at --expire-at --start-within --priority --run-timeout --life-timeout --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --group --cost --retention --keep-input --header --worker-label --tag --content-type --clear --revision' arguments=('') rest='' ;;
    ' task delete') options='' arguments=('') rest='' ;;
    ' task wait') options='' arguments=('') rest='' ;;
    ' task result') options='--out --wait' arguments=('') ;;
    ' task link') options='--for' arguments=('') rest='' ;;
    ' task tail') options='' arguments=('') ;;
    ' task payload') options='--out' arguments=('') ;;
    ' task checkpoint') options='--out' arguments=('') ;;
    ' explain') options='' arguments=('') rest='' ;;
    ' queue') options='' rest='=list get watch create update pause resume drain purge delete' ;;
    ' queue list') options='--limit --page-token' arguments=() ;;
    ' queue get') options='' arguments=('queue') ;;
    ' queue watch') options='--type --state' arguments=('queue') ;;
    ' queue create') options='--durability --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --max-crashes --result-retention --dead-retention --cancelled-retention --run-timeout --dead-key-policy --max-waiting --max-waiting-bytes --overflow-policy --keep-input --group-weight' arguments=('queue') ;;
    ' queue update') options='--durability --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --max-crashes --result-retention --dead-retention --cancelled-retention --run-timeout --dead-key-policy --max-waiting --max-waiting-bytes --overflow-policy --keep-input --group-weight' arguments=('queue') ;;
    ' queue pause') options='--type --group --key --for' arguments=('queue') rest='queue' ;;
    ' queue resume') options='--type --group --key' arguments=('queue') rest='queue' ;;
    ' queue drain') options='' arguments=('queue') rest='queue' ;;
    ' queue purge') options='--yes' arguments=('queue') ;;
    ' queue delete') options='--yes --force' arguments=('queue') ;;
    ' dead') options='' rest='=list show redrive purge' ;;
    ' dead list') options='-q --queue --type --tag --key --group --created-after --created-before --error --where --limit --page-token' arguments=() ;;
    ' dead show') options='' arguments=('') rest='' ;;
    ' dead redrive') options='-q --queue --type --tag --key --group --created-after --created-before --error --where --all --limit --rate' arguments=('') rest='' ;;
    ' dead purge') options='-q --queue --type --tag --key --group --created-after --created-before --error --where --all --limit --yes' arguments=() ;;
    ' bulk') options='' rest='=cancel retry delete rerun list get wait stop' ;;
    ' bulk cancel') options='--state -q --queue --type --tag --key --group --created-after --created-before --error --where --rate --limit --reason --dry-run --wait --detach --yes' arguments=() ;;
    ' bulk retry') options='--state -q --queue --type --tag --key --group --created-after --created-before --error --where --rate --limit --dry-run --wait --detach' arguments=() ;;
    ' bulk delete') options='--state -q --queue --type --tag --key --group --created-after --created-before --error --where --rate --limit --dry-run --wait --detach --yes' arguments=() ;;
    ' bulk rerun') options='--state -q --queue --type --tag --key --group --created-after --created-before --error --where --rate --limit --dry-run --wait --detach --yes' arguments=() ;;
    ' bulk list') options='' arguments=() ;;
    ' bulk get') options='' arguments=('') rest='' ;;
    ' bulk wait') options='' arguments=('') rest='' ;;
    ' bulk stop') options='' arguments=('') rest='' ;;
    ' schedule') options='' rest='=list get create update pause resume run delete preview' ;;
    ' schedule list') options='--limit --page-token' arguments=() ;;
    ' schedule get') options='' arguments=('schedule') ;;
    ' schedule create') options='--file --cron --zone --every --start --end --start-within --catch-up --overlap --note --paused --priority --run-timeout --life-timeout --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --unique-key --unique-window --unique-while-waiting --on-conflict --key --group --cost --retention --keep-input --header --worker-label --tag --content-type' arguments=('schedule' 'queue' 'type' '') ;;
    ' schedule update') options='--cron --zone --every --start --end --no-end --start-within --catch-up --overlap --note --queue --type --payload --file --priority --run-timeout --life-timeout --max-attempts --backoff --initial-backoff --multiplier --max-backoff --jitter --unique-key --unique-window --unique-while-waiting --on-conflict --key --group --cost --retention --keep-input --header --worker-label --tag --content-type' arguments=('schedule') ;;
    ' schedule pause') options='' arguments=('schedule') rest='schedule' ;;
    ' schedule resume') options='' arguments=('schedule') rest='schedule' ;;
    ' schedule run') options='' arguments=('schedule') rest='schedule' ;;
    ' schedule delete') options='' arguments=('schedule') rest='schedule' ;;
    ' schedule preview') options='--cron --zone --every --start --end --count --after' arguments=() ;;
    ' throttle') options='' rest='=list get create update delete' ;;
    ' throttle list') options='--limit --page-token' arguments=() ;;
    ' throttle get') options='' arguments=('throttle') ;;
    ' throttle create') options='--queue --type --group --key --per --rate --burst --note --max-running' arguments=('throttle') ;;
    ' throttle update') options='--queue --type --group --key --per --rate --burst --note --max-running --no-max-running --no-rate --all-queues --all-types --all-groups --all-keys' arguments=('throttle') ;;
    ' throttle delete') options='' arguments=('throttle') rest='throttle' ;;
    ' key') options='' rest='=list release' ;;
    ' key list') options='--limit --page-token' arguments=('queue') ;;
    ' key release') options='' arguments=('queue' '') ;;
    ' worker') options='' rest='=list drain' ;;
    ' worker list') options='--limit --page-token' arguments=() ;;
    ' worker drain') options='' arguments=('worker') rest='worker' ;;
    ' backup') options='' rest='=create list verify delete' ;;
    ' backup create') options='--folder --partition --label --keep' arguments=() ;;
    ' backup list') options='--folder --partition --on' arguments=() ;;
    ' backup verify') options='--folder --partition --on' arguments=('') ;;
    ' backup delete') options='--folder --partition --on --yes' arguments=('') ;;
    ' cluster') options='' rest='=status begin lead forget copies rebuild salvage check-partitions' ;;
    ' cluster status') options='--own-view' arguments=() ;;
    ' cluster begin') options='--anew --accept-loss --partition' arguments=() ;;
    ' cluster lead') options='--partition' arguments=('') ;;
    ' cluster forget') options='' arguments=('') rest='' ;;
    ' cluster copies') options='' arguments=('') ;;
    ' cluster rebuild') options='--accept-loss --from --partition' arguments=() ;;
    ' cluster salvage') options='--accept-loss --partition' arguments=('') ;;
    ' cluster check-partitions') options='' arguments=('') rest='' ;;
    ' access') options='' rest='=token check whoami' ;;
    ' access token') options='' rest='=create' ;;
    ' access token create') options='--file --for' arguments=('') ;;
    ' access check') options='--file' arguments=('' '' 'queue') ;;
    ' access whoami') options='' arguments=() ;;
    ' audit') options='--who --queue --text --since --until --limit --page-token -f --follow --after' arguments=() ;;
    ' tls') options='' rest='=init' ;;
    ' tls init') options='--name --client --for' arguments=('') ;;
    ' limits') options='' arguments=() ;;
    ' bench') options='' rest='=enqueue drain both fill idle latency' ;;
    ' bench enqueue') options='--tasks --batch --in-flight --callers --keys --keyed --groups --skewed --priorities --payload --producers --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' bench drain') options='--tasks --batch --in-flight --callers --keys --keyed --groups --skewed --priorities --payload --producers --failing --backoff --slow --run-time --workers --slots --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' bench both') options='--tasks --batch --in-flight --callers --keys --keyed --groups --skewed --priorities --payload --producers --failing --backoff --slow --run-time --workers --slots --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' bench fill') options='--tasks --batch --in-flight --callers --delay --keys --keyed --groups --skewed --priorities --payload --producers --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' bench idle') options='--duration --workers --slots --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' bench latency') options='--rate --duration --keys --keyed --groups --skewed --priorities --payload --producers --failing --backoff --slow --run-time --workers --slots --queues --relaxed --retention --queue --force --fsync-dir' arguments=() ;;
    ' completion') options='' arguments=('=bash zsh fish') ;;
    ' version') options='' arguments=() ;;
  esac
  if [[ $cur == -* ]]; then
    _penstock_words "$everywhere $options"
  elif [[ -n $before ]]; then
    case "$command|$before" in
      ' throttle create|--per' | ' throttle update|--per') _penstock_offer '=all queue type group key' ;;
      ' schedule create|--overlap' | ' schedule update|--overlap') _penstock_offer '=allow skip cancel' ;;
      *'|--color') _penstock_offer '=auto always never' ;;
      ' queue watch|--state' | ' bulk rerun|--state') _penstock_offer '=completed cancelled dead' ;;
      ' enqueue|--backoff' | ' task update|--backoff' | ' queue create|--backoff' | ' queue update|--backoff' | ' schedule create|--backoff' | ' schedule update|--backoff') _penstock_offer '=exponential linear fixed' ;;
      ' task update|--clear') _penstock_offer '=headers tags worker-labels retry-policy expire-at' ;;
      ' enqueue|--on-conflict' | ' schedule create|--on-conflict' | ' schedule update|--on-conflict') _penstock_offer '=keep replace debounce' ;;
      ' schedule create|--catch-up' | ' schedule update|--catch-up') _penstock_offer '=none one all' ;;
      ' top|--sort') _penstock_offer '=oldest available running dead in out name' ;;
      ' queue create|--overflow-policy' | ' queue update|--overflow-policy') _penstock_offer '=reject drop-oldest' ;;
      ' queue create|--dead-key-policy' | ' queue update|--dead-key-policy') _penstock_offer '=release block' ;;
      ' bulk delete|--state') _penstock_offer '=scheduled available retryable dead cancelled' ;;
      ' bulk cancel|--state') _penstock_offer '=scheduled available running retryable' ;;
      ' task list|--state') _penstock_offer '=scheduled available running retryable completed cancelled dead' ;;
      ' bulk retry|--state') _penstock_offer '=scheduled retryable dead' ;;
      ' queue create|--durability' | ' queue update|--durability') _penstock_offer '=sync relaxed' ;;
      *'|-o' | *'|--output') _penstock_offer '=table json jsonl yaml name' ;;
      ' enqueue|--keep-input' | ' task update|--keep-input' | ' queue create|--keep-input' | ' queue update|--keep-input' | ' schedule create|--keep-input' | ' schedule update|--keep-input') _penstock_offer '=yes no' ;;
      *'|--tls-ca' | *'|--tls-cert' | *'|--tls-key' | *'|--token-file' | ' enqueue|--file' | ' task update|--file' | ' task result|--out' | ' task payload|--out' | ' task checkpoint|--out' | ' schedule create|--file' | ' schedule update|--file' | ' access token create|--file' | ' access check|--file') _penstock_offer 'file' ;;
      ' task list|-q' | ' task list|--queue' | ' task update|--queue' | ' dead list|-q' | ' dead list|--queue' | ' dead redrive|-q' | ' dead redrive|--queue' | ' dead purge|-q' | ' dead purge|--queue' | ' bulk cancel|-q' | ' bulk cancel|--queue' | ' bulk retry|-q' | ' bulk retry|--queue' | ' bulk delete|-q' | ' bulk delete|--queue' | ' bulk rerun|-q' | ' bulk rerun|--queue' | ' schedule update|--queue' | ' throttle create|--queue' | ' throttle update|--queue' | ' audit|--queue' | ' bench enqueue|--queue' | ' bench drain|--queue' | ' bench both|--queue' | ' bench fill|--queue' | ' bench idle|--queue' | ' bench latency|--queue') _penstock_offer 'queue' ;;
      ' task list|--type' | ' queue watch|--type' | ' queue pause|--type' | ' queue resume|--type' | ' dead list|--type' | ' dead redrive|--type' | ' dead purge|--type' | ' bulk cancel|--type' | ' bulk retry|--type' | ' bulk delete|--type' | ' bulk rerun|--type' | ' schedule update|--type' | ' throttle create|--type' | ' throttle update|--type') _penstock_offer 'type' ;;
    esac
  else
    _penstock_offer "${arguments[argument]-$rest}"
  fi
}
complete -F _penstock penstock

# shellcheck shell=bash
# The machines of TestBackupUploadsOnMachines. It follows backup-storage.sh, and starts the three replicas
# of a generated directory. The folder machines/NAME stands in for a machine's files.

echo "slim-cp:x:0:" > group
mount --bind group /etc/group
export SLIM_CP_CONTEXT=admin SLIM_CP_CONTEXTS_FILE=$PWD/operators/admin/contexts.yaml
declare -A pids

# files_of root@HOST prints the folder of that machine.
files_of() {
  local host=${1#root@}
  echo "machines/${host%%.*}"
}

ssh() {
  local words=("${@:2}")
  "${words[@]/#\//$(files_of "$1")/}"
}

scp() {
  local target=${!#}
  cp "${@:1:$#-1}" "$(files_of "${target%%:*}")${target#*:}"
}

# systemctl start|reload|kill acts on the replica of $machine, which gets that machine's folder and address.
systemctl() {
  local files=$PWD/machines/$machine
  sed -E "s#/(etc|run|var)/#$files&#g; s#0\.0\.0\.0:#127.0.0.1${machine#cp-}:#" "$files/etc/slim-cp/slim-cp.yaml" > "$files/next.yaml"
  mv "$files/next.yaml" "$files/slim-cp.yaml"
  case $1 in
  start)
    slim-cp serve --config "$files/slim-cp.yaml" >> "$machine.log" 2>&1 &
    pids[$machine]=$!
    disown
    ;;
  reload) kill -HUP "${pids[$machine]}" ;;
  kill)
    kill -KILL "${pids[$machine]}"
    await test ! -e "/proc/${pids[$machine]}"
    ;;
  esac
}

on_each_replica() {
  local machine
  for machine in cp-1 cp-2 cp-3; do "$@"; done
}

# use_key NAME writes a key of the storage into the workstation's two files.
use_key() {
  echo "$1_ID" > s3-id.secret
  echo "$1_SECRET" > s3-key.secret
}

add_group() { openssl rand -base64 32 | slim-cp group add "$1" --secret-file -; }

# status_has COUNT TEXT succeeds if so many lines of "cluster status" have the text.
status_has() {
  local status
  status=$(slim-cp cluster status 2>&1) && echo "$status" && [[ $(grep -c "$2" <<< "$status") == "$1" ]]
}

# newest_has TEXT checks what "snapshot inspect" says of the bucket's newest state.
newest_has() { prints "$1" slim-cp snapshot inspect s3://my-bucket/prod; }

start_new_machines() {
  for name in cp-1 cp-2 cp-3; do
    mkdir -p machines/$name/etc/slim-cp
    scp replicas/$name/* root@$name.example.org:/etc/slim-cp/
  done
  on_each_replica systemctl start
}

start_new_machines
slim-cp cluster status --wait --expect-replicas 3
add_group berlin
use_key FIRST

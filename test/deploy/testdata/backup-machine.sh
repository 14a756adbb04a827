# shellcheck shell=bash
# The machine of the tests in backup_test.go. It follows backup-storage.sh, and starts a replica in a generated directory.

cat > replica.yaml <<'EOF'
northbound:
  - endpoint: "127.0.0.1:50051"
    tls:
      source: {type: file, cert: replicas/pods/server.pem, key: replicas/pods/server.key}
      client_ca: {type: file, path: operator-ca.pem}
  - {endpoint: "127.0.0.1:50055", tls: {insecure: true}}
southbound: {endpoint: "127.0.0.1:50052", tls: {insecure: true}}
cluster: {name: cp-1, data_dir: var/lib/slim-cp, endpoint: "127.0.0.1:50053", insecure: true, snapshots: {interval: 1s}}
encryption: {keys: ["${file:key-1}"]}
topology: {registration_auth: {type: shared_secret}}
EOF
slim-cp serve --config replica.yaml > replica.log 2>&1 &
replica=$!

# newest_snapshot_has TEXT checks what "snapshot inspect" says of the last scheduled snapshot.
newest_snapshot_has() {
  local files=(var/lib/slim-cp/saved/*.snapshot)
  [[ $(slim-cp snapshot inspect "${files[-1]}") == *"$1"* ]]
}

lose_replica() {
  kill -9 "$replica"
  rm -r var/lib/slim-cp
}

# Only the second snapshot has a secret, so a restore of an older file shows.
await slim-cp cluster init --server 127.0.0.1:50055
await newest_snapshot_has "secrets: 0"
openssl rand -base64 32 | slim-cp group add berlin --secret-file - --server 127.0.0.1:50055
await newest_snapshot_has "secrets: 1"

# damage_snapshots spoils the replica's files, as a failing disk would.
damage_snapshots() {
  local file
  for file in var/lib/slim-cp/saved/*.snapshot; do echo damaged >> "$file"; done
}

# Objects of others have later names than any snapshot.
echo other > other
for name in vault/zz-raft.snap manual/state.snapshot; do
  rclone copyto --config .config/rclone/slim-cp.conf other "backup:$name"
done

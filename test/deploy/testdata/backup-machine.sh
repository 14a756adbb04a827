# shellcheck shell=bash
# The machine of the tests in backup_test.go, which has a network and mounts of its own.
# It starts an S3 server and a replica, in a generated directory.

echo "127.0.0.1 localhost s3.example.org slim-control.slim.svc" > hosts
mount --bind hosts /etc/hosts

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout s3.key -out s3.pem \
  -subj /CN=s3.example.org -addext subjectAltName=DNS:s3.example.org
unset "${!AWS_@}"
export SSL_CERT_FILE=$PWD/s3.pem
cat > s3.json <<'EOF'
{"identities": [
  {"name": "owner", "credentials": [{"accessKey": "owner", "secretKey": "owner"}], "actions": ["Admin"]},
  {"name": "backup", "credentials": [{"accessKey": "KEY_ID", "secretKey": "SECRET_KEY"}], "actions": ["List", "Read", "Write"]}
]}
EOF
mkdir s3
weed server -dir s3 -ip 127.0.0.1 -master.peers none -master.volumeSizeLimitMB 8 -volume.max 20 -filer.localSocket filer.sock \
  -s3 -s3.config s3.json -s3.port.https 443 -s3.cert.file s3.pem -s3.key.file s3.key -s3.localSocket s3.sock > s3.log 2>&1 &
disown # It ends with the namespace.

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

# await COMMAND... repeats the command until it succeeds, for two minutes at most.
await() {
  local deadline=$((SECONDS + 120))
  until "$@" > await.log 2>&1; do
    ((SECONDS < deadline))
    sleep 0.5
  done
}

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
await rclone mkdir --low-level-retries 1 --retries 1 \
  ":s3,provider=Other,endpoint='https://s3.example.org',access_key_id=owner,secret_access_key=owner:my-bucket"

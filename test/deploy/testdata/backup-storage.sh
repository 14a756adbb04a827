# shellcheck shell=bash
# The first part of the backup tests, on a machine that has a network and mounts of its own.
# It starts an S3 server with the bucket my-bucket.

cat > hosts <<'EOF'
127.0.0.1 localhost s3.example.org slim-control.slim.svc slim-control-0.slim-control-replicas.slim.svc
127.0.0.11 cp-1.example.org
127.0.0.12 cp-2.example.org
127.0.0.13 cp-3.example.org
EOF
mount --bind hosts /etc/hosts

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout s3.key -out s3.pem \
  -subj /CN=s3.example.org -addext subjectAltName=DNS:s3.example.org
unset "${!AWS_@}"
export SSL_CERT_FILE=$PWD/s3.pem
cat > s3.json <<'EOF'
{"identities": [
  {"name": "owner", "credentials": [{"accessKey": "owner", "secretKey": "owner"}], "actions": ["Admin"]},
  {"name": "rclone", "credentials": [{"accessKey": "KEY_ID", "secretKey": "SECRET_KEY"}], "actions": ["List", "Read", "Write"]},
  {"name": "reader", "credentials": [{"accessKey": "READER_ID", "secretKey": "READER_SECRET"}], "actions": ["List", "Read"]},
  {"name": "first", "credentials": [{"accessKey": "FIRST_ID", "secretKey": "FIRST_SECRET"}], "actions": ["Write"]},
  {"name": "second", "credentials": [{"accessKey": "SECOND_ID", "secretKey": "SECOND_SECRET"}], "actions": ["Write"]}
]}
EOF
mkdir s3
weed server -dir s3 -ip 127.0.0.1 -master.peers none -master.volumeSizeLimitMB 8 -volume.max 20 -filer.localSocket filer.sock \
  -s3 -s3.config s3.json -s3.port.https 443 -s3.cert.file s3.pem -s3.key.file s3.key -s3.localSocket s3.sock > s3.log 2>&1 &
# shellcheck disable=SC2034 # The tests suspend it.
storage=$!
disown # It ends with the namespace.

# await COMMAND... repeats the command until it succeeds, for two minutes at most.
await() {
  local deadline=$((SECONDS + 120))
  until "$@" > await.log 2>&1; do
    ((SECONDS < deadline)) || { echo "in vain: $*"; return 1; }
    sleep 0.5
  done
}

# prints TEXT COMMAND... succeeds if the command does, and prints the text. It leaves the output in $output.
prints() {
  output=$("${@:2}" 2>&1) && [[ $output == *"$1"* ]] && return
  echo "no success with \"$1\" in: $output"
  return 1
}

# refuses TEXT COMMAND... is the same for a command that must fail.
refuses() {
  ! output=$("${@:2}" 2>&1) && [[ $output == *"$1"* ]] && return
  echo "no failure with \"$1\" in: $output"
  return 1
}

owner=":s3,provider=Other,endpoint='https://s3.example.org',access_key_id=owner,secret_access_key=owner"
await rclone mkdir --low-level-retries 1 --retries 1 "$owner:my-bucket"

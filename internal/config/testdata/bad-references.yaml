enforce_node_connection:
  backoff: "${env:PLANE_UNSET}"
  timeout: "${vault:x}"
  keepalive: {timeout: "${file:testdata/no-such-file}"}
anything: ["${file:}", "${env:X", "${PLANE_DIR}"]
# error: 2: enforce_node_connection.backoff: reference "${env:PLANE_UNSET}": the environment variable is not set
# error: 3: enforce_node_connection.timeout: reference "${vault:x}": accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${
# error: 4: enforce_node_connection.keepalive.timeout: reference "${file:testdata/no-such-file}": open testdata/no-such-file: no such file or directory
# error: 5: anything[0]: reference "${file:}": accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${
# error: 5: anything[1]: a reference without its }: accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${
# error: 5: anything[2]: reference "${PLANE_DIR}": accepted: ${env:NAME}, ${file:PATH}, or $${ for a literal ${

# Name this file in SLIM_CP_CONTEXTS_FILE. Its folder can be moved as a whole.
current_context: "{{.Name}}"
contexts:
  "{{.Name}}":
    server: "{{.Servers}}"
    tls: {ca_file: ca.pem, cert_file: operator.pem, key_file: operator.key}

nodes:
  - auth: NONE
    connections:
      - auth_method: NONE
        endpoint: 0.0.0.0:46357
        external_endpoint: alpha.example:46357
        tls_required: true
      - auth_method: NONE
        endpoint: 0.0.0.0:1
        external_endpoint: never-shown:1
        tls_required: false
    cut_off_since_unix_nanos: 0
    domain: alpha
    duplicate: false
    id: alpha/gateway-1
    marks: []
    mtls: false
    sidecar_version: ""
    state: CONNECTED
    status: CONNECTED
  - auth: NONE
    connections:
      - auth_method: NONE
        endpoint: 0.0.0.0:46357
        tls_required: false
    cut_off_since_unix_nanos: 0
    domain: beta
    duplicate: false
    id: beta/b
    marks: []
    mtls: false
    sidecar_version: ""
    state: DISCONNECTED
    status: NOT_CONNECTED
  - auth: NONE
    connections:
      - auth_method: NONE
        endpoint: 10.0.0.9:1
        external_endpoint: ""
        tls_required: false
    cut_off_since_unix_nanos: 0
    domain: ""
    duplicate: false
    id: empty-endpoint
    marks: []
    mtls: false
    sidecar_version: ""
    state: UNKNOWN
    status: UNSPECIFIED
  - auth: ""
    connections: []
    cut_off_since_unix_nanos: 0
    domain: naïve
    duplicate: false
    id: naïve/n
    marks: []
    mtls: false
    sidecar_version: ""
    state: UNKNOWN
    status: UNSPECIFIED

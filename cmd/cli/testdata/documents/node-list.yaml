nodes:
  - connections:
      - auth_method: NONE
        endpoint: 0.0.0.0:46357
        external_endpoint: alpha.example:46357
        tls_required: true
      - auth_method: NONE
        endpoint: 0.0.0.0:1
        external_endpoint: never-shown:1
        tls_required: false
    domain: alpha
    id: alpha/gateway-1
    status: CONNECTED
  - connections:
      - auth_method: NONE
        endpoint: 0.0.0.0:46357
        tls_required: false
    domain: beta
    id: beta/b
    status: NOT_CONNECTED
  - connections:
      - auth_method: NONE
        endpoint: 10.0.0.9:1
        external_endpoint: ""
        tls_required: false
    domain: ""
    id: empty-endpoint
    status: UNSPECIFIED
  - connections: []
    domain: naïve
    id: naïve/n
    status: UNSPECIFIED

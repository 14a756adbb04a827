topology:
  registration_auth:
    type: shared_secret
    secrets:
      platform: "the-secret-of-the-platform-group-0001"
      tenant-a: "the-secret-of-the-first-tenant-00000"
  segments:
    - name: tenant-$domain
      links:
        - domain: platform
          neighbors: [$domain]

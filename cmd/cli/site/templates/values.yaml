# Values for upstream's node chart, v2.2.0.
slim:
  image: {tag: {{.NodeVersion}}} # The chart's default is a 2.x.
  service:
    control: [] # The chart's controller server takes commands from anybody.
    data: # This port has no authentication, so do not expose the chart's Service.
      - {name: applications, port: {{port .Listen}}}
  extraVolumes: [{name: site, secret: {secretName: slim-site, defaultMode: 0440}}]
  extraVolumeMounts: [{name: site, mountPath: {{.NodeDir}}, readOnly: true}]
  config:
    tracing: {log_level: info}
    {{indent .NodeFile}}
# Through this group the node reads its files.
podSecurityContext: {fsGroup: 65532}

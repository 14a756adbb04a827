# "slim-cp group join" writes these values for the chart slim-site. Put your own into own-values.yaml.
group: {{quote .Group}}
node:
  listen: {{quote .Listen}}
sidecar:
  image: {{quote .Image}}
links:
  trustSystemCAs: {{.TrustsSystemCAs}}
{{- if .External}}
  externalEndpoint: {{quote .External}}
  port: {{.LinkPort}}
{{- if .LinkListen}}
  nodeListen: {{quote .LinkListen}}
{{- else}}
  certificateSecret: slim-site
{{- end}}
  service: {type: {{if .PublishesLinks}}LoadBalancer{{else}}ClusterIP{{end}}}
{{- end}}
# The pods read these parts of the Secrets only at their start, so a change rolls them.
podAnnotations:
  checksum/settings: {{quote .SettingsSum}}

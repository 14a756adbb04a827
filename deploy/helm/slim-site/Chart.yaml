apiVersion: v2
name: slim-site
description: The nodes of a SLIM site, each with the sidecar of slim-cp
type: application
version: 0.11.0
appVersion: "0.11.0"
kubeVersion: ">=1.29.0-0"
home: https://github.com/slim-cp/slim-cp

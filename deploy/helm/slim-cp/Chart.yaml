apiVersion: v2
name: slim-cp
description: A highly available control plane for SLIM
type: application
version: 0.11.0
appVersion: "0.11.0"
home: https://github.com/slim-cp/slim-cp

apiVersion: v2
name: penstock
description: A durable, distributed task queue for background jobs
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.27.0-0"

apiVersion: v2
name: dekuper
description: A Dekuper node, which rents out this cluster's GPUs by the second.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"

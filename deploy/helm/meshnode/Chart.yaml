apiVersion: v2
name: meshnode
description: Nodes of meshsync, a peer-to-peer replicated key-value store
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"

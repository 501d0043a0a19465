apiVersion: v2
name: redis-raft
description: A strongly consistent Redis cluster that forms itself
type: application
version: 0.16.0
appVersion: 0.16.0

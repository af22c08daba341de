apiVersion: v2
name: quorate
description: A replicated, clustered log
type: application
version: 0.1.2
appVersion: 0.1.2
kubeVersion: ">=1.27.0-0"

apiVersion: v2
name: klamm
description: A broker that speaks Apache Kafka's wire protocol, as one, three or five nodes
type: application
version: 0.4.0
appVersion: 0.4.0
# For the label with the index of a pod.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, broker]

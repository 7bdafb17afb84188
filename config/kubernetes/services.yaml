# The bootstrap address of clients: klamm:9092.
apiVersion: v1
kind: Service
metadata:
  name: klamm
spec:
  selector: { app.kubernetes.io/name: klamm }
  ports:
    - { name: clients, port: 9092 }
---
# A name for each node. The controllers need these names before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: klamm-nodes
  labels: { app.kubernetes.io/name: klamm }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: klamm }
  ports:
    - { name: clients, port: 9092 }
    - { name: controller, port: 9093 }
    - { name: admin, port: 9644 }

# The quorum and `min.insync.replicas=2` need two nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: klamm
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: klamm }
---
# Anyone who reaches the port of a controller can control the cluster, so only the nodes may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: klamm
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: klamm }
  ingress:
    - ports: [{ port: 9092 }, { port: 9644 }]
    - ports: [{ port: 9093 }]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: klamm }

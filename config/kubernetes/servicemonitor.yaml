# For the Prometheus operator. The label makes the job `klamm`, as the rules in docs/alerts.yml expect.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: klamm
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app.kubernetes.io/name: klamm }
  endpoints:
    - { port: admin, interval: 15s }

# Lets the Prometheus Operator collect /metrics from the pods of kubernetes.yaml, with the secret of readers.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: chinwag
  labels: {app: chinwag}
spec:
  selector:
    matchLabels: {app: chinwag}
  podMetricsEndpoints:
    - port: http
      authorization:
        credentials: {name: chinwag, key: readers}

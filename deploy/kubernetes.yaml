# Three nodes that find each other by DNS. Make the secrets of the nodes and of Prometheus first:
#
#     chinwag keys generate secret && chinwag keys generate readers
#     kubectl create secret generic chinwag --from-file=secret --from-file=readers
#     kubectl apply -f kubernetes.yaml
#
# With the Prometheus Operator, also apply podmonitor.yaml. docs/secrets.md says how to change the secret.
apiVersion: v1
kind: Service
metadata:
  name: chinwag
  labels: {app: chinwag}
spec:
  # The name resolves to the addresses of all pods. Pods that are not ready are among them, because they join through each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: chinwag}
  ports:
    # A mesh would route a port named http by the header Host, and refuse the addresses of pods.
    - {name: http, port: 8080, appProtocol: tcp}
---
apiVersion: v1
kind: Service
metadata:
  name: chinwag-ready
  labels: {app: chinwag}
spec:
  # Clients call this name. It leads only to pods that are ready, and so to none that starts or drains.
  selector: {app: chinwag}
  # Commands and Rust clients need no affinity. A client that signs its requests does, because its session belongs to one node.
  sessionAffinity: ClientIP
  ports:
    # Istio forbids two protocols for one port of a pod.
    - {name: http, port: 8080, appProtocol: tcp}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chinwag
  labels: {app: chinwag}
spec:
  serviceName: chinwag
  replicas: 3
  # The first start is faster so. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: chinwag}
  template:
    metadata:
      labels: {app: chinwag}
    spec:
      # SIGTERM drains the node, which takes 10 s at the most after the delay, or five minutes while the keys of a program move.
      terminationGracePeriodSeconds: 325
      automountServiceAccountToken: false
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: chinwag}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: chinwag
          image: chinwag:0.2.0
          args:
            - "--ip=::"
            - --advertise=$(POD_NAME).chinwag:8080
            - --join=chinwag:8080
            # More than half of the replicas. A name server can hide the first pods from each other, and each would be ready alone.
            - --min-members=2
            # the names of the Services
            - --allow-host=chinwag-ready,chinwag-ready.$(NAMESPACE),chinwag-ready.$(NAMESPACE).svc,chinwag-ready.$(NAMESPACE).svc.cluster.local
            - --allow-host=chinwag,chinwag.$(NAMESPACE),chinwag.$(NAMESPACE).svc,chinwag.$(NAMESPACE).svc.cluster.local
            - --allow-host=$(POD_NAME).chinwag.$(NAMESPACE).svc,$(POD_NAME).chinwag.$(NAMESPACE).svc.cluster.local
            # the kubelet has no client certificate, so its probes work on this port also if you add TLS
            - --health-port=8081
            # three failed probes for readiness take 6 s, and the proxies need a moment more
            - --drain-delay=8s
            - --group=town
            - --secret-file=/run/secrets/chinwag/secret
            - --reader-secret-file=/run/secrets/chinwag/readers
            - --data-dir=/data
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # Kubernetes 1.35 copies this label from the machine to the pod. Without the label, the node has no zone.
            - name: CHINWAG_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
          ports:
            - {name: http, containerPort: 8080}
            - {name: health, containerPort: 8081}
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            # the node reads this limit, and fits its own bounds into it
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /run/secrets/chinwag, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: chinwag, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # the state file takes up to about five times the shared values, of which a group has at most 64 MiB
          requests: {storage: 1Gi}
---
# Keeps maintenance of the machines from stopping two nodes at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chinwag
  labels: {app: chinwag}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: chinwag}

# Three bridges on an etcd cluster that is reached as etcd:2379 in their namespace. They are stateless, so they are a
# Deployment; clients connect to zookeeper:2181. docs/kubernetes.md says how to build the image.
#
#   kubectl create secret generic zkbridge-etcd --from-literal=user=zkbridge --from-literal=password=…
#   kubectl apply -f docker/kubernetes/bridges.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: zkbridge
  labels: {app.kubernetes.io/name: zkbridge}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: zkbridge}
  template:
    metadata:
      labels: {app.kubernetes.io/name: zkbridge}
    spec:
      # Long enough to answer requests in flight.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      # Otherwise a Service called "zoo" would set ZOO_PORT, which this image reads.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: zkbridge}
      containers:
        - name: zkbridge
          image: zkbridge/zkbridge:latest
          imagePullPolicy: IfNotPresent
          env:
            - {name: ZKBRIDGE_ETCD_ENDPOINTS, value: "etcd:2379"}
            # Behind a Service, many clients share one address.
            - {name: ZOO_MAX_CLIENT_CNXNS, value: "0"}
            - {name: ZKBRIDGE_METRICS_ADDR, value: "0.0.0.0:7000"}
            - name: ZKBRIDGE_ETCD_USER
              valueFrom:
                secretKeyRef: {name: zkbridge-etcd, key: user, optional: true}
            - name: ZKBRIDGE_ETCD_PASSWORD
              valueFrom:
                secretKeyRef: {name: zkbridge-etcd, key: password, optional: true}
          ports:
            - {name: client, containerPort: 2181}
            - {name: metrics, containerPort: 7000}
          # This probe passes while etcd is down, because a restart would only reload the tree.
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scratch, mountPath: /data}
      volumes:
        - name: scratch
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
spec:
  selector: {app.kubernetes.io/name: zkbridge}
  ports:
    - {name: client, port: 2181, targetPort: client}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zkbridge
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: zkbridge}

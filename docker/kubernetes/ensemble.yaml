# An ensemble of three servers that keep the tree on volumes of their own. Clients connect to zookeeper:2181.
# docs/kubernetes.md says how to build the image, and what to do when a volume is lost.
#
#   kubectl apply -f docker/kubernetes/ensemble.yaml
#   kubectl rollout status statefulset/zookeeper
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zookeeper
  labels: {app.kubernetes.io/name: zookeeper}
spec:
  replicas: 3
  serviceName: zookeeper-members
  # The pods are zookeeper-1 to zookeeper-3, matching the server ids.
  ordinals: {start: 1}
  # The pods start together, because none is ready until two are running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: zookeeper}
  template:
    metadata:
      labels: {app.kubernetes.io/name: zookeeper}
    spec:
      # Long enough to answer requests in flight, transfer leadership and sync. No preStop hook is needed: clients that
      # find the port closed retry.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      # Otherwise a Service called "zoo" would set ZOO_PORT, which this image reads.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          # With three or more machines use DoNotSchedule, because two servers on one machine fail together.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: zookeeper}
      containers:
        - name: zookeeper
          image: zkbridge/zkbridge:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: ZOO_MY_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: ZOO_SERVERS
              value: >-
                server.1=zookeeper-1.zookeeper-members:2888:3888;2181
                server.2=zookeeper-2.zookeeper-members:2888:3888;2181
                server.3=zookeeper-3.zookeeper-members:2888:3888;2181
            # A new pod has a new address, to which its DNS name may not resolve yet.
            - {name: ZOO_CFG_EXTRA, value: "quorumListenOnAllIPs=true"}
            # Behind a Service, many clients share one address.
            - {name: ZOO_MAX_CLIENT_CNXNS, value: "0"}
            - {name: ZKBRIDGE_METRICS_ADDR, value: "0.0.0.0:7000"}
            # Only for etcdctl through `kubectl port-forward`, to manage members and take backups.
            - {name: ZKBRIDGE_ETCD_ADDR, value: "127.0.0.1:2379"}
          ports:
            - {name: client, containerPort: 2181}
            - {name: peers, containerPort: 2888}
            - {name: metrics, containerPort: 7000}
          # A large store takes a while to open.
          startupProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 5
            failureThreshold: 120
          # This probe passes without a quorum, because a restart would not restore it.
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
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
# Gives each server a DNS name, so that they find each other before any is ready.
apiVersion: v1
kind: Service
metadata:
  name: zookeeper-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: zookeeper}
  ports:
    - {name: peers, port: 2888, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
spec:
  selector: {app.kubernetes.io/name: zookeeper}
  ports:
    - {name: client, port: 2181, targetPort: client}
---
# Two of three are the majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zookeeper
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: zookeeper}
---
# Access to the peer port allows writing to the tree, so only the servers get it. This has no effect if the cluster's
# network does not enforce policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zookeeper
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zookeeper}
  ingress:
    - ports: [{port: client}, {port: metrics}]
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: zookeeper}

# Recorded from CloudNativePG 1.30.0: the primary's pod was deleted, and its successor has not been promoted yet.
# Fields that Outlast does not read were removed, and the registry was renamed.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: orders}
spec:
  instances: 3
  imageName: registry.example.com/postgresql:18.4-system-trixie
  bootstrap:
    initdb: {database: app, encoding: UTF8, localeCType: C, localeCollate: C, owner: app}
  enablePDB: true
  enableSuperuserAccess: false
  failoverDelay: 0
  smartShutdownTimeout: 0
  stopDelay: 1800
  switchoverDelay: 3600
  minSyncReplicas: 0
  maxSyncReplicas: 0
  probes:
    liveness: {isolationCheck: {connectionTimeout: 1000, enabled: true, requestTimeout: 1000}}
  storage: {resizeInUseVolumes: true, size: 1Gi}
  postgresql: {parameters: {wal_receiver_timeout: 5s, wal_sender_timeout: 5s}}
status:
  phase: Failing over
  phaseReason: Failing over from orders-1 to orders-2
  currentPrimary: orders-1
  targetPrimary: orders-2
  targetPrimaryTimestamp: '2026-12-31T01:58:14.151614Z'
  instances: 3
  instanceNames: [orders-1, orders-2, orders-3]
  readyInstances: 2
  instancesStatus: {healthy: [orders-2, orders-3]}
  systemID: '7725274758717866004'
  timelineID: 8
  readService: orders-r
  writeService: orders-rw
  conditions:
  - lastTransitionTime: '2026-12-31T01:31:30Z'
    message: Cluster has been bootstrapped
    reason: BootstrapCompleted
    status: 'True'
    type: Initialized
  - lastTransitionTime: '2026-12-31T01:31:45Z'
    message: A single, unique system ID was found across reporting instances.
    reason: Unique
    status: 'True'
    type: ConsistentSystemID
  - lastTransitionTime: '2026-12-31T01:58:07Z'
    message: Cluster Is Not Ready
    reason: ClusterIsNotReady
    status: 'False'
    type: Ready
  - lastTransitionTime: '2026-12-31T01:48:28Z'
    message: Continuous archiving is working
    reason: ContinuousArchivingSuccess
    status: 'True'
    type: ContinuousArchiving
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-2
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-2
    cnpg.io/instanceRole: replica
    cnpg.io/podRole: instance
    role: replica
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  nodeName: node-2
  terminationGracePeriodSeconds: 1800
  containers:
  - name: postgres
    image: registry.example.com/postgresql:18.4-system-trixie
    ports:
    - {name: postgresql, containerPort: 5432, protocol: TCP}
    - {name: metrics, containerPort: 9187, protocol: TCP}
    - {name: status, containerPort: 8000, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-2}}]
status: {phase: Running, podIP: 10.244.2.12, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-3
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-3
    cnpg.io/instanceRole: replica
    cnpg.io/podRole: instance
    role: replica
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  nodeName: node-1
  terminationGracePeriodSeconds: 1800
  containers:
  - name: postgres
    image: registry.example.com/postgresql:18.4-system-trixie
    ports:
    - {name: postgresql, containerPort: 5432, protocol: TCP}
    - {name: metrics, containerPort: 9187, protocol: TCP}
    - {name: status, containerPort: 8000, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-3}}]
status: {phase: Running, podIP: 10.244.1.4, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Service
metadata:
  name: orders-r
  labels: {app.kubernetes.io/managed-by: cloudnative-pg, cnpg.io/cluster: orders}
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  ports: [{name: postgres, protocol: TCP, port: 5432, targetPort: 5432}]
  selector: {cnpg.io/cluster: orders, cnpg.io/podRole: instance}
---
apiVersion: v1
kind: Service
metadata:
  name: orders-ro
  labels: {app.kubernetes.io/managed-by: cloudnative-pg, cnpg.io/cluster: orders}
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  ports: [{name: postgres, protocol: TCP, port: 5432, targetPort: 5432}]
  selector: {cnpg.io/cluster: orders, cnpg.io/instanceRole: replica}
---
apiVersion: v1
kind: Service
metadata:
  name: orders-rw
  labels: {app.kubernetes.io/managed-by: cloudnative-pg, cnpg.io/cluster: orders}
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  ports: [{name: postgres, protocol: TCP, port: 5432, targetPort: 5432}]
  selector: {cnpg.io/cluster: orders, cnpg.io/instanceRole: primary}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
  labels: {app.kubernetes.io/managed-by: cloudnative-pg, cnpg.io/cluster: orders}
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  minAvailable: 1
  selector: {matchLabels: {cnpg.io/cluster: orders, cnpg.io/instanceRole: replica}}
status:
  observedGeneration: 1
  currentHealthy: 2
  desiredHealthy: 1
  disruptionsAllowed: 1
  expectedPods: 2
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders-primary
  labels: {app.kubernetes.io/managed-by: cloudnative-pg, cnpg.io/cluster: orders}
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: 85d33dbf-77d6-44c1-9206-b5f71300252e
    controller: true
spec:
  minAvailable: 1
  selector: {matchLabels: {cnpg.io/cluster: orders, cnpg.io/instanceRole: primary}}
status:
  observedGeneration: 1
  currentHealthy: 0
  desiredHealthy: 1
  disruptionsAllowed: 0
  expectedPods: 1

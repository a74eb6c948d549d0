# Recorded from CloudNativePG 1.30.0: a healthy cluster with the default settings, and a Pooler.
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
  smartShutdownTimeout: 180
  stopDelay: 1800
  switchoverDelay: 3600
  minSyncReplicas: 0
  maxSyncReplicas: 0
  probes:
    liveness: {isolationCheck: {connectionTimeout: 1000, enabled: true, requestTimeout: 1000}}
  storage: {resizeInUseVolumes: true, size: 1Gi}
  postgresql: {parameters: {wal_receiver_timeout: 5s, wal_sender_timeout: 5s}}
status:
  phase: Cluster in healthy state
  currentPrimary: orders-2
  targetPrimary: orders-2
  targetPrimaryTimestamp: '2026-12-31T01:42:12.408863Z'
  instances: 3
  instanceNames: [orders-1, orders-2, orders-3]
  readyInstances: 3
  instancesStatus: {healthy: [orders-1, orders-2, orders-3]}
  systemID: '7725274758717866004'
  timelineID: 6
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
  - lastTransitionTime: '2026-12-31T01:43:29Z'
    message: Cluster is Ready
    reason: ClusterIsReady
    status: 'True'
    type: Ready
  - lastTransitionTime: '2026-12-31T01:42:32Z'
    message: Continuous archiving is working
    reason: ContinuousArchivingSuccess
    status: 'True'
    type: ContinuousArchiving
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-1
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-1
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
  nodeName: node-3
  terminationGracePeriodSeconds: 1800
  containers:
  - name: postgres
    image: registry.example.com/postgresql:18.4-system-trixie
    ports:
    - {containerPort: 5432, name: postgresql, protocol: TCP}
    - {containerPort: 9187, name: metrics, protocol: TCP}
    - {containerPort: 8000, name: status, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-1}}]
status: {phase: Running, podIP: 10.244.3.3, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-2
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-2
    cnpg.io/instanceRole: primary
    cnpg.io/podRole: instance
    role: primary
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
    - {containerPort: 5432, name: postgresql, protocol: TCP}
    - {containerPort: 9187, name: metrics, protocol: TCP}
    - {containerPort: 8000, name: status, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-2}}]
status: {phase: Running, podIP: 10.244.2.8, conditions: [{type: Ready, status: 'True'}]}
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
    - {containerPort: 5432, name: postgresql, protocol: TCP}
    - {containerPort: 9187, name: metrics, protocol: TCP}
    - {containerPort: 8000, name: status, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-3}}]
status: {phase: Running, podIP: 10.244.1.4, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-pooler-8cf65444b-rml2n
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/podRole: pooler
    cnpg.io/poolerName: orders-pooler
    pod-template-hash: 8cf65444b
  ownerReferences:
  - apiVersion: apps/v1
    kind: ReplicaSet
    name: orders-pooler-8cf65444b
    uid: bbdda3b5-8912-401b-b122-eb0739d1e67c
    controller: true
spec:
  nodeName: node-2
  terminationGracePeriodSeconds: 30
  containers:
  - name: pgbouncer
    image: registry.example.com/pgbouncer:1.25.1
    ports:
    - {containerPort: 5432, name: pgbouncer, protocol: TCP}
    - {containerPort: 9127, name: metrics, protocol: TCP}
status: {phase: Running, podIP: 10.244.2.10, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Service
metadata:
  name: orders-pooler
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    cnpg.io/cluster: orders
    cnpg.io/podRole: pooler
    cnpg.io/poolerName: orders-pooler
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Pooler
    name: orders-pooler
    uid: 4b95116d-bb48-4e5c-ab74-0748a6ffa27b
    controller: true
spec:
  ports: [{name: pgbouncer, port: 5432, protocol: TCP, targetPort: pgbouncer}]
  selector: {cnpg.io/poolerName: orders-pooler}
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
  ports: [{name: postgres, port: 5432, protocol: TCP, targetPort: 5432}]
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
  ports: [{name: postgres, port: 5432, protocol: TCP, targetPort: 5432}]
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
  ports: [{name: postgres, port: 5432, protocol: TCP, targetPort: 5432}]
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
  currentHealthy: 1
  desiredHealthy: 1
  disruptionsAllowed: 0
  expectedPods: 1

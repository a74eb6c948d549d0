# Recorded from CloudNativePG 1.30.0: a job is cloning the third instance.
# Fields that Outlast does not read were removed, and the registry was renamed.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: orders}
spec:
  instances: 3
  imageName: registry.example.com/postgresql:18.4-minimal-trixie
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
  phase: Creating a new replica
  phaseReason: Creating replica orders-3-join
  currentPrimary: orders-1
  targetPrimary: orders-1
  targetPrimaryTimestamp: '2026-12-31T02:17:24.225094Z'
  instances: 3
  instanceNames: [orders-1, orders-2, orders-3]
  readyInstances: 2
  instancesStatus: {healthy: [orders-1, orders-2]}
  systemID: '7725286586925584403'
  timelineID: 1
  readService: orders-r
  writeService: orders-rw
  conditions:
  - lastTransitionTime: '2026-12-31T02:17:24Z'
    message: Cluster has been bootstrapped
    reason: BootstrapCompleted
    status: 'True'
    type: Initialized
  - lastTransitionTime: '2026-12-31T02:17:35Z'
    message: A single, unique system ID was found across reporting instances.
    reason: Unique
    status: 'True'
    type: ConsistentSystemID
  - lastTransitionTime: '2026-12-31T02:17:24Z'
    message: Cluster Is Not Ready
    reason: ClusterIsNotReady
    status: 'False'
    type: Ready
  - lastTransitionTime: '2026-12-31T02:17:35Z'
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
    cnpg.io/instanceRole: primary
    cnpg.io/podRole: instance
    role: primary
  ownerReferences:
  - apiVersion: postgresql.cnpg.io/v1
    kind: Cluster
    name: orders
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
    controller: true
spec:
  nodeName: node-3
  terminationGracePeriodSeconds: 1800
  containers:
  - name: postgres
    image: registry.example.com/postgresql:18.4-minimal-trixie
    ports:
    - {name: postgresql, containerPort: 5432, protocol: TCP}
    - {name: metrics, containerPort: 9187, protocol: TCP}
    - {name: status, containerPort: 8000, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-1}}]
status: {phase: Running, podIP: 10.244.3.23, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-1-initdb-hvhbr
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    batch.kubernetes.io/controller-uid: d9fa6ba2-4407-44eb-9c67-918e01672720
    batch.kubernetes.io/job-name: orders-1-initdb
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-1
    cnpg.io/jobRole: initdb
    controller-uid: d9fa6ba2-4407-44eb-9c67-918e01672720
    job-name: orders-1-initdb
  ownerReferences:
  - apiVersion: batch/v1
    kind: Job
    name: orders-1-initdb
    uid: d9fa6ba2-4407-44eb-9c67-918e01672720
    controller: true
spec:
  nodeName: node-3
  terminationGracePeriodSeconds: 30
  containers: [{name: initdb, image: registry.example.com/postgresql:18.4-minimal-trixie}]
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-1}}]
status: {phase: Succeeded, podIP: 10.244.3.22, conditions: [{type: Ready, status: 'False'}]}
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
    controller: true
spec:
  nodeName: node-1
  terminationGracePeriodSeconds: 1800
  containers:
  - name: postgres
    image: registry.example.com/postgresql:18.4-minimal-trixie
    ports:
    - {name: postgresql, containerPort: 5432, protocol: TCP}
    - {name: metrics, containerPort: 9187, protocol: TCP}
    - {name: status, containerPort: 8000, protocol: TCP}
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-2}}]
status: {phase: Running, podIP: 10.244.1.14, conditions: [{type: Ready, status: 'True'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-2-join-bgfmp
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    batch.kubernetes.io/controller-uid: a719bca7-a18f-4561-bd0d-29fcac70c718
    batch.kubernetes.io/job-name: orders-2-join
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-2
    cnpg.io/jobRole: join
    controller-uid: a719bca7-a18f-4561-bd0d-29fcac70c718
    job-name: orders-2-join
  ownerReferences:
  - apiVersion: batch/v1
    kind: Job
    name: orders-2-join
    uid: a719bca7-a18f-4561-bd0d-29fcac70c718
    controller: true
spec:
  nodeName: node-1
  terminationGracePeriodSeconds: 30
  containers: [{name: join, image: registry.example.com/postgresql:18.4-minimal-trixie}]
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-2}}]
status: {phase: Succeeded, podIP: 10.244.1.13, conditions: [{type: Ready, status: 'False'}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-3-join-4qv8x
  labels:
    app.kubernetes.io/managed-by: cloudnative-pg
    batch.kubernetes.io/controller-uid: c117e119-bbaf-4e28-8ce2-106e3325bb24
    batch.kubernetes.io/job-name: orders-3-join
    cnpg.io/cluster: orders
    cnpg.io/instanceName: orders-3
    cnpg.io/jobRole: join
    controller-uid: c117e119-bbaf-4e28-8ce2-106e3325bb24
    job-name: orders-3-join
  ownerReferences:
  - apiVersion: batch/v1
    kind: Job
    name: orders-3-join
    uid: c117e119-bbaf-4e28-8ce2-106e3325bb24
    controller: true
spec:
  nodeName: node-2
  terminationGracePeriodSeconds: 30
  containers: [{name: join, image: registry.example.com/postgresql:18.4-minimal-trixie}]
  volumes: [{name: pgdata, persistentVolumeClaim: {claimName: orders-3}}]
status: {phase: Running, podIP: 10.244.2.29, conditions: [{type: Ready, status: 'False'}]}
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
    controller: true
spec:
  minAvailable: 1
  selector: {matchLabels: {cnpg.io/cluster: orders, cnpg.io/instanceRole: replica}}
status:
  observedGeneration: 1
  currentHealthy: 1
  desiredHealthy: 1
  disruptionsAllowed: 0
  expectedPods: 1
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
    uid: feac725a-1d6f-449c-831a-037d5f24f5db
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

# Patroni with Kubernetes as its DCS, in Endpoints mode. database.py fills in the $${...} values.
apiVersion: v1
kind: ServiceAccount
metadata: {name: "${name}", namespace: "${namespace}"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "${name}", namespace: "${namespace}"}
rules:
  - {apiGroups: [""], resources: [endpoints], verbs: [get, list, watch, create, patch, update, delete, deletecollection]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, patch, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "${name}", namespace: "${namespace}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "${name}"}
subjects: [{kind: ServiceAccount, name: "${name}", namespace: "${namespace}"}]
---
# With this, Patroni finds the API server's own address and bypasses its Service.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "${namespace}-${name}", namespace: default}
rules: [{apiGroups: [""], resources: [endpoints], resourceNames: [kubernetes], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "${namespace}-${name}", namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "${namespace}-${name}"}
subjects: [{kind: ServiceAccount, name: "${name}", namespace: "${namespace}"}]
---
# The primary. It has no selector, because Patroni's leader writes the Endpoints.
apiVersion: v1
kind: Service
metadata: {name: "${name}", namespace: "${namespace}", labels: {application: patroni, cluster-name: "${name}"}}
spec:
  ports: [{name: postgresql, port: 5432}]
---
apiVersion: v1
kind: Service
metadata: {name: "${name}-repl", namespace: "${namespace}", labels: {application: patroni, cluster-name: "${name}"}}
spec:
  selector: {application: patroni, cluster-name: "${name}", role: replica}
  ports: [{name: postgresql, port: 5432}]
---
# Without a Service of the same name, Kubernetes deletes the Endpoints that hold Patroni's configuration.
apiVersion: v1
kind: Service
metadata: {name: "${name}-config", namespace: "${namespace}", labels: {application: patroni, cluster-name: "${name}"}}
spec: {clusterIP: None}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: "${name}-patroni", namespace: "${namespace}"}
data:
  patroni.yml: |
    bootstrap:
      dcs: ${dynamic_configuration}
      initdb: [data-checksums, no-sync, {encoding: UTF8}]
    postgresql:
      basebackup: {checkpoint: fast}
      pg_hba:
        - local all all trust
        - local replication all trust
        - host all all all scram-sha-256
        - host replication standby all scram-sha-256
      parameters:
        shared_buffers: 32MB
        ssl: "on"
        ssl_cert_file: /etc/tls/tls.crt
        ssl_key_file: /etc/tls/tls.key
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: "${name}", namespace: "${namespace}", labels: {application: patroni, cluster-name: "${name}"}}
spec:
  replicas: 3
  serviceName: "${name}"
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {application: patroni, cluster-name: "${name}"}
  template:
    metadata:
      labels: {application: patroni, cluster-name: "${name}"}
    spec:
      serviceAccountName: "${name}"
      securityContext: {fsGroup: 999}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {application: patroni, cluster-name: "${name}"}
      containers:
        - name: postgres
          image: "${image}"
          # Patroni becomes process 1. After a forced deletion the lock keeps the new pod off the old one's data.
          command: [flock, --no-fork, /home/postgres/pgdata/lock, patroni, /etc/patroni/patroni.yml]
          ports: [{name: postgresql, containerPort: 5432}, {name: patroni, containerPort: 8008}]
          readinessProbe:
            httpGet: {path: /readiness, port: 8008}
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - {name: pgdata, mountPath: /home/postgres/pgdata}
            - {name: configuration, mountPath: /etc/patroni}
            - {name: tls, mountPath: /etc/tls}
          env:
            - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PATRONI_SCOPE, value: "${name}"}
            - {name: PATRONI_KUBERNETES_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: PATRONI_KUBERNETES_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: PATRONI_KUBERNETES_LABELS, value: "{application: patroni, cluster-name: ${name}}"}
            - {name: PATRONI_KUBERNETES_USE_ENDPOINTS, value: "true"}
            - {name: PATRONI_KUBERNETES_BYPASS_API_SERVICE, value: "true"}
            - {name: PATRONI_KUBERNETES_PORTS, value: "[{name: postgresql, port: 5432}]"}
            - {name: PATRONI_POSTGRESQL_DATA_DIR, value: /home/postgres/pgdata/data}
            - {name: PATRONI_POSTGRESQL_PGPASS, value: /tmp/pgpass}
            - {name: PATRONI_POSTGRESQL_LISTEN, value: "0.0.0.0:5432"}
            - {name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$$(PATRONI_KUBERNETES_POD_IP):5432"}
            - {name: PATRONI_RESTAPI_LISTEN, value: "0.0.0.0:8008"}
            - {name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$$(PATRONI_KUBERNETES_POD_IP):8008"}
            - {name: PATRONI_SUPERUSER_USERNAME, value: postgres}
            - {name: PATRONI_SUPERUSER_PASSWORD, valueFrom: {secretKeyRef: {name: "${name}", key: superuser-password}}}
            - {name: PATRONI_REPLICATION_USERNAME, value: standby}
            - {name: PATRONI_REPLICATION_PASSWORD, valueFrom: {secretKeyRef: {name: "${name}", key: replication-password}}}
      volumes:
        - {name: configuration, configMap: {name: "${name}-patroni"}}
        - {name: tls, secret: {secretName: "${name}-tls", defaultMode: 0o640}}
  volumeClaimTemplates:
    - metadata: {name: pgdata}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: ""
        resources: {requests: {storage: 1Gi}}

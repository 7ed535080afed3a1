# Three nodes with stable names, TLS and users. README.md explains how to create the two required secrets.
apiVersion: v1
kind: Service
metadata:
  name: rqlite-nodes            # gives each pod a DNS name, such as rqlite-0.rqlite-nodes
  labels: {app: rqlite}
spec:
  clusterIP: None
  publishNotReadyAddresses: true      # they must find each other before they are ready
  selector: {app: rqlite}
  ports:
    - {name: http, port: 4001}
    - {name: raft, port: 4002}
---
apiVersion: v1
kind: Service
metadata:
  name: rqlite                  # for clients; any ready node accepts any request
  labels: {app: rqlite}
spec:
  selector: {app: rqlite}
  ports:
    - {name: http, port: 4001}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rqlite
spec:
  maxUnavailable: 1             # preserves the quorum
  selector:
    matchLabels: {app: rqlite}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rqlite
spec:
  serviceName: rqlite-nodes
  replicas: 3
  podManagementPolicy: Parallel       # the first start needs all three
  selector:
    matchLabels: {app: rqlite}
  template:
    metadata:
      labels: {app: rqlite}
    spec:
      terminationGracePeriodSeconds: 320      # seconds, unless queued writes are waiting
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: rqlite}
      containers:
        - name: rqlite
          image: rqlite:10.0.0
          args:
            - -write-timeout=30s
            - -http-adv-addr=$(POD).rqlite-nodes:4001
            - -raft-adv-addr=$(POD).rqlite-nodes:4002
            - -node-id=$(POD)
            - -bootstrap-expect=3
            - -disco-mode=dns
            - '-disco-config={"name":"rqlite-nodes"}'
            - -auth=/etc/rqlite/users/users.json
            - -join-as=nodes
            - -http-cert=/etc/rqlite/tls/node.pem
            - -http-key=/etc/rqlite/tls/node.key
            - -node-cert=/etc/rqlite/tls/node.pem
            - -node-key=/etc/rqlite/tls/node.key
            - -node-ca-cert=/etc/rqlite/tls/ca.pem
            - -node-verify-client
            - -node-verify-server-name=rqlite-nodes
            - -log-format=json
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: START_DELAY, value: "0"}   # DNS lookups are retried, so no delay is needed
          resources:                    # the node sizes its caches and requests by the memory limit
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          ports:
            - {name: http, containerPort: 4001}
            - {name: raft, containerPort: 4002}
          readinessProbe:               # fails until the node has its data and a leader
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
          # It succeeds as soon as the port is open, also during a recovery or the transfer of a snapshot, so no
          # startup probe is needed. A restart does not fix a missing leader.
          livenessProbe:
            httpGet: {path: "/readyz?noleader", port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /rqlite/file}
            - {name: tmp, mountPath: /var/tmp}      # for `rqlited history`
            - {name: users, mountPath: /etc/rqlite/users, readOnly: true}
            - {name: tls, mountPath: /etc/rqlite/tls, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: users
          secret: {secretName: rqlite-users, defaultMode: 0440}
        - name: tls
          secret: {secretName: rqlite-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

# Three members with mTLS for clients and a shared secret between peers.
# It needs the Secret "balsa", which docs/deployment.md describes.
#
# Members without data only join the others. To create a new, empty cluster:
#
#   kubectl create configmap balsa-first-start --from-literal=BALSA_INITIAL_CLUSTER_STATE=new
#   kubectl apply -f statefulset.yaml && kubectl rollout status statefulset/balsa
#   kubectl delete configmap balsa-first-start
apiVersion: v1
kind: Service
metadata:
  name: balsa
spec:
  clusterIP: None
  # Members must resolve each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: balsa
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# For clients: unlike the Service above, it lists only ready members.
apiVersion: v1
kind: Service
metadata:
  name: balsa-client
spec:
  selector:
    app.kubernetes.io/name: balsa
  ports:
    - { name: client, port: 2379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: balsa
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: balsa
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: balsa
spec:
  serviceName: balsa
  replicas: 3
  # The first member is not ready until a second one runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: balsa
  template:
    metadata:
      labels:
        app.kubernetes.io/name: balsa
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: balsa
      containers:
        - name: balsa
          image: balsa:0.12.0
          command:
            - balsad
            - --name=$(POD)
            - --data-dir=/var/lib/balsa/data
            - --require-volume
            - --initial-cluster=balsa-0=http://balsa-0.balsa:2380,balsa-1=http://balsa-1.balsa:2380,balsa-2=http://balsa-2.balsa:2380
            - --initial-cluster-token=$(NAMESPACE)
            - --listen-peer-urls=http://0.0.0.0:2380
            - --peer-secret-file=/run/balsa/peer-secret
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD).balsa.$(NAMESPACE).svc:2379
            - --cert-file=/run/balsa/tls.crt
            - --key-file=/run/balsa/tls.key
            - --trusted-ca-file=/run/balsa/ca.crt
            - --client-cert-auth
            - --heartbeat-interval=100ms
            - --election-timeout=1s
            # The kubelet has no client certificate. This port serves only probes and metrics.
            - --listen-metrics-urls=http://0.0.0.0:2381
          envFrom:
            - configMapRef: { name: balsa-first-start, optional: true }
          env:
            # The lowest precedence: BALSA_INITIAL_CLUSTER_STATE overrides it.
            - { name: ETCD_INITIAL_CLUSTER_STATE, value: existing }
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # A member that waits to join a cluster does not listen yet.
          startupProbe:
            httpGet: { path: /livez, port: 2381 }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: 2381 }
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet: { path: /readyz, port: 2381 }
            periodSeconds: 2
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/balsa }
            - { name: secrets, mountPath: /run/balsa, readOnly: true }
      volumes:
        - name: secrets
          secret:
            secretName: balsa
            defaultMode: 288 # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 16Gi }

# Three members in a StatefulSet, and any number of clients in a Deployment. Set the image in both.
# It needs the Secret "shop", with the key BALSA_SECRET.
#
# Members without data wait for the others. To create a new, empty shop:
#
#   kubectl create configmap shop-first-start --from-literal=JOIN=false
#   kubectl apply -f kubernetes.yaml && kubectl rollout status statefulset/shop
#   kubectl delete configmap shop-first-start
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
data:
  MEMBERS: '{"shop-0":"shop-0.shop-members:7000","shop-1":"shop-1.shop-members:7000","shop-2":"shop-2.shop-members:7000"}'
  # For balsactl in a pod.
  BALSA_ENDPOINTS: peer://shop-0.shop-members:7000,peer://shop-1.shop-members:7000,peer://shop-2.shop-members:7000
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: 3000 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  clusterIP: None
  # Members must resolve each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector: { app: shop, role: member }
  ports:
    - { name: peer, port: 7000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop-members
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop, role: member }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-members
  replicas: 3
  # At the first start, no member is ready until all three run. With this policy a rollout can begin while a member is down, so check first.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: shop, role: member }
  template:
    metadata:
      labels: { app: shop, role: member }
    spec:
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, fsGroup: 1000 }
      containers:
        - name: shop
          image: registry.example.com/shop:1
          envFrom:
            - configMapRef: { name: shop }
            - configMapRef: { name: shop-first-start, optional: true }
            - secretRef: { name: shop }
          readinessProbe:
            httpGet: { path: /ready, port: 3000 }
            periodSeconds: 2
          volumeMounts:
            - { name: data, mountPath: /app/data }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop, role: member }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 16Gi }
---
# MEMBERS does not list the names of these pods, so they are clients.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-web
spec:
  replicas: 3
  selector:
    matchLabels: { app: shop, role: client }
  template:
    metadata:
      labels: { app: shop, role: client }
    spec:
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, fsGroup: 1000 }
      containers:
        - name: shop
          image: registry.example.com/shop:1
          envFrom:
            - configMapRef: { name: shop }
            - secretRef: { name: shop }
          readinessProbe:
            httpGet: { path: /ready, port: 3000 }
            periodSeconds: 2

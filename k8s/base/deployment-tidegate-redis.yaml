apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate-redis
  namespace: tidegate
  labels:
    app.kubernetes.io/component: redis
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: redis
  template:
    metadata:
      labels:
        app.kubernetes.io/component: redis
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/part-of: tidegate
        app.kubernetes.io/version: 0.2.0
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - valkey-server
        - --save
        - ''
        - --appendonly
        - 'no'
        - --maxmemory-policy
        - noeviction
        - --protected-mode
        - 'no'
        - --requirepass
        - $(BUNDLED_REDIS_PASSWORD)
        env:
        - name: BUNDLED_REDIS_PASSWORD
          valueFrom:
            secretKeyRef:
              key: password
              name: tidegate-redis-password
        image: docker.io/valkey/valkey:8.1-alpine
        livenessProbe:
          periodSeconds: 10
          tcpSocket:
            port: redis
        name: redis
        ports:
        - containerPort: 6379
          name: redis
        readinessProbe:
          periodSeconds: 2
          tcpSocket:
            port: redis
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir: {}
        name: data

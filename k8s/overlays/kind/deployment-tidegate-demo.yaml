apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate-demo
  namespace: tidegate
  labels:
    app.kubernetes.io/component: demo
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: demo
  template:
    metadata:
      labels:
        app.kubernetes.io/component: demo
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/part-of: tidegate
        app.kubernetes.io/version: 0.7.0
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - dev
        - providers
        - --address
        - 0.0.0.0:7400
        image: tidegate:0.7.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          httpGet:
            path: /livez
            port: control
          periodSeconds: 10
        name: providers
        ports:
        - containerPort: 7400
          name: control
        - containerPort: 7410
          name: brightwater
        - containerPort: 7411
          name: kelpforge
        - containerPort: 7412
          name: saltmarsh
        readinessProbe:
          httpGet:
            path: /readyz
            port: control
          periodSeconds: 2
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
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault

apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate-demo
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: demo
    app.kubernetes.io/version: 0.5.0
    app.kubernetes.io/part-of: tidegate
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
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: demo
        app.kubernetes.io/version: 0.5.0
        app.kubernetes.io/part-of: tidegate
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: providers
        image: tidegate:0.5.0
        imagePullPolicy: IfNotPresent
        args:
        - dev
        - providers
        - --address
        - 0.0.0.0:7400
        ports:
        - name: control
          containerPort: 7400
        - name: brightwater
          containerPort: 7410
        - name: kelpforge
          containerPort: 7411
        - name: saltmarsh
          containerPort: 7412
        readinessProbe:
          httpGet:
            path: /readyz
            port: control
          periodSeconds: 2
        livenessProbe:
          httpGet:
            path: /livez
            port: control
          periodSeconds: 10
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 256Mi

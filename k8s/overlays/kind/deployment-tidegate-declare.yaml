apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: declare
    app.kubernetes.io/version: 0.5.0
    app.kubernetes.io/part-of: tidegate
spec:
  replicas: 1
  revisionHistoryLimit: 2
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: declare
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: declare
        app.kubernetes.io/version: 0.5.0
        app.kubernetes.io/part-of: tidegate
        checksum/declared: f13187a084824d0d
    spec:
      serviceAccountName: tidegate-declare
      automountServiceAccountToken: true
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
      - name: declare
        image: tidegate:0.5.0
        imagePullPolicy: IfNotPresent
        args:
        - kubernetes
        - reconcile
        - --namespace=tidegate
        - --name=tidegate
        - --reason=release tidegate
        - --operations=0.0.0.0:9090
        - --keys=/etc/tidegate/declared/keys.json
        - --env=/etc/tidegate/declared/env.json
        - --file=/etc/tidegate/declared/mesh.yaml
        env:
        - name: TIDEGATE_CONTROL
          value: https://tidegate-control.tidegate.svc.cluster.local:7203
        - name: TIDEGATE_IDENTITY
          value: /etc/tidegate/identity
        - name: SIMULATED_KEY
          value: simulated-provider-key
        ports:
        - name: operations
          containerPort: 9090
        readinessProbe:
          httpGet:
            path: /readyz
            port: operations
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 2
        livenessProbe:
          httpGet:
            path: /livez
            port: operations
          periodSeconds: 10
          failureThreshold: 6
        terminationMessagePolicy: FallbackToLogsOnError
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
        volumeMounts:
        - name: declared
          mountPath: /etc/tidegate/declared
          readOnly: true
        - name: identity
          mountPath: /etc/tidegate/identity
          readOnly: true
      volumes:
      - name: declared
        configMap:
          name: tidegate-declare
      - name: identity
        secret:
          secretName: tidegate-admin-identity
          defaultMode: 288

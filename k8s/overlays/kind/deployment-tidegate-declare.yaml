apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/component: declare
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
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
        app.kubernetes.io/component: declare
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/part-of: tidegate
        app.kubernetes.io/version: 0.7.0
        checksum/declared: bd166afe705ea649
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - kubernetes
        - reconcile
        - --namespace=tidegate
        - --name=tidegate
        - --reason-file=/etc/tidegate/declared/reason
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
        image: tidegate:0.7.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: operations
          periodSeconds: 10
        name: declare
        ports:
        - containerPort: 9090
          name: operations
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: operations
          periodSeconds: 2
          timeoutSeconds: 5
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
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/tidegate/declared
          name: declared
          readOnly: true
        - mountPath: /etc/tidegate/identity
          name: identity
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: tidegate-declare
      volumes:
      - configMap:
          name: tidegate-declare
        name: declared
      - name: identity
        secret:
          defaultMode: 288
          secretName: tidegate-admin-identity

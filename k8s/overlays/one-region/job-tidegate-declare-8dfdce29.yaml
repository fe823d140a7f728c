apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-declare-8dfdce29
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: declare
    app.kubernetes.io/version: 0.2.0
    app.kubernetes.io/part-of: tidegate
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: declare
        app.kubernetes.io/version: 0.2.0
        app.kubernetes.io/part-of: tidegate
      annotations:
        checksum/declared: 5425673e7f307a1e05912be98f8120b951e53d059874facd8911a0b46a6a2b98
    spec:
      restartPolicy: Never
      serviceAccountName: tidegate-secrets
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
      initContainers:
      - name: apply
        image: tidegate:0.2.0
        imagePullPolicy: IfNotPresent
        args:
        - apply
        - -f
        - /etc/tidegate/declared/mesh.yaml
        - --yes
        - --reason
        - release tidegate
        env:
        - name: TIDEGATE_CONTROL
          value: https://tidegate-control.tidegate.svc.cluster.local:7203
        - name: TIDEGATE_IDENTITY
          value: /etc/tidegate/identity
        - name: TIDEGATE_PATIENCE
          value: '300'
        envFrom:
        - secretRef:
            name: provider-keys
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
      containers:
      - name: keys
        image: tidegate:0.2.0
        imagePullPolicy: IfNotPresent
        args:
        - kubernetes
        - keys
        - -f
        - /etc/tidegate/declared/keys.json
        - --namespace
        - tidegate
        - --name
        - tidegate
        env:
        - name: TIDEGATE_CONTROL
          value: https://tidegate-control.tidegate.svc.cluster.local:7203
        - name: TIDEGATE_IDENTITY
          value: /etc/tidegate/identity
        - name: TIDEGATE_PATIENCE
          value: '300'
        envFrom:
        - secretRef:
            name: provider-keys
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

apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-9da72a09
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: secrets
    app.kubernetes.io/version: 0.5.0
    app.kubernetes.io/part-of: tidegate
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: secrets
        app.kubernetes.io/version: 0.5.0
        app.kubernetes.io/part-of: tidegate
    spec:
      restartPolicy: OnFailure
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
      containers:
      - name: secrets
        image: tidegate:0.5.0
        imagePullPolicy: IfNotPresent
        args:
        - kubernetes
        - secrets
        - --namespace=tidegate
        - --name=tidegate
        - --trust=tidegate.local
        - --region=local
        - --edge-host=tidegate-edge.tidegate.svc.cluster.local
        - --edge-host=tidegate-edge.tidegate
        - --edge-host=tidegate-edge
        - --edge-host=localhost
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
            memory: 128Mi
        volumeMounts:
        - name: scratch
          mountPath: /tmp
      volumes:
      - name: scratch
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi

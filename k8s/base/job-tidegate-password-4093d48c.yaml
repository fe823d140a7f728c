apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-password-4093d48c
  namespace: tidegate
  labels:
    app.kubernetes.io/component: secrets
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/component: secrets
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/part-of: tidegate
        app.kubernetes.io/version: 0.7.0
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - kubernetes
        - redis-password
        - --namespace=tidegate
        - --name=tidegate
        image: tidegate:0.7.0
        imagePullPolicy: IfNotPresent
        name: secrets
        resources:
          limits:
            memory: 128Mi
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
        - mountPath: /tmp
          name: scratch
      enableServiceLinks: false
      restartPolicy: OnFailure
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: tidegate-password
      volumes:
      - emptyDir:
          medium: Memory
          sizeLimit: 16Mi
        name: scratch

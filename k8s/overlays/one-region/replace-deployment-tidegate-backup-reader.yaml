- op: add
  path: /spec
  value:
    replicas: 0
    selector:
      matchLabels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: backup-reader
    template:
      metadata:
        labels:
          app.kubernetes.io/component: backup-reader
          app.kubernetes.io/instance: tidegate
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/part-of: tidegate
          app.kubernetes.io/version: 0.7.0
      spec:
        automountServiceAccountToken: false
        containers:
        - args:
          - kubernetes
          - idle
          env:
          - name: TIDEGATE_BACKUPS
            value: /backup
          image: tidegate:0.7.0
          imagePullPolicy: IfNotPresent
          name: backup-reader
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
          - mountPath: /backup
            name: backup
        enableServiceLinks: false
        restartPolicy: Always
        securityContext:
          fsGroup: 65532
          fsGroupChangePolicy: OnRootMismatch
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        serviceAccountName: tidegate-backup
        volumes:
        - emptyDir:
            medium: Memory
            sizeLimit: 16Mi
          name: scratch
        - name: backup
          persistentVolumeClaim:
            claimName: tidegate-backups

apiVersion: batch/v1
kind: CronJob
metadata:
  name: tidegate-backup
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: backup
    app.kubernetes.io/version: 0.5.0
    app.kubernetes.io/part-of: tidegate
spec:
  schedule: 17 3 * * *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            app.kubernetes.io/name: tidegate
            app.kubernetes.io/instance: tidegate
            app.kubernetes.io/component: backup
            app.kubernetes.io/version: 0.5.0
            app.kubernetes.io/part-of: tidegate
        spec:
          restartPolicy: OnFailure
          serviceAccountName: default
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
          - name: backup
            image: tidegate:0.5.0
            imagePullPolicy: IfNotPresent
            args:
            - control
            - backup
            - --output
            - /backup/$(POD_NAME).backup
            - --keep
            - '14'
            env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: TIDEGATE_CONTROL
              value: https://tidegate-control.tidegate.svc.cluster.local:7203
            - name: TIDEGATE_IDENTITY
              value: /etc/tidegate/identity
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
            - mountPath: /backup
              name: backup
            - mountPath: /etc/tidegate/identity
              name: identity
              readOnly: true
          volumes:
          - name: scratch
            emptyDir:
              medium: Memory
              sizeLimit: 16Mi
          - name: backup
            persistentVolumeClaim:
              claimName: tidegate-backups
          - name: identity
            secret:
              defaultMode: 288
              secretName: tidegate-admin-identity

- op: add
  path: /spec
  value:
    schedule: 17 3 * * *
    concurrencyPolicy: Forbid
    jobTemplate:
      spec:
        backoffLimit: 3
        template:
          metadata:
            labels:
              app.kubernetes.io/component: backup
              app.kubernetes.io/instance: tidegate
              app.kubernetes.io/name: tidegate
              app.kubernetes.io/part-of: tidegate
              app.kubernetes.io/version: 0.7.0
          spec:
            automountServiceAccountToken: false
            containers:
            - args:
              - control
              - backup
              - --output
              - /backup/$(POD_NAME).backup
              - --keep
              - '14'
              env:
              - name: TIDEGATE_CONTROL
                value: https://tidegate-control.tidegate.svc.cluster.local:7203
              - name: TIDEGATE_IDENTITY
                value: /etc/tidegate/identity
              - name: POD_NAME
                valueFrom:
                  fieldRef:
                    fieldPath: metadata.name
              image: tidegate:0.7.0
              imagePullPolicy: IfNotPresent
              name: backup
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
              - mountPath: /etc/tidegate/identity
                name: identity
                readOnly: true
              - mountPath: /backup
                name: backup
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
            serviceAccountName: tidegate-backup
            volumes:
            - emptyDir:
                medium: Memory
                sizeLimit: 16Mi
              name: scratch
            - name: identity
              secret:
                defaultMode: 288
                secretName: tidegate-admin-identity
            - name: backup
              persistentVolumeClaim:
                claimName: tidegate-backups

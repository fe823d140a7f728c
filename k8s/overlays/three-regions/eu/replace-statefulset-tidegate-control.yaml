- op: add
  path: /spec
  value:
    replicas: 2
    serviceName: tidegate-control-peers
    podManagementPolicy: Parallel
    revisionHistoryLimit: 5
    updateStrategy:
      type: RollingUpdate
    selector:
      matchLabels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/component: control
    persistentVolumeClaimRetentionPolicy:
      whenDeleted: Retain
      whenScaled: Retain
    volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
        - ReadWriteOnce
        resources:
          requests:
            storage: 10Gi
    template:
      metadata:
        labels:
          app.kubernetes.io/component: control
          app.kubernetes.io/instance: tidegate
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/part-of: tidegate
          app.kubernetes.io/version: 0.7.0
        annotations:
          checksum/config: 0ea4c984aa4df789a4e9ad25fa5385784f05fea2bf108ee273b1c8fa643c258a
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app.kubernetes.io/component: control
                  app.kubernetes.io/instance: tidegate
                  app.kubernetes.io/name: tidegate
              topologyKey: kubernetes.io/hostname
        automountServiceAccountToken: true
        containers:
        - args:
          - control
          - --config
          - /etc/tidegate/config/control.yaml
          env:
          - name: POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIDEGATE__NAME
            value: eu-$(POD_NAME)
          - name: TIDEGATE__ADMIN__ADVERTISE
            value: $(POD_NAME).eu.mesh.example.org:7203
          - name: TIDEGATE__RAFT__ADVERTISE
            value: $(POD_NAME).eu.mesh.example.org:7201
          - name: TIDEGATE__SYNC__ADVERTISE
            value: $(POD_NAME).eu.mesh.example.org:7202
          - name: TIDEGATE_POD_DOMAIN
            value: tidegate-control-peers.tidegate.svc.cluster.local
          - name: TIDEGATE__BACKUP_INTERVAL
            value: 24h
          image: tidegate:0.7.0
          imagePullPolicy: IfNotPresent
          lifecycle:
            preStop:
              sleep:
                seconds: 5
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: operations
            periodSeconds: 10
          name: control
          ports:
          - containerPort: 7201
            name: raft
          - containerPort: 7202
            name: sync
          - containerPort: 7203
            name: admin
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
              memory: 512Mi
            requests:
              cpu: 200m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 150
            httpGet:
              path: /livez
              port: operations
            periodSeconds: 2
          volumeMounts:
          - mountPath: /etc/tidegate/config
            name: config
            readOnly: true
          - mountPath: /etc/tidegate/identity
            name: identity
            readOnly: true
          - mountPath: /etc/tidegate/sealing
            name: sealing
            readOnly: true
          - mountPath: /var/lib/tidegate
            name: data
        enableServiceLinks: false
        securityContext:
          fsGroup: 65532
          fsGroupChangePolicy: OnRootMismatch
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        serviceAccountName: tidegate-control
        terminationGracePeriodSeconds: 65
        topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: control
              app.kubernetes.io/instance: tidegate
              app.kubernetes.io/name: tidegate
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        volumes:
        - configMap:
            name: tidegate-control
          name: config
        - name: identity
          secret:
            defaultMode: 288
            secretName: tidegate-control-identity
        - name: sealing
          secret:
            defaultMode: 288
            items:
            - key: kek.pub
              path: kek.pub
            secretName: tidegate-sealing

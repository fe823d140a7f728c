apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidegate-edge
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  replicas: 3
  revisionHistoryLimit: 5
  minReadySeconds: 5
  serviceName: tidegate-edge
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      storageClassName: fast
      resources:
        requests:
          storage: 20Gi
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: edge
  template:
    metadata:
      labels:
        app.kubernetes.io/component: edge
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/part-of: tidegate
        app.kubernetes.io/version: 0.7.0
      annotations:
        checksum/config: 1e19bccfcb2fa7a9bee150dfde7227d6e3527098732cc60be1ae8772187bd355
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - edge
        - --config
        - /etc/tidegate/config/tidegate.yaml
        env:
        - name: TIDEGATE__CONTROL__NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: TIDEGATE__CONTROL__CLUSTER_ID
          value: tidegate
        - name: TIDEGATE__QUOTA__REDIS__PASSWORD
          value: file:/etc/tidegate/quota-password/password
        - name: REDIS_PASSWORD
          valueFrom:
            secretKeyRef:
              key: password
              name: tidegate-redis
        - name: TIDEGATE__QUOTA__REDIS__USERNAME
          valueFrom:
            secretKeyRef:
              key: username
              name: tidegate-redis
              optional: true
        image: tidegate:0.7.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 40
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: operations
          periodSeconds: 10
        name: edge
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 8443
          name: https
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
            cpu: 500m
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
            path: /readyz
            port: operations
          periodSeconds: 2
        volumeMounts:
        - mountPath: /etc/tidegate/config
          name: config
          readOnly: true
        - mountPath: /var/lib/tidegate
          name: data
        - mountPath: /etc/tidegate/identity
          name: identity
          readOnly: true
        - mountPath: /etc/tidegate/sealing
          name: sealing
          readOnly: true
        - mountPath: /etc/tidegate/tls
          name: tls
          readOnly: true
        - mountPath: /etc/tidegate/quota-password
          name: quota-password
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
      serviceAccountName: tidegate-edge
      terminationGracePeriodSeconds: 365
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: edge
            app.kubernetes.io/instance: tidegate
            app.kubernetes.io/name: tidegate
        matchLabelKeys:
        - controller-revision-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: edge
            app.kubernetes.io/instance: tidegate
            app.kubernetes.io/name: tidegate
        matchLabelKeys:
        - controller-revision-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: quota-password
        secret:
          defaultMode: 288
          items:
          - key: password
            path: password
          secretName: tidegate-redis
      - configMap:
          name: tidegate-edge
        name: config
      - name: identity
        secret:
          defaultMode: 288
          secretName: tidegate-edge-identity
      - name: sealing
        secret:
          defaultMode: 288
          items:
          - key: kek
            path: kek
          secretName: tidegate-sealing
      - name: tls
        secret:
          defaultMode: 288
          secretName: tidegate-edge-tls

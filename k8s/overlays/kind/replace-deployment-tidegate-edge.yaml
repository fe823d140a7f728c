- op: add
  path: /spec
  value:
    replicas: 2
    revisionHistoryLimit: 5
    minReadySeconds: 5
    progressDeadlineSeconds: 605
    strategy:
      type: RollingUpdate
      rollingUpdate:
        maxUnavailable: 0
        maxSurge: 25%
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
          checksum/config: c33b5c0f22350a0571d1a7c40092bd4f46460ed024dab59ee64231a653292030
          tidegate/redis-password: 'true'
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
          - name: TIDEGATE__QUOTA__REDIS__USERNAME
            value: default
          image: tidegate:0.7.0
          imagePullPolicy: IfNotPresent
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
              cpu: 100m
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
        terminationGracePeriodSeconds: 325
        topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: edge
              app.kubernetes.io/instance: tidegate
              app.kubernetes.io/name: tidegate
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: edge
              app.kubernetes.io/instance: tidegate
              app.kubernetes.io/name: tidegate
          matchLabelKeys:
          - pod-template-hash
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
            secretName: tidegate-redis-password
        - configMap:
            name: tidegate-edge
          name: config
        - emptyDir:
            sizeLimit: 10Gi
          name: data
        - name: identity
          secret:
            defaultMode: 288
            items:
            - key: tls.crt
              path: tls.crt
            - key: tls.key
              path: tls.key
            - key: ca.crt
              path: ca.crt
            - key: region.local
              path: region.local
            secretName: tidegate-edge-identity
        - name: sealing
          secret:
            defaultMode: 288
            items:
            - key: kek
              path: kek
            secretName: tidegate-sealing

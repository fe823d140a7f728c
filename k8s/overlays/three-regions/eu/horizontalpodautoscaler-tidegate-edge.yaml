apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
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
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: tidegate-edge
  minReplicas: 2
  maxReplicas: 20
  metrics:
  - type: Pods
    pods:
      metric:
        name: tidegate_edge_requests_active
      target:
        type: AverageValue
        averageValue: '1000'
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 0
      policies:
      - type: Percent
        value: 100
        periodSeconds: 30
    scaleDown:
      stabilizationWindowSeconds: 900
      policies:
      - type: Pods
        value: 1
        periodSeconds: 120

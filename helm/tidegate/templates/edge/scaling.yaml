{{- $edge := .Values.edge }}
{{- $name := printf "%s-edge" (include "tidegate.fullname" .) }}
{{- $kind := ternary "StatefulSet" "Deployment" (eq $edge.storage.kind "volume") }}
{{- if $edge.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  # An edge that does not come up must not keep a node from being emptied.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "edge") | nindent 6 }}
{{- if eq $edge.autoscaling.kind "hpa" }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" $name) | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: {{ $kind }}, name: {{ $name }} }
  minReplicas: {{ int $edge.autoscaling.min }}
  maxReplicas: {{ int $edge.autoscaling.max }}
  metrics:
    - type: Pods
      pods:
        metric: { name: {{ $edge.autoscaling.metric }} }
        target: { type: AverageValue, averageValue: {{ int $edge.autoscaling.streamsPerEdge | quote }} }
  behavior:
    scaleUp: { stabilizationWindowSeconds: 0, policies: [{ type: Percent, value: 100, periodSeconds: 30 }] }
    scaleDown:
      stabilizationWindowSeconds: {{ int $edge.autoscaling.scaleDownSeconds }}
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
{{- else if eq $edge.autoscaling.kind "keda" }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" $name) | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: {{ $kind }}, name: {{ $name }} }
  minReplicaCount: {{ int $edge.autoscaling.min }}
  maxReplicaCount: {{ int $edge.autoscaling.max }}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown:
          stabilizationWindowSeconds: {{ int $edge.autoscaling.scaleDownSeconds }}
          policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ $edge.autoscaling.prometheus }}
        {{- $series := printf "%s{namespace=%q,pod=~\"%s-.*\"" $edge.autoscaling.metric (include "tidegate.namespace" .) $name }}
        # The Prometheus may have other regions too.
        query: sum({{ $series }},tidegate_region={{ quote .Values.region }}})
        threshold: {{ int $edge.autoscaling.streamsPerEdge | quote }}
{{- end }}
{{- end }}

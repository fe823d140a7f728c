{{/*
{root, component, spec, own, labels?, annotations?}: `metadata` and `spec` of every pod of the chart. `spec` is what is particular to the pod, with one
container. It gets the restricted profile of Pod Security, then the values of `pods`, then each of the list `own`.
*/}}
{{- define "tidegate.pod" -}}
{{- $values := .root.Values -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not (ternary (.root.Capabilities.APIVersions.Has "security.openshift.io/v1") $values.openshift (kindIs "invalid" $values.openshift)) -}}
{{- $security = merge $security (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
{{- $spec := merge (fromYaml .spec) (dict "automountServiceAccountToken" false "enableServiceLinks" false "securityContext" $security) -}}
{{- range $values.image.pullSecrets -}}
{{- $_ := set $spec "imagePullSecrets" (append (default list $spec.imagePullSecrets) (dict "name" .)) -}}
{{- end -}}
{{- $container := first $spec.containers -}}
{{- $_ := set $container "securityContext" (dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL"))) -}}
{{- if not $container.image -}}
{{- $_ := merge $container (dict "image" (include "tidegate.image" .root) "imagePullPolicy" $values.image.pullPolicy) -}}
{{- end -}}
{{- $labels := include "tidegate.podLabels" . | fromYaml -}}
{{- $annotations := dict -}}
{{- if and $values.monitoring.annotations (has .component (list "edge" "control")) -}}
{{- $annotations = dict "prometheus.io/scrape" "true" "prometheus.io/port" "9090" "prometheus.io/path" "/metrics" -}}
{{- end -}}
{{- $layers := prepend .own $values.pods | compact | deepCopy -}}
{{- range $layer := $layers -}}
  {{- $_ := mergeOverwrite $labels (default dict .podLabels) -}}
  {{- $_ := mergeOverwrite $annotations (default dict .podAnnotations) -}}
  {{- with .resources -}}{{- $_ := mergeOverwrite $container (dict "resources" .) -}}{{- end -}}
  {{- range $field := list "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" "runtimeClassName" -}}
    {{- with get $layer $field -}}{{- $_ := set $spec $field . -}}{{- end -}}
  {{- end -}}
  {{- range $value, $field := dict "extraVolumes" "volumes" "extraContainers" "containers" "initContainers" "initContainers" -}}
    {{- with get $layer $value -}}{{- $_ := set $spec $field (concat (default list (get $spec $field)) .) -}}{{- end -}}
  {{- end -}}
  {{- range $value, $field := dict "extraEnv" "env" "extraEnvFrom" "envFrom" "extraVolumeMounts" "volumeMounts" -}}
    {{- with get $layer $value -}}{{- $_ := set $container $field (concat (default list (get $container $field)) .) -}}{{- end -}}
  {{- end -}}
{{- end -}}
{{- range $layers -}}
  {{- $_ := mergeOverwrite $container (default dict .containerPatch) -}}
  {{- $_ := mergeOverwrite $spec (default dict .podPatch) -}}
{{- end -}}
metadata:
  labels: {{- mergeOverwrite $labels (default dict .labels) (include "tidegate.selector" . | fromYaml) | toYaml | nindent 4 }}
  {{- with mergeOverwrite $annotations (default dict .annotations) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end -}}

{{/* {root, role, defaultCpu}: values with which the demo lowers a default CPU request, so that it fits and rolls on a node with 2 cores. */}}
{{- define "tidegate.demoResources" -}}
{{- if and .root.Values.demo.enabled (eq (dig "requests" "cpu" "" (default dict .role.resources) | toString) .defaultCpu) -}}
resources: { requests: { cpu: 100m } }
{{- end -}}
{{- end -}}

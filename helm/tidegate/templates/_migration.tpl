{{/*
`control.migrate`, and the trial Redis that it imports. The chart cannot ask the mesh, so it goes by the objects of the running release.
Where Helm does not read the cluster, as in `helm template`, nothing is checked or kept.
*/}}

{{- define "tidegate.migration.checks" -}}
{{- $help := "(docs/operate/upgrades.md#from-an-older-release)" -}}
{{- $delete := printf "kubectl -n %s delete deployment,statefulset --cascade=foreground -l app.kubernetes.io/instance=%s" (include "tidegate.namespace" .) .Release.Name -}}
{{- /* Edges first, so that control nodes get their last usage. */ -}}
{{- $stop := printf "back up, and run `%s,app.kubernetes.io/component=edge` in every region, and then the same with `component=control`" $delete -}}
{{- if .Values.control.migrate -}}
  {{- /* A rolling update would hang: a new pod is not ready beside old ones. And an import must not run beside old edges. */ -}}
  {{- range (lookup "v1" "Pod" (include "tidegate.namespace" .) "").items -}}
    {{- $labels := default dict .metadata.labels -}}
    {{- $isOurs := and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/name") (include "tidegate.name" $)) -}}
    {{- $isOfMesh := has (get $labels "app.kubernetes.io/component") (list "edge" "control") -}}
    {{- $hasExited := has (dig "status" "phase" "" .) (list "Failed" "Succeeded") -}}
    {{- if and $isOurs $isOfMesh (not $hasExited) (not (dig "annotations" "tidegate/migrate" "" .metadata)) -}}
    {{- fail (printf "control.migrate is set, but the pod %s still runs. A mesh at feature level 7 needs no migration. Otherwise %s %s" .metadata.name $stop $help) -}}
    {{- end -}}
  {{- end -}}
{{- else if include "tidegate.isMesh" . -}}
  {{- /* The ConfigMaps are still there when the workloads are deleted. */ -}}
  {{- range $component := list "control" "edge" -}}
    {{- $version := lookup "v1" "ConfigMap" (include "tidegate.namespace" $) (printf "%s-%s" (include "tidegate.fullname" $) $component) | include "tidegate.chartVersion" -}}
    {{- if regexMatch "^0[.][1-5][.]0$" $version -}}
    {{- fail (printf "this release has version %s, and %s cannot run beside it. Nothing was changed. First %s. Then upgrade with control.migrate=true %s" $version $.Chart.AppVersion $stop $help) -}}
    {{- end -}}
  {{- end -}}
  {{- range include "tidegate.workloads" . | fromYamlArray -}}
    {{- if and .migrates (not .isRolledOut) -}}
    {{- fail (printf "the migration may not have finished: keep control.migrate=true until all pods of %s are ready %s" .name $help) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and (include "tidegate.redis.kept" .) (not (include "tidegate.redis.bundled" . | fromYaml).redis) -}}
{{- fail "this upgrade removes the trial Redis, which may have the only copy of some usage. In a mesh, upgrade with that Redis first, and remove it when all pods are ready and control.migrate is false. To give up that usage, set redis.allowRestart=true and control.migrate=false (docs/operate/upgrades.md#usage-in-redis)" -}}
{{- end -}}
{{- end -}}

{{/* Of the pods of edges and control nodes. They tell a later upgrade which pods belong to the migration. */}}
{{- define "tidegate.migration.annotations" -}}
{{- if .Values.control.migrate -}}tidegate/migrate: "true"{{- end -}}
{{- end -}}

{{/* An edge's pod template, with an init container that imports Redis. So a ready edge proves the import, and no edge serves without that usage. */}}
{{- define "tidegate.migration.withImport" -}}
{{- $pod := fromYaml . -}}
{{- $import := pick (first $pod.spec.containers) "image" "imagePullPolicy" "envFrom" "resources" "securityContext" "volumeMounts" -}}
{{- $_ := set $import "name" "import-redis" -}}
{{- $_ := set $import "args" (list "import" "redis" "--config=/etc/tidegate/config/tidegate.yaml" "--timeout=300") -}}
{{- /* After a recovery, the values may have the cluster's earlier ID, which the import rejects. */ -}}
{{- $env := list -}}
{{- range (first $pod.spec.containers).env -}}
{{- if ne .name "TIDEGATE__CONTROL__CLUSTER_ID" -}}{{- $env = append $env . -}}{{- end -}}
{{- end -}}
{{- $_ := set $import "env" $env -}}
{{- $_ := set $pod.spec "initContainers" (append (default list $pod.spec.initContainers) $import) -}}
{{- toYaml $pod -}}
{{- end -}}

{{/*
The running pod template of the trial Redis while it may have the only copy of some usage, because any change restarts it empty. Otherwise empty.
A mesh has that usage once this version has rolled out: its pods are ready only at feature level 7, or after the import. Standalone edges never do.
*/}}
{{- define "tidegate.redis.kept" -}}
{{- with lookup "apps/v1" "Deployment" (include "tidegate.namespace" .) (printf "%s-redis" (include "tidegate.fullname" .)) -}}
  {{- $earlier := "^0[.][1-6][.]0$" -}}
  {{- $isDue := regexMatch $earlier (include "tidegate.chartVersion" .) -}}
  {{- if dig "annotations" "tidegate/kept" "" .metadata -}}
    {{- $workloads := include "tidegate.workloads" $ | fromYamlArray -}}
    {{- $hasEdges := false -}}
    {{- range $workloads -}}
      {{- if hasSuffix "-edge" .name -}}{{- $hasEdges = true -}}{{- end -}}
      {{- if or (not .isRolledOut) (regexMatch $earlier .version) -}}{{- $isDue = true -}}{{- end -}}
    {{- end -}}
    {{- $isDue = or $isDue (not $hasEdges) -}}
  {{- end -}}
  {{- $isOnlyCopy := or $isDue (not (include "tidegate.isMesh" $)) -}}
  {{- if or $.Values.control.migrate (and $isOnlyCopy (not $.Values.redis.allowRestart)) -}}
  {{- toYaml .spec.template -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The running workloads of edges and control nodes, as a list. */}}
{{- define "tidegate.workloads" -}}
{{- range list (list "Deployment" "edge") (list "StatefulSet" "edge") (list "StatefulSet" "control") -}}
{{- with lookup "apps/v1" (first .) (include "tidegate.namespace" $) (printf "%s-%s" (include "tidegate.fullname" $) (last .)) }}
{{- $isObserved := eq (int (dig "status" "observedGeneration" 0 .)) (int .metadata.generation) }}
{{- $pods := int (dig "status" "replicas" 0 .) }}
{{- $areReady := and (eq $pods (int (dig "status" "updatedReplicas" 0 .))) (eq $pods (int (dig "status" "readyReplicas" 0 .))) }}
- name: {{ .metadata.name }}
  version: {{ include "tidegate.chartVersion" . | quote }}
  migrates: {{ hasKey (default dict .spec.template.metadata.annotations) "tidegate/migrate" }}
  isRolledOut: {{ and $isObserved (gt $pods 0) $areReady }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The version of the chart that last wrote an object. Empty without an object. */}}
{{- define "tidegate.chartVersion" -}}
{{- dig "metadata" "labels" "helm.sh/chart" "" . | regexFind "[0-9]+[.][0-9]+[.][0-9]+" -}}
{{- end -}}

{{/* Empty for standalone edges. */}}
{{- define "tidegate.isMesh" -}}
{{- if hasKey (include "tidegate.edge.config" . | fromYaml) "control" -}}true{{- end -}}
{{- end -}}

{{/* The cluster that control nodes of all regions form. */}}

{{/* Number of control nodes here. A region where none votes has two, so that its edges keep one while the other restarts. */}}
{{- define "tidegate.control.replicas" -}}
{{- $control := .Values.control -}}
{{- if not (kindIs "invalid" $control.replicas) -}}{{- int $control.replicas -}}
{{- else if hasKey $control.cluster.voters .Values.region -}}{{- int (get $control.cluster.voters .Values.region) -}}
{{- else if $control.cluster.voters -}}2
{{- else -}}3
{{- end -}}
{{- end -}}

{{/* {root, region, pod}: a text with `$(REGION)` and `$(POD_NAME)` in it. The kubelet fills in the name of a pod that is not given here. */}}
{{- define "tidegate.control.named" -}}
{{- $text := replace "$(REGION)" .region .text -}}
{{- if .pod -}}{{- $text = replace "$(POD_NAME)" .pod $text -}}{{- end -}}
{{- $text -}}
{{- end -}}

{{/* Control nodes of other regions: those of `peers`, and voters whose host names follow from `advertise`. */}}
{{- define "tidegate.control.peers" -}}
{{- $cluster := .Values.control.cluster -}}
{{- $fullname := include "tidegate.fullname" . -}}
{{- $peers := dict -}}
{{- if contains "$(REGION)" $cluster.advertise -}}
{{- range $region, $count := $cluster.voters -}}
{{- $raft := list -}}{{- $sync := list -}}
{{- range $index := until (int $count) -}}
{{- $host := include "tidegate.control.named" (dict "text" $cluster.advertise "region" $region "pod" (printf "%s-control-%d" $fullname $index)) -}}
{{- $raft = append $raft (printf "%s:7201" $host) -}}
{{- $sync = append $sync (printf "https://%s:7202" $host) -}}
{{- end -}}
{{- $_ := set $peers $region (dict "raft" $raft "sync" $sync) -}}
{{- end -}}
{{- end -}}
{{- toYaml (omit (mergeOverwrite $peers (deepCopy $cluster.peers)) .Values.region) -}}
{{- end -}}

{{/* Whether other regions can reach the control nodes of this one. */}}
{{- define "tidegate.control.isReachable" -}}
{{- if or .Values.control.cluster.advertise (ne .Values.clusterDomain "cluster.local") -}}true{{- end -}}
{{- end -}}

{{/* The host name of a control node, with `$(POD_NAME)` in it. */}}
{{- define "tidegate.control.host" -}}
{{- $inner := include "tidegate.host" (dict "root" . "name" (printf "$(POD_NAME).%s-control-peers" (include "tidegate.fullname" .))) -}}
{{- default $inner .Values.control.cluster.advertise | replace "$(REGION)" .Values.region -}}
{{- end -}}

{{/* The longest time between two backups, from the coarsest field of the schedule that is set. */}}
{{- define "tidegate.control.backupInterval" -}}
{{- $macros := dict "@hourly" "0 * * * *" "@weekly" "0 0 * * 0" "@monthly" "0 0 1 * *" "@yearly" "0 0 1 1 *" "@annually" "0 0 1 1 *" -}}
{{- $schedule := trim .Values.control.backup.schedule | replace "?" "*" -}}
{{- $fields := regexSplit " +" (default $schedule (get $macros $schedule)) -1 -}}
{{- if ne (len $fields) 5 -}}24h
{{- else if ne (index $fields 3) "*" -}}8784h
{{- else if ne (index $fields 2) "*" -}}744h
{{- else if ne (index $fields 4) "*" -}}168h
{{- else if regexMatch "^[*](/[0-9]+)?$" (index $fields 1) -}}{{ index $fields 1 | trimAll "*/" | default "1" }}h
{{- else -}}24h
{{- end -}}
{{- end -}}

{{/* The file of a control node, the same for all of a region; each pod adds its name and address. */}}

{{- define "tidegate.control.config" -}}
{{- $control := .Values.control -}}
{{- $name := printf "%s-control" (include "tidegate.fullname" .) -}}
{{- $peers := list -}}
{{- range $index := until (int (include "tidegate.control.replicas" .)) -}}
{{- $peers = append $peers (printf "%s-%d.%s-peers.%s.svc.%s:7201" $name $index $name (include "tidegate.namespace" $) $.Values.clusterDomain) -}}
{{- end -}}
{{- range $region, $others := include "tidegate.control.peers" . | fromYaml -}}
{{- $peers = concat $peers (default list $others.raft) -}}
{{- end -}}
{{- $spansRegions := or (gt (len $control.cluster.voters) 1) $control.cluster.advertise $control.cluster.join -}}
{{- $timing := default (ternary "local" "global" (empty $spansRegions)) $control.cluster.timing -}}
{{- $config := dict
  "name" $name
  "region" .Values.region
  "data_dir" "/var/lib/tidegate"
  "identity" "/etc/tidegate/identity"
  "cluster" (dict "id" $control.cluster.id "founder" (include "tidegate.founder" .))
  "raft" (dict "listen" (printf "%s:7201" .Values.listen) "peers" $peers "timing" $timing)
  "sync" (dict "listen" (printf "%s:7202" .Values.listen))
  "admin" (dict "listen" (printf "%s:7203" .Values.listen))
  "sealing" (dict "key_file" "/etc/tidegate/sealing/kek.pub")
  "operations" (dict "address" (printf "%s:9090" .Values.listen))
  "log" (dict "format" "json")
-}}
{{- with $control.cluster.voters -}}{{- $_ := set $config.raft "voter" (hasKey . $.Values.region) -}}{{- end -}}
{{- with $control.finalizeFeatureLevel -}}{{- $_ := set $config "finalize_feature_level" (int .) -}}{{- end -}}
{{- if include "tidegate.console.enabled" . -}}{{- $_ := set $config "console" (include "tidegate.console.config" . | fromYaml) -}}{{- end -}}
{{- toYaml (mergeOverwrite $config (deepCopy $control.config)) -}}
{{- end -}}

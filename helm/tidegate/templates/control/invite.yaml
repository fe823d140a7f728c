{{- if and .Values.control.enabled (include "tidegate.control.isReachable" .) }}
{{- $fullname := include "tidegate.fullname" . }}
{{- $raft := list }}{{- $sync := list }}
{{- range until (int (include "tidegate.control.replicas" .)) }}
{{- $host := include "tidegate.control.host" $ | replace "$(POD_NAME)" (printf "%s-control-%d" $fullname .) }}
{{- $raft = append $raft (printf "%s:7201" $host) }}
{{- $sync = append $sync (printf "https://%s:7202" $host) }}
{{- end }}
{{- $cluster := dict
  "id" (include "tidegate.control.config" . | fromYaml).cluster.id
  "founder" (default .Values.region .Values.control.cluster.founder)
  "join" true
  "peers" (set (include "tidegate.control.peers" . | fromYaml) .Values.region (dict "raft" $raft "sync" $sync)) }}
{{- $identity := set (pick .Values.identity "source" "trustDomain") "sealingSecretName" (include "tidegate.sealingSecret" .) }}
{{- $values := dict "control" (dict "cluster" $cluster) "identity" $identity }}
{{- $secrets := dict $identity.sealingSecretName (list "kek" "kek.pub") }}
{{- if eq $identity.source "generated" }}
{{- $_ := set $identity "authoritySecretName" (include "tidegate.authoritySecret" .) }}
{{- $_ := set $secrets $identity.authoritySecretName (list "ca.crt" "ca.key") }}
{{- end }}
{{- with .Values.storage.secretName }}
{{- $_ := set $values "storage" (dict "secretName" .) }}
{{- $_ := set $secrets . (append (default list (get $secrets .)) "secret") }}
{{- end }}
# What `tidegate kubernetes invite` hands to a new region: values, and the names of Secrets.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "tidegate-invite" "name" (printf "%s-invite" $fullname)) | nindent 2 }}
data:
  invitation.json: |
    {{- dict "region" .Values.region "values" $values "secrets" $secrets | toPrettyJson | nindent 4 }}
{{- end }}

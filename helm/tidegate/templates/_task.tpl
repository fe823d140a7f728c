{{/* The auxiliary pods, which run one command of our binary. */}}

{{/* A Job's template cannot be changed, so a different one needs a Job of another name: {name, template}. */}}
{{- define "tidegate.jobName" -}}
{{- printf "%s-%s" .name (.template | sha256sum | trunc 8) -}}
{{- end -}}

{{/* {root, component, args, name?, own?, admin?, serviceAccount?, env?, mounts?, volumes?, restart?}. With `admin`, it may call the control nodes. */}}
{{- define "tidegate.taskPod" -}}
{{- include "tidegate.pod" (dict "root" .root "component" .component "own" (list .root.Values.jobs .own) "spec" (include "tidegate.taskSpec" .)) -}}
{{- end -}}

{{- define "tidegate.taskSpec" -}}
{{- $fullname := include "tidegate.fullname" .root -}}
restartPolicy: {{ default "OnFailure" .restart }}
serviceAccountName: {{ default "default" .serviceAccount }}
automountServiceAccountToken: {{ eq .component "secrets" }}
containers:
  - name: {{ default .component .name }}
    args: {{- toYaml .args | nindent 6 }}
    {{- if or .admin .env }}
    env:
      {{- if .admin }}
      - { name: TIDEGATE_CONTROL, value: "https://{{ include "tidegate.host" (dict "root" .root "name" (printf "%s-control" $fullname)) }}:7203" }
      - { name: TIDEGATE_IDENTITY, value: /etc/tidegate/identity }
      {{- end }}
      {{- with .env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    {{- end }}
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: { cpu: 50m, memory: 64Mi }
      limits: { memory: 128Mi }
    volumeMounts:
      - { name: scratch, mountPath: /tmp }
      {{- if .admin }}
      - { name: identity, mountPath: /etc/tidegate/identity, readOnly: true }
      {{- end }}
      {{- with .mounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  # Certificates and keys are made here, and never touch a disk.
  - { name: scratch, emptyDir: { medium: Memory, sizeLimit: 16Mi } }
  {{- if .admin }}
  - { name: identity, secret: { secretName: {{ $fullname }}-admin-identity, defaultMode: 0440 } }
  {{- end }}
  {{- with .volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* A task as a pod of `helm test`, with a `weight?`. It stays until the next test, so that `--logs` finds it: Helm 3 deletes first and reads then. */}}
{{- define "tidegate.testPod" -}}
{{- $pod := include "tidegate.taskPod" (set (set . "component" "test") "restart" "Never") | fromYaml -}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" "helm.sh/hook-weight" (default "0" .weight) -}}
{{- $name := printf "%s-test-%s" (include "tidegate.fullname" .root) .name -}}
{{- $metadata := include "tidegate.metadata" (dict "root" .root "component" "test" "name" $name "annotations" $hook) | fromYaml -}}
{{- toYaml (mergeOverwrite (dict "apiVersion" "v1" "kind" "Pod" "metadata" $metadata) $pod) -}}
{{- end -}}

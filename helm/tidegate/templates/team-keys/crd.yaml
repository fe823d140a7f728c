{{- if and (.Values.teamKeys).enabled (ne (toString .Values.teamKeys.crd) "false") }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  {{- /* Deleting it would delete the resources and Secrets of all teams. */}}
  {{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
  {{- omit (include "tidegate.metadata" (dict "root" . "component" "team-keys" "name" "apikeys.tidegate.dev" "annotations" $keep) | fromYaml) "namespace" | toYaml | nindent 2 }}
spec:
  group: tidegate.dev
  scope: Namespaced
  names: { kind: ApiKey, listKind: ApiKeyList, plural: apikeys, singular: apikey }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
        - { name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason' }
        - { name: Workspace, type: string, jsonPath: .status.workspace }
        - { name: ID, type: string, jsonPath: .status.keyId }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: An API key of Tidegate in the workspace of this namespace. The Secret of the same name has it under `key`.
          type: object
          properties:
            metadata:
              type: object
              properties:
                # It is the value of a label.
                name: { type: string, maxLength: 63 }
            spec:
              type: object
              properties:
                policy:
                  description: >-
                    Narrows what the workspace allows, as in a configuration file: allowed_models, limits, preferences, deny_premium_tiers,
                    deny_paid_tools, rules.guardrails and rules.allowed_addresses.
                  type: object
                  # Kubernetes would drop a mistyped restriction. The status reports it instead.
                  x-kubernetes-preserve-unknown-fields: true
                rotation:
                  description: Any number or text. Each change gives the key a new secret.
                  x-kubernetes-int-or-string: true
                  maxLength: 200
                overlapSeconds:
                  description: How long the previous secret works after a rotation. The default is a day.
                  type: integer
                  minimum: 0
                  maximum: 7776000
            status:
              type: object
              # So that tools wait for a new resource too.
              default: { observedGeneration: 0 }
              properties:
                observedGeneration: { type: integer, format: int64 }
                manager: { type: string, description: The namespace and the name of the release that keeps this key. }
                keyId: { type: string, description: The public part of the API key. }
                workspace: { type: string }
                revision: { type: integer, format: int64, description: The revision of the mesh that has last changed the key. }
                issuedAt: { type: string, format: date-time, description: When the value in the Secret was made. }
                expiresAt: { type: string, format: date-time }
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: { type: string }
                      status: { type: string }
                      reason: { type: string }
                      message: { type: string }
                      observedGeneration: { type: integer, format: int64 }
                      lastTransitionTime: { type: string, format: date-time }
{{- end }}

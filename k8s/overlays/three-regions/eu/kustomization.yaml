apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidegate
resources:
- ../../../base
- certificate-tidegate-admin-identity.yaml
- certificate-tidegate-control-identity.yaml
- certificate-tidegate-edge-identity.yaml
- configmap-tidegate-declare.yaml
- configmap-tidegate-invite.yaml
- deployment-tidegate-declare.yaml
- horizontalpodautoscaler-tidegate-edge.yaml
- podmonitor-tidegate.yaml
- role-tidegate-declare.yaml
- rolebinding-tidegate-declare.yaml
- service-tidegate-control-0.yaml
- service-tidegate-control-1.yaml
- service-tidegate-declare.yaml
- serviceaccount-tidegate-declare.yaml
- tlsroute-tidegate-edge.yaml
patches:
- path: remove-cronjob-tidegate-secrets.yaml
- path: remove-deployment-tidegate-redis.yaml
- path: remove-job-tidegate-password-4093d48c.yaml
- path: remove-job-tidegate-secrets-a2d47d19.yaml
- path: remove-role-tidegate-password.yaml
- path: remove-role-tidegate-secrets.yaml
- path: remove-rolebinding-tidegate-password.yaml
- path: remove-rolebinding-tidegate-secrets.yaml
- path: remove-service-tidegate-redis.yaml
- path: remove-serviceaccount-tidegate-password.yaml
- path: remove-serviceaccount-tidegate-secrets.yaml
- path: replace-configmap-tidegate-control.yaml
  target:
    kind: ConfigMap
    name: tidegate-control
- path: replace-configmap-tidegate-edge.yaml
  target:
    kind: ConfigMap
    name: tidegate-edge
- path: replace-deployment-tidegate-edge.yaml
  target:
    kind: Deployment
    name: tidegate-edge
- path: replace-role-tidegate-control.yaml
  target:
    kind: Role
    name: tidegate-control
- path: replace-statefulset-tidegate-control.yaml
  target:
    kind: StatefulSet
    name: tidegate-control

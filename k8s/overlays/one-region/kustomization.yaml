apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidegate
resources:
- ../../base
- certificate-tidegate-admin-identity.yaml
- certificate-tidegate-control-identity.yaml
- certificate-tidegate-edge-identity.yaml
- certificate-tidegate-edge-tls.yaml
- configmap-tidegate-declare.yaml
- cronjob-tidegate-backup.yaml
- job-tidegate-declare-8dfdce29.yaml
- networkpolicy-tidegate-control.yaml
- networkpolicy-tidegate-edge.yaml
- podmonitor-tidegate.yaml
- statefulset-tidegate-edge.yaml
patches:
- path: remove-cronjob-tidegate-secrets.yaml
- path: remove-deployment-tidegate-edge.yaml
- path: remove-deployment-tidegate-redis.yaml
- path: remove-job-tidegate-secrets-b794b896.yaml
- path: remove-service-tidegate-redis.yaml
- path: replace-configmap-tidegate-control.yaml
- path: replace-configmap-tidegate-edge.yaml
- path: replace-role-tidegate-secrets.yaml
- path: replace-service-tidegate-edge.yaml
- path: replace-statefulset-tidegate-control.yaml

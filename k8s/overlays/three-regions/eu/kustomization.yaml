apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidegate
resources:
- ../../../base
- certificate-tidegate-admin-identity.yaml
- certificate-tidegate-control-identity.yaml
- certificate-tidegate-edge-identity.yaml
- configmap-tidegate-declare.yaml
- horizontalpodautoscaler-tidegate-edge.yaml
- job-tidegate-declare-8dfdce29.yaml
- service-tidegate-control-0.yaml
- service-tidegate-control-1.yaml
- tlsroute-tidegate-edge.yaml
patches:
- path: remove-cronjob-tidegate-secrets.yaml
- path: remove-deployment-tidegate-redis.yaml
- path: remove-job-tidegate-secrets-b794b896.yaml
- path: remove-service-tidegate-redis.yaml
- path: replace-configmap-tidegate-control.yaml
- path: replace-configmap-tidegate-edge.yaml
- path: replace-deployment-tidegate-edge.yaml
- path: replace-role-tidegate-secrets.yaml
- path: replace-statefulset-tidegate-control.yaml

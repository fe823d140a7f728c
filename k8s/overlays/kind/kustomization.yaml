apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidegate
resources:
- ../../base
- configmap-tidegate-declare.yaml
- deployment-tidegate-declare.yaml
- deployment-tidegate-demo.yaml
- job-tidegate-secrets-84e91888.yaml
- role-tidegate-declare.yaml
- rolebinding-tidegate-declare.yaml
- service-tidegate-console.yaml
- service-tidegate-declare.yaml
- service-tidegate-demo.yaml
- serviceaccount-tidegate-declare.yaml
patches:
- path: remove-job-tidegate-secrets-a2d47d19.yaml
- path: replace-configmap-tidegate-control.yaml
  target:
    kind: ConfigMap
    name: tidegate-control
- path: replace-cronjob-tidegate-secrets.yaml
  target:
    kind: CronJob
    name: tidegate-secrets
- path: replace-deployment-tidegate-edge.yaml
  target:
    kind: Deployment
    name: tidegate-edge
- path: replace-role-tidegate-secrets.yaml
  target:
    kind: Role
    name: tidegate-secrets
- path: replace-statefulset-tidegate-control.yaml
  target:
    kind: StatefulSet
    name: tidegate-control

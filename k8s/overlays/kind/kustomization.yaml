apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tidegate
resources:
- ../../base
- configmap-tidegate-declare.yaml
- deployment-tidegate-demo.yaml
- job-tidegate-declare-853bb885.yaml
- service-tidegate-demo.yaml
patches:
- path: replace-role-tidegate-secrets.yaml

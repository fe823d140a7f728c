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
- deployment-tidegate-declare.yaml
- networkpolicy-tidegate-control.yaml
- networkpolicy-tidegate-edge.yaml
- podmonitor-tidegate.yaml
- role-tidegate-declare.yaml
- rolebinding-tidegate-declare.yaml
- service-tidegate-declare.yaml
- serviceaccount-tidegate-declare.yaml
- statefulset-tidegate-edge.yaml
patches:
- path: remove-cronjob-tidegate-secrets.yaml
- path: remove-deployment-tidegate-edge.yaml
- path: remove-deployment-tidegate-redis.yaml
- path: remove-job-tidegate-backup-claim-6b55ee08.yaml
- path: remove-job-tidegate-password-4093d48c.yaml
- path: remove-job-tidegate-secrets-a2d47d19.yaml
- path: remove-persistentvolumeclaim-tidegate-backup.yaml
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
- path: replace-cronjob-tidegate-backup.yaml
  target:
    kind: CronJob
    name: tidegate-backup
- path: replace-deployment-tidegate-backup-reader.yaml
  target:
    kind: Deployment
    name: tidegate-backup-reader
- path: replace-service-tidegate-edge.yaml
  target:
    kind: Service
    name: tidegate-edge
- path: replace-statefulset-tidegate-control.yaml
  target:
    kind: StatefulSet
    name: tidegate-control

apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-67a4df71
  namespace: tidegate
$patch: delete

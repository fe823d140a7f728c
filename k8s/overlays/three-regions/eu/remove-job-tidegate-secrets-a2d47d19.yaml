apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-a2d47d19
  namespace: tidegate
$patch: delete

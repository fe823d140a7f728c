apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-9da72a09
  namespace: tidegate
$patch: delete

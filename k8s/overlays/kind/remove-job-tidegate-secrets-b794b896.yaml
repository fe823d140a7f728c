apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-b794b896
  namespace: tidegate
$patch: delete

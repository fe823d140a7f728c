apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-secrets-b080778a
  namespace: tidegate
$patch: delete

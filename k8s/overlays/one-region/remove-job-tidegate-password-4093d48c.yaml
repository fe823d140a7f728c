apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-password-4093d48c
  namespace: tidegate
$patch: delete

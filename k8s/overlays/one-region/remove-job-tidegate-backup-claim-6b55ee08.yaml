apiVersion: batch/v1
kind: Job
metadata:
  name: tidegate-backup-claim-6b55ee08
  namespace: tidegate
$patch: delete

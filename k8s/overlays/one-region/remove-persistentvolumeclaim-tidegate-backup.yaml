apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tidegate-backup
  namespace: tidegate
$patch: delete

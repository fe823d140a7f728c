apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidegate-password
  namespace: tidegate
$patch: delete

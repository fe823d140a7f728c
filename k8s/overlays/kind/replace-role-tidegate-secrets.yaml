- op: add
  path: /rules
  value:
  - apiGroups:
    - ''
    resources:
    - secrets
    verbs:
    - create
  - apiGroups:
    - ''
    resources:
    - secrets
    verbs:
    - get
    - update
    resourceNames:
    - tidegate-authority
    - tidegate-control-identity
    - tidegate-edge-identity
    - tidegate-admin-identity
    - tidegate-sealing
    - tidegate-console
